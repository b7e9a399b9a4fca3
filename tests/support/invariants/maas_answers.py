"""Drill evidence for the invariant ``maas-answers``."""

from dataclasses import replace

from blackstart.model.network.maas_facts import MaasFacts
from blackstart.model.values.observed import unknown_record
from tests.support.invariants import reservations_kept as reserved
from tests.support.invariants.drill_evidence import BEGAN, good, seen, series, site


def maas_drill(down):
    evidence = good(
        inventory=site(maas=reserved.MAAS),
        recovery_wait_ended_at=BEGAN + 900,
        probe_series=(series("maas/api", down, period=5, ended=BEGAN + 900),),
    )
    maas = unknown_record(MaasFacts, "api", "not read").model_copy(update={"racks": seen(())})
    return replace(evidence, after=evidence.after.model_copy(update={"maas": maas}))
