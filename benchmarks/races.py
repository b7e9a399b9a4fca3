"""Count the boots that ``verify --twin --races`` plans for generated hosts."""

import time

import results

from blackstart.model.hosts.races import NETWORK
from tests.support.copies.boot_race_model import AFTER, REDIS, World, home

DEPTH = 3


def plan(services: int) -> dict[str, float]:
    """Plan a home server with chains of three services, in which each uses the one before."""
    names = [f"service{number}.service" for number in range(services - len(AFTER))]
    uses = [(name, names[n - 1] if n % DEPTH else REDIS) for n, name in enumerate(names)]
    topology = home(dict.fromkeys(names, (NETWORK,)), uses)
    began = time.process_time()
    healthy = World(topology).search()
    seconds = time.process_time() - began
    harmful = set(uses[::DEPTH])
    racing = World(topology, harmful).search()
    assert healthy.survived >= set(uses)
    assert {(race.consumer, race.provider) for race in racing.races if race.is_fixed} == harmful
    return {
        "providers": len(topology.providers),
        "pairs": len(healthy.pairs),
        "untested": len(healthy.untested),
        "boots": len(healthy.rounds),
        "races": len(harmful),
        "boots_with_races": len(racing.rounds),
        "seconds": round(seconds, 3),
    }


if __name__ == "__main__":
    results.keep("races", {"planner": {services: plan(services) for services in (10, 100)}}, {})
