"""The shipped MAAS scenarios, and a simulated site for them."""

import runpy
from collections.abc import Callable
from functools import cache

from blackstart.drills.engine import Drill
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from tests.support.drills.fault_families import CASES
from tests.support.drills.harness import Harness
from tests.support.paths import ROOT

Scenario = Callable[[Drill, str], None]


@cache
def site() -> Inventory:
    """One whose MAAS and DHCP are declared."""
    return load(CASES / "with-dhcp.yaml")


def scenarios() -> dict[str, Scenario]:
    found: dict[str, Scenario] = {}
    for path in sorted(ROOT.glob("scenarios/test_maas_*.py")):
        module = runpy.run_path(str(path))
        found |= {name: it for name, it in module.items() if name.startswith("test_")}
    return found


SCENARIOS = scenarios()
MAAS_OUTAGE = "test_maas_away_for_longer_than_a_lease"
"""This scenario needs a key in its consent; see ``test_lease_outage.py``."""


def reasons(harness: Harness, verdict: str) -> str:
    said = (entry.data for entry in harness.journal().of("judgement"))
    return "\n".join(
        f"{it['name']} [{it['target']}] {it['reason']}" for it in said if it["verdict"] == verdict
    )
