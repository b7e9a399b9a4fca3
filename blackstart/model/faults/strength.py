"""The strength of a drill's fault: the values of its parameters, and what they do not prove."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from operator import not_

from pydantic import BaseModel, ConfigDict, Field

from blackstart.model.faults.parameters import BY_NAME, DURATION, Value, is_at_least, number

KEY = "strength"
"""The key of the strength in ``FaultPlan.parameters``."""
ALLOW_SELF = "--allow-self"
INSIDE_LIMITS = (
    "seen from inside: blackstart ran on the drilled machine or its host, so its requests crossed "
    "no NIC and no outer firewall, and do not show what a client sees"
)
MARGIN_S = 15.0
"""The least time by which a default duration exceeds a timeout or a measured reboot."""


def duration_beyond(seconds: float) -> float:
    """Return a duration that exceeds ``seconds``, in whole minutes so that it rarely changes."""
    return min(60.0 * math.ceil((seconds + MARGIN_S) / 60), DURATION.maximum)


@dataclass(frozen=True, slots=True)
class FaultParameterRequirement:
    """The value that a parameter needs for a drill to test one aspect of the real event.

    ``tests`` names that aspect, as it is shown after the label "untested". The requirement applies
    only if the parameters in ``only_with`` have at least those values.
    """

    parameter: str
    value: Value
    tests: str
    only_with: Mapping[str, Value] = field(default_factory=dict)

    def applies_to(self, values: Mapping[str, Value]) -> bool:
        """Return whether the requirement applies to a fault with these other values."""
        given = self.only_with.keys() & values.keys()
        return all(is_at_least(values[name], self.only_with[name]) for name in given)


@dataclass(frozen=True, slots=True)
class RealisticFaultCriteria:
    """What a drill needs in order to be as hard as the event that it stands for.

    ``context`` is a measured fact that explains a loss, such as "nas takes 95s to reboot".
    ``servers`` are the file servers whose reboot the fault stands for.
    ``duration_s`` is the scenario's own duration, if that depends on the site. Unlike a
    requirement, it needs no ``max_duration`` in the consent.
    ``untested`` are aspects that the fault leaves out at any strength.
    """

    requirements: tuple[FaultParameterRequirement, ...] = ()
    context: str = ""
    servers: tuple[str, ...] = ()
    duration_s: float = 0.0
    untested: tuple[str, ...] = ()


class FaultStrength(BaseModel):
    """The parameters with which a fault was planned.

    Attributes:
        values: The value of each parameter, in seconds or percent, or as names.
        defaults: The values that the scenario has under a consent without limits or extensions.
            A drill that recorded no strength ran with these.
        untested: The aspects of the real event for which the values are too weak.
        context: See ``RealisticFaultCriteria``.
        open_ended: The scenario decides while it runs how long the fault lasts.
        from_inside: The fault affected the machine that ran blackstart. Such a pass does not speak
            for a failure that was seen from outside.
        timed_from_boot: That machine rebooted, and its clock could not time the whole downtime.
    """

    model_config = ConfigDict(frozen=True)

    values: dict[str, Value] = {}
    defaults: dict[str, Value] = {}
    untested: tuple[str, ...] = ()
    context: str = ""
    open_ended: bool = False
    from_inside: bool = Field(default=False, exclude_if=not_)
    timed_from_boot: bool = Field(default=False, exclude_if=not_)

    @property
    def qualifies_result(self) -> bool:
        """Whether a result must be shown together with this strength."""
        return bool(self.values) or self.from_inside

    @property
    def duration_s(self) -> float:
        """The planned duration, or 0 if there is none."""
        return number(self.values.get(DURATION.name, 0.0))

    def covers(self, other: FaultStrength) -> bool:
        """Return whether a pass at this strength also speaks for ``other``, in the same drill."""
        if self.from_inside and not other.from_inside:
            return False
        own, others = other.defaults | self.values, self.defaults | other.values
        return all(is_at_least(own.get(name), value) for name, value in others.items())

    def matches(self, other: FaultStrength) -> bool:
        """Return whether two runs of the same drill were equally strong, and timed alike."""
        is_timed_alike = self.timed_from_boot == other.timed_from_boot
        return self.covers(other) and other.covers(self) and is_timed_alike

    def formatted(self) -> dict[str, str]:
        """Return each value as ``--set`` takes it, without parameters of other versions."""
        known = {name: value for name, value in self.values.items() if name in BY_NAME}
        return {name: BY_NAME[name].format(value) for name, value in known.items()}

    def describe(self) -> str:
        """Return the values for display, such as ``duration=5m protocols=nfs,smb``."""
        values = " ".join(f"{name}={text}" for name, text in self.formatted().items())
        remarks = (
            "requests from inside" * self.from_inside,
            "times from the boot" * self.timed_from_boot,
        )
        return ", ".join(filter(None, (values, *remarks)))

    def options(self) -> list[str]:
        """Return the command line options that repeat a drill at this strength."""
        return [ALLOW_SELF] * self.from_inside + [
            word
            for name, text in self.formatted().items()
            if self.values[name] != self.defaults.get(name)
            for word in ("--set", f"{name}={text}")
        ]
