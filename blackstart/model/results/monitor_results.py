"""What the owner's monitors showed about an outage, as journals and reports have it."""

from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.values.observed import Record
lazy from blackstart.model.values.text import join_first

INVARIANT, CHECK = "monitors-agree", "monitors_agree"
"""The comparison's name in a drill, and in ``verify``."""
NO_CRITICAL_ALERT = "no_critical_alert_is_firing"
READABLE, STAYS_UP = "monitor_is_readable", "monitor_stays_up"


class UnhealthyMonitorItem(Record):
    """A probe, alert or server that does not confirm the recovery.

    Attributes:
        verdict: ``pass`` if it is tolerated.
        path: Its name in ``tolerate:``.
        cause: The path of the host's loss that explains it, and with which it is reported.
    """

    machine: str
    name: str
    path: str
    verdict: Verdict
    text: str
    cause: str = ""


class AlertingResult(Record):
    """Whether an outage raised an alert. Times are seconds since the fault began."""

    text: str = ""
    warnings: tuple[str, ...] = ()
    silent_s: float = 0.0
    """For how long the outage was seen to last without an alert."""
    fired_s: float | None = None
    sent_s: float | None = None


class MonitoringComparison(Record):
    """The comparison of the monitors before and after an outage.

    Attributes:
        machines: The machines about which something was compared.
        green: The number of probes and targets that are green again.
        last: The one that turned green last, with its recovery time in seconds.
        untested: The beginnings of the paths whose earlier failure could not have recurred.
    """

    machines: tuple[str, ...] = ()
    green: int = 0
    last: tuple[str, float] | None = None
    items: tuple[UnhealthyMonitorItem, ...] = ()
    warnings: tuple[str, ...] = ()
    gaps: tuple[str, ...] = ()
    untested: tuple[str, ...] = ()
    alerting: AlertingResult | None = None

    @property
    def verdict(self) -> Verdict:
        """The worst verdict of the items."""
        return worst((Verdict.PASS, *(item.verdict for item in self.items)))

    @property
    def problems(self) -> list[UnhealthyMonitorItem]:
        """The items that need a result of their own."""
        return [item for item in self.items if item.verdict is not Verdict.PASS and not item.cause]

    def describe_gaps(self, *, everything: bool = False) -> str:
        """List the monitors that were too slow or could not be read."""
        return f"not checked: {join_first(self.gaps, None if everything else 5, '; ')}"

    def describe_effects(self, path: str | None) -> str:
        """Return a clause that names what a host's loss has turned red, or ``""``."""
        names = ", ".join(item.name for item in self.items if path and item.cause == path)
        return f" (also red in your monitoring: {names})" if names else ""
