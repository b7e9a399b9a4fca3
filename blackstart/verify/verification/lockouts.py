"""Report a host that refuses its login after a boot, once and with its cause."""

from collections.abc import Iterable

from blackstart.drivers.ssh.refusals import PERSISTENT_REFUSALS, KeyRefused
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.repairs.display import append_fix
from blackstart.model.results.cause import LOCKED_OUT, PROXMOX_API, FindingRootCause
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.diagnosing.lockout import explain_lockout, predicted_lockouts
from blackstart.observe.hoststate.model import HostState
from blackstart.verify.verification.observation import came_back_finding
from blackstart.verify.verification.stored_states import StoredHostRecord


def last_state(record: StoredHostRecord) -> HostState:
    """Return a host's most recent stored state, or an empty one."""
    if record.latest is not None:
        return record.latest.state
    return record.good[-1].snapshot.state if record.good else HostState()


def is_lockout_predicted(record: StoredHostRecord) -> bool:
    """Return whether a check has predicted that a boot would end in a refused login."""
    return bool(predicted_lockouts(last_state(record)))


def is_lockout_final(refusal: KeyRefused, record: StoredHostRecord) -> bool:
    """Return whether waiting cannot help: a predicted refusal has lasted for one more attempt."""
    return refusal.attempts > PERSISTENT_REFUSALS and is_lockout_predicted(record)


def describe_refusal(refusal: KeyRefused, host: str, record: StoredHostRecord) -> str:
    """Return a line of progress, with the probable cause once the refusal has lasted."""
    if not refusal.is_persistent:
        return f"waiting for {host}, which is up but refuses the login"
    cause = explain_lockout(host, refusal.user, last_state(record))
    return append_fix(cause.problem, cause.fix)


def lockout_finding(refusal: KeyRefused, host: str, record: StoredHostRecord) -> Finding:
    """Return the finding for a host that refuses the login."""
    before = last_state(record)
    cause = explain_lockout(host, refusal.user, before)
    checks = tuple(check.name for check in predicted_lockouts(before))
    return came_back_finding(
        host, Verdict.FAIL, cause.problem, fix=cause.fix, because=cause, predicted_by=checks
    )


def with_lockout_causes(
    findings: Iterable[Finding], observed: Iterable[Finding], inventory: Inventory
) -> list[Finding]:
    """Attribute to each ``observed`` lockout its predictions, and the checks that it prevents."""
    causes: dict[str, FindingRootCause] = {}
    predictions: set[tuple[str, str]] = set()
    for finding in observed:
        if finding.because is not None and finding.because.kind == LOCKED_OUT:
            causes[finding.target] = finding.because
            predictions.update((check, finding.target) for check in finding.predicted_by)
    members = proxmox_cluster_members(inventory)
    if members and causes.keys() >= set(members):
        causes[PROXMOX_API] = causes[members[0]]

    def attribute(finding: Finding) -> Finding:
        cause = causes.get(finding.because.name) if finding.because else None
        if finding.key in predictions:
            cause = causes[finding.target]
        if cause is None or finding.verdict is Verdict.PASS:
            return finding
        return finding.model_copy(update={"because": cause, "fix": cause.fix})

    return [attribute(finding) for finding in findings]
