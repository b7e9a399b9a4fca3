"""When the boot of a node counts as ended."""

from pathlib import Path

from blackstart.drills.faults.base import FaultConfirmation
from blackstart.drills.faults.reboot import has_booted, reboot
from tests.support.sites.power_outage_site import Bench


def test_node_counts_as_booted_once_it_responds_and_systemd_has_finished_starting(
    tmp_path: Path,
) -> None:
    bench = Bench(tmp_path)
    site, world = bench.site, bench.world
    assert has_booted(site, "a1")
    world.restart("a1")
    assert not has_booted(site, "a1"), "it is off"
    seen = []
    while not seen or not seen[-1]:
        world.clock.sleep(1)
        seen.append((world.host_up("a1"), has_booted(site, "a1")) == (True, True))
    assert world.has_finished_booting("a1")


def test_reboot_confirmation_waits_for_a_delayed_shutdown(tmp_path: Path) -> None:
    """logind may hold a shutdown up for seconds, in which the node runs as before."""
    bench = Bench(tmp_path)
    site, world = bench.site, bench.world
    fault = reboot("a1")
    plan = fault.plan(site)
    sent = world.clock.now

    def goes_down() -> None:
        if world.clock.now >= sent + 3 and not world.was_rebooted("a1"):
            world.restart("a1")

    world.clock.on_tick.append(goes_down)
    proof = fault.prove_reverted(site, plan)
    assert proof == FaultConfirmation(True, "a1 has finished booting: running")
    assert world.was_rebooted("a1")
    assert world.has_finished_booting("a1")


def test_reboot_counts_as_reverted_when_the_node_never_went_down(tmp_path: Path) -> None:
    site = Bench(tmp_path).site
    fault = reboot("a1")
    proof = fault.prove_reverted(site, fault.plan(site))
    assert proof == FaultConfirmation(True, "a1 was not rebooted and is still up: running")
