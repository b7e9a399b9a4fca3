"""Drill evidence for the invariant ``boot-order-as-predicted``."""

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.outages.boot_schedule import BootPredictionInputs
from blackstart.model.outages.samples import ProbeSeries
from blackstart.predict.graph.outlook import predict_cold_start
from tests.support.invariants.drill_evidence import BEGAN, good, series
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import inputs

OFF_S = 10.0
ENDED = 400.0
BACK_S = {
    **{"node/pve1": 40.0, "node/pve2": 50.0, "node/nas1": 30.0},
    **{"mount/pve1-vms": 55.0, "mount/pve2-vms": 60.0},
    **{"guest/maas": 70.0, "dns/maas": 75.0, "dhcp/maas": 80.0, "guest/docker1": 120.0},
    **{"guest/dns2": 65.0, "dns/dns2": 66.0},
}
"""Seconds after power was back."""


def prediction(
    given: graph_sites.BootGraphInputs | None = None, *, measured: bool = True
) -> BootPredictionInputs:
    given = given or inputs(3)
    return predict_cold_start(
        graph_sites.graph(given), given.inventory, [("cold", BACK_S)] if measured else []
    )


def came(part: str, after_s: float) -> ProbeSeries:
    """Dark from the cut on, back so many seconds after power was; 9999 for never."""
    return series(part, (BEGAN, BEGAN + OFF_S + after_s), ended=ENDED)


def drill(**back_s: float) -> DrillEvidence:
    """A cold start that went as predicted, but for these."""
    changed = {name.replace("__", "/").replace("_", "-"): at for name, at in back_s.items()}
    return good(
        fault="cold-start",
        target="lab",
        probe_series=tuple(came(part, at) for part, at in {**BACK_S, **changed}.items()),
        recovery_wait_ended_at=ENDED,
        fault_duration_s=OFF_S,
    )
