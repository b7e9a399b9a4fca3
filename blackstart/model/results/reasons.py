"""The reasons why a drill can fail or be unproven, other than its invariants.

The values are the names of judgements in journals and reports. ``docs/reference/verdicts.md`` lists
them.
"""

import re
from enum import StrEnum

from blackstart.model.results.invariant_names import CAME_BACK


class EngineVerdictReason(StrEnum):
    """A judgement that the drill engine makes itself: its name, its verdict and its meaning."""

    verdict: str
    meaning: str

    def __new__(cls, name: str, verdict: str, meaning: str) -> EngineVerdictReason:
        member = str.__new__(cls, name)
        member._value_, member.verdict, member.meaning = name, verdict, meaning
        return member

    NO_EFFECT = (
        "fault-bit",
        "unproven",
        "The fault had no visible effect, or a later fault of the same drill was not injected.",
    )
    DID_NOT_LAST = (
        "fault-lasted",
        "unproven",
        "Something else undid the fault before the scenario ended it.",
    )
    DEAD_MAN = (
        "dead-man",
        "unproven",
        "The target lost contact with blackstart, and its dead-man timer undid the fault.",
    )
    HALTED = ("halted", "unproven", "Someone halted the drills of this site (`halt`).")
    LEASE_LOST = (
        "lease-lost",
        "unproven",
        "A drill from another computer took the lease, which had expired or was lost in a boot.",
    )
    INTERRUPTED = (
        "interrupted",
        "unproven",
        "With `--allow-self`: the reboot was not orderly, or its second half did not finish.",
    )
    NOT_RECORDED = (
        "record",
        "unproven",
        "A part of the drill's journal or of the output could not be written.",
    )
    NO_INVARIANTS = ("invariants", "unproven", "The scenario declares no invariants to check.")
    NOT_RECOVERED = (
        "recovered",
        "unproven",
        "Something that no invariant covers had not recovered when the wait ended.",
    )
    OUTSIDE_RADIUS = (
        "blast-radius",
        "unproven",
        "A host that the fault should not affect went down while the fault was active.",
    )
    POWER_ON_UNKNOWN = (
        "power-on-setting",
        "unproven",
        "A smart plug's settings do not show whether it switches on after an outage.",
    )
    SCENARIO = (
        "scenario",
        "unproven or fail",
        "A command or the scenario raised an error or was interrupted (unproven), or an `assert`, "
        "`pytest.fail` or subtest failed anywhere in the test (fail).",
    )
    SAME_TEST = (
        "same-test",
        "unproven or fail",
        "Another drill of the same test did not pass. That drill has the cause and the finding.",
    )
    STOP_CONDITION = (
        "stop-condition",
        "unproven or fail",
        "No member of a `never_down` group answered. The drill fails if all members were probed "
        "throughout; otherwise it is unproven.",
    )
    BOOT_STOPPED = (
        "boot",
        "fail",
        "The console shows an emergency shell, a boot loader prompt or a kernel panic.",
    )
    FIRST_BOOT = (
        "first-boot",
        "fail",
        "With `--twin`: the twins booted twice without reaching the state of the real site.",
    )
    NOT_OFF = ("shutdown", "fail", "A node did not power off in time after its shutdown.")
    SLOW_REBOOT = (
        "reboot-time",
        "fail",
        "A node's shutdown or boot was so slow that something came back after its budget.",
    )
    NOT_HEALED = ("healed", "fail", "The process that the fault killed did not restart in time.")
    LEFT_BEHIND = (
        "left-behind",
        "fail",
        "The undo had to add a temporary address, or the fault's firewall rules were saved.",
    )
    NOT_REVERTED = (
        "reverted",
        "fail",
        "The undo could not be confirmed, so the fault stays open until `recover` closes it.",
    )


OF_TEST = (EngineVerdictReason.SCENARIO, EngineVerdictReason.SAME_TEST)
"""The judgements that come from a test's own code, or from its other drills."""
PLAIN_NAMES: dict[str, str] = {
    CAME_BACK: "recovery",
    EngineVerdictReason.NO_EFFECT: "no effect",
    EngineVerdictReason.DID_NOT_LAST: "fault ended early",
    EngineVerdictReason.DEAD_MAN: "dead-man timer",
    EngineVerdictReason.LEASE_LOST: "lease lost",
    EngineVerdictReason.NOT_RECORDED: "not recorded",
    EngineVerdictReason.NO_INVARIANTS: "nothing to check",
    EngineVerdictReason.NOT_RECOVERED: "not recovered",
    EngineVerdictReason.OUTSIDE_RADIUS: "unexpected outage",
    EngineVerdictReason.POWER_ON_UNKNOWN: "power-on setting",
    EngineVerdictReason.SAME_TEST: "same test",
    EngineVerdictReason.STOP_CONDITION: "stop condition",
    EngineVerdictReason.FIRST_BOOT: "first boot",
    EngineVerdictReason.SLOW_REBOOT: "slow reboot",
    EngineVerdictReason.NOT_HEALED: "no self-recovery",
    EngineVerdictReason.LEFT_BEHIND: "left behind",
    EngineVerdictReason.NOT_REVERTED: "not reverted",
}
"""What people read instead of the stored name of a judgement that did not pass."""
_LEADING_NAME = re.compile(r"^[a-z-]+(?= \[)")


def with_plain_name(text: str) -> str:
    """Replace the stored name in a text that begins with ``NAME [TARGET]`` by plain words."""
    return _LEADING_NAME.sub(lambda name: PLAIN_NAMES.get(name[0], name[0]), text)
