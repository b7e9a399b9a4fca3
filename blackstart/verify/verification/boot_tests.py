"""Remember the hosts' twins, and find each host's last tested boot.

The changes since a test are found from file times. That misses deleted units, most other files in
``/etc``, and the images of rootless containers. A twin drill does not count as a tested boot.
"""

from collections.abc import Collection, Mapping
from datetime import datetime

from blackstart.model.outages.operation import PlannedOperation
from blackstart.model.results.boot_tests import BootTest, BootTestStatus
from blackstart.model.results.finding import FindingOrigin, Severity
from blackstart.model.results.verdict import worst
from blackstart.model.site.inventory import Inventory
from blackstart.verify.verification.observation import HostObservation, HostObservations
from blackstart.verify.verification.request import TwinResults
from blackstart.verify.verification.stored_states import StoredHostRecord


def with_twin_tests(
    memories: Mapping[str, StoredHostRecord], twins: TwinResults, began: datetime
) -> dict[str, StoredHostRecord]:
    """Return the hosts' records with the verdicts on the twins that this run has booted."""
    records = dict(memories)
    for host in twins.booted_hosts & records.keys():
        verdict = worst(
            finding.verdict
            for finding in twins.findings
            if (finding.target, finding.origin) == (host, FindingOrigin.TWIN)
            if finding.severity is Severity.CRITICAL
        )
        test = BootTest(method="twin", at=began, verdict=verdict)
        records[host] = records[host].model_copy(update={"twin": test})
    return records


def boot_test_statuses(
    inventory: Inventory,
    act: PlannedOperation | None,
    observations: HostObservations,
    booted_twins: Collection[str],
) -> dict[str, BootTestStatus]:
    """Return the status of each observed node that boots, unless this run has booted its twin."""
    nodes = [act.node] if act is not None and act.node else inventory.nodes
    return {
        node: _status_of(observations.hosts[node])
        for node in nodes
        if node in observations.hosts and node not in booted_twins
    }


def _status_of(observation: HostObservation) -> BootTestStatus:
    boot, twin = observation.memory.boot, observation.memory.twin
    real = BootTest(method="real boot", at=boot.at, verdict=boot.verdict) if boot else None
    last = max(filter(None, (real, twin)), key=lambda test: test.at, default=None)
    if last is None or observation.changed_at is None:
        return BootTestStatus(last=last)
    changed = tuple(kind for kind, at in observation.changed_at.items() if at > last.at)
    return BootTestStatus(last=last, changed=changed)
