"""A guest stops hard, as in a power cut: does it recover fully once it is started?

The second drill reproduces a real outage in which Docker lost all its containers after a hard stop.
The data survived, but restart policies had no effect, and only applying the Compose definitions
again helped. A site passes if it does that by itself when it starts.
"""

import pytest

from blackstart import Drill, default_invariants, remove_compose_containers, stop_guest


@pytest.mark.drill(fault="guest-stop", budget="8m", duration="10s")
def test_guest_stop(drill: Drill, target_guest: str) -> None:
    """A guest that was stopped hard recovers fully once it is started."""
    with drill.fault(stop_guest(target_guest)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="containers-lost", serving="compose", budget="10m", duration="10s")
def test_containers_lost(drill: Drill, target_host: str) -> None:
    """A host that lost the containers of its declared Compose projects redeploys them by itself.

    A guest is stopped hard and started. A node stays up, and its Docker is restarted.
    """
    with drill.fault(remove_compose_containers(target_host)):
        drill.recovers(*default_invariants(drill.inventory))
