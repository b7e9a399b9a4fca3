"""One entry of ``may_break:``: the permission to inject a fault, and how strong it may be."""

import re
from collections.abc import Mapping
from datetime import date
from operator import not_
from typing import Annotated, Any, Literal, Self

from pydantic import BeforeValidator, Field, model_validator

from blackstart.model.faults import parameters
from blackstart.model.faults.parameters import ALL, BY_NAME, FaultParameter, Value
from blackstart.model.site.sections import InventorySection
from blackstart.model.values.durations import Written

AFTER_RESTART = "after_restart"
PODS = "pods"
"""The keys of a consent that ``extended`` takes besides the names of parameters."""
_Percent = Annotated[str, Field(pattern=r"^[0-9]{1,3}%$", examples=["90%"])]
_OPTIONAL: Any = Field(default=None, exclude_if=not_)


def _limit(parameter: FaultParameter) -> BeforeValidator:
    """Return a validator that reads the value of a parameter as ``--set`` does."""
    schema = _Percent if parameter.type == "percent" else Written
    return BeforeValidator(lambda text: parameter.parse(str(text)), json_schema_input_type=schema)


def _read_protocols(value: object) -> object:
    if isinstance(value, list | tuple) and value:
        return parameters.PROTOCOLS.parse(",".join(map(str, value)))
    raise ValueError(f"{value!r} is not a list of protocols; write [nfs], [smb] or [nfs, smb]")


def _read_units(value: object, pattern: str = parameters.SERVICE_NAME) -> object:
    names = [value] if isinstance(value, str) else value
    if not isinstance(names, list | tuple) or not names:
        raise ValueError(f"{value!r} is not a list of services; write [nginx, redis], or {ALL}")
    for name in names:
        if not isinstance(name, str) or not re.fullmatch(pattern, name):
            raise ValueError(
                f"{name!r} is not the name of a unit or container; write it as systemctl or "
                "docker ps prints it"
            )
    return tuple(dict.fromkeys(names))


def _read_exclusions(value: object) -> object:
    return _read_units(value, rf"{parameters.SERVICE_NAME}(/{parameters.SERVICE_NAME}){{0,2}}")


class Consent(InventorySection):
    """Permission to inject one fault into this node or guest. ``NAME`` is the name of the fault."""

    until: date
    """The last day on which the permission is valid."""
    reason: str | None = None
    """Why you permit the fault."""
    max_duration: Annotated[float, _limit(parameters.DURATION)] | None = _OPTIONAL
    """The longest time for which the fault may stay active. Without it, the scenario's own time,
    which is 20 s for a NAS."""
    max_share: Annotated[float, _limit(parameters.DISK_SHARE)] | None = _OPTIONAL
    """The largest share of the memory or disk that may be filled. Without it, the scenario's."""
    max_loss: Annotated[float, _limit(parameters.LOSS)] | None = _OPTIONAL
    """The largest share of packets that may be dropped. Without it, the scenario's."""
    max_delay: Annotated[float, _limit(parameters.DELAY)] | None = _OPTIONAL
    """The longest delay of packets. Without it, the scenario's."""
    max_step: Annotated[float, _limit(parameters.CLOCK_STEP)] | None = _OPTIONAL
    """The largest step of the clock. Without it, the scenario's."""
    protocols: (
        Annotated[tuple[Literal["nfs", "smb"], ...], BeforeValidator(_read_protocols)] | None
    ) = _OPTIONAL
    """The protocols that a NAS fault may interrupt. Without it, only NFS."""
    units: Annotated[
        tuple[str, ...], BeforeValidator(_read_units, json_schema_input_type=list[str] | str)
    ] = Field(default=(), exclude_if=not_)
    """The systemd units and containers that a scenario may break; each also gets a drill of its
    own. ``all`` stands for every one that is safe to break, and can be combined with names."""
    exclude_units: Annotated[
        tuple[str, ...], BeforeValidator(_read_exclusions, json_schema_input_type=list[str] | str)
    ] = Field(default=(), exclude_if=not_)
    """The units and containers that the fault must never take down, not even with another. A
    Compose container also matches as ``SERVICE``, ``PROJECT/SERVICE`` or ``PROJECT``."""

    after_restart: bool = Field(default=False, exclude_if=not_)
    """Whether a node also renews its lease after a drill has restarted MAAS, DHCP or DNS. Only for
    ``lease-renewal``. A guest with that consent renews its lease even without this key."""
    pods: bool = Field(default=False, exclude_if=not_)
    """Whether the fault also cuts off every NFS and SMB volume of the host's Kubernetes pods, which
    need no entry in ``mounts:``. Only for ``nas-cut-off``."""

    @model_validator(mode="after")
    def _check_exclusions(self) -> Self:
        if ALL in self.exclude_units:
            raise ValueError("`exclude_units:` takes names; to exclude all, remove the consent")
        if both := [name for name in self.exclude_units if name in self.units]:
            raise ValueError(f"{both[0]} is in both `units:` and `exclude_units:`; remove one")
        return self

    def limit_of(self, parameter: FaultParameter) -> Value | None:
        """Return the value of the key that limits a parameter, or ``None`` without that key."""
        limit: Value | None = getattr(self, parameter.consent_key)
        return limit or None

    def extended(self, values: Mapping[str, Value]) -> Consent:
        """Return this consent with the limits raised to the values of these parameters."""
        raised: dict[str, object] = {}
        for name, value in values.items():
            if name in (AFTER_RESTART, PODS):
                raised[name] = True
            elif not parameters.is_at_least(limit := self.limit_of(BY_NAME[name]), value):
                raised[BY_NAME[name].consent_key] = parameters.strongest([value, limit or value])
        return self.model_copy(update=raised)
