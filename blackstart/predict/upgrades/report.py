"""Save each host's state for ``verify --before upgrade``, and compare it afterwards."""

from collections.abc import Iterable, Mapping

from blackstart.model.results.finding import Finding, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.predict.upgrades.after import (
    compare_states,
)
from blackstart.predict.upgrades.before import (
    save_states,
)
from blackstart.predict.upgrades.rollback import (
    HostUpgradeFacts,
)
from blackstart.predict.upgrades.run import (
    UpgradeVerifyRun,
)
from blackstart.predict.upgrades.steps import (
    report_upgrade_order,
    withhold_steps,
)

GUEST_RUNS = "guest_is_running"


class UpgradeVerifier(UpgradeVerifyRun):
    """Performs the stages of an upgrade's verification."""

    def before(self, hosts: Mapping[str, HostUpgradeFacts], due: Mapping[str, str]) -> None:
        """Save each host's state, and report the rollback options and the upgrade order."""
        report_upgrade_order(self, save_states(self, hosts, due))

    def decided(self, verdict: Verdict, options: Iterable[str] = ()) -> None:
        """Withhold the steps unless the decision is GO; ``options`` are those of ``verify``."""
        if verdict is not Verdict.PASS and self.step_lines:
            withhold_steps(self, options)

    def after(self, hosts: Mapping[str, HostUpgradeFacts]) -> None:
        """Compare each host with its saved pre-upgrade state."""
        compare_states(self, hosts)

    @staticmethod
    def escalate_stopped_guests(findings: Iterable[Finding]) -> tuple[Finding, ...]:
        """Raise the finding of a stopped guest to critical, as is required after an upgrade.

        The host's state does not show a stopped guest: a virtual machine runs in a transient scope.
        """
        critical = {"severity": Severity.CRITICAL}
        return tuple(
            it.model_copy(update=critical) if it.check == GUEST_RUNS else it for it in findings
        )
