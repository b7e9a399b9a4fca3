"""Twelve harmful upgrades fail, similar harmless ones pass, and SIGKILL leaves nothing behind.

One hypervisor of the rack is enough, without a virtual machine; only its image must be built.
"""

from collections.abc import Iterator

import pytest

from blackstart.pace import paced_seconds
from tests.support.machines.running_site import NODE, running_site
from tests.support.rack.fingerprints import difference
from tests.support.rack.upgrade_cases import CASES, Side
from tests.support.rack.upgrade_rounds import INSTALLED, ON_A_NODE, ROUNDS
from tests.support.rack.upgrade_runner import STEPS, Bench, bench

GUEST_OF = {name: guest for guest, names in INSTALLED.items() for name in names}

pytestmark = pytest.mark.topology(None)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    """Its guests have the old side of every case, and backups."""
    directory = tmp_path_factory.mktemp("upgrades")
    with (
        running_site(directory, "maas", *INSTALLED) as running,
        bench(running.on, running.network, running.inventory, directory) as made,
    ):
        made.declare({"rehearse": {"boot_budget": f"{paced_seconds(45)}s"}})
        made.install(INSTALLED)
        yield made


@pytest.mark.sweep(1)
@pytest.mark.parametrize("side", ["bad", "good"])
@pytest.mark.parametrize("name", GUEST_OF)
def test_upgrade_rehearsal_fails_a_broken_package_and_passes_a_working_one(
    site: Bench, name: str, side: Side
) -> None:
    site.rehearse({GUEST_OF[name]: [name]}, side)


@pytest.mark.sweep(1)
@pytest.mark.parametrize("name", ROUNDS)
def test_upgrade_test_of_several_guests_passes_harmless_upgrades_and_fails_breaking_ones(
    site: Bench, name: str
) -> None:
    side, due = ROUNDS[name]
    site.rehearse(due, side)


@pytest.mark.sweep(1)
@pytest.mark.parametrize("step", STEPS)
def test_upgrade_rehearsal_killed_at_any_step_leaves_nothing_behind(site: Bench, step: str) -> None:
    site.kill({GUEST_OF["script"]: ["script"]}, step)


def test_file_comparison_detects_one_changed_byte_with_the_same_size_and_mtime(site: Bench) -> None:
    """Although size and time of its file are as before."""
    write = "printf {} >/srv/byte && touch -d @0 /srv/byte"
    site.on("app1", write.format("a"), 60)
    before = site.files_of("app1")
    site.on("app1", write.format("b"), 60)
    assert len(difference(before, site.files_of("app1"))) == 2


def test_leftover_scan_finds_directories_disks_mounts_and_bridges(site: Bench) -> None:
    things = "/var/lib/blackstart-copies /srv/local/vz/images/9000 /var/tmp/parcel"
    disk = "/srv/local/vz/images/9000/vm-9000-disk-0.raw"
    mounted = f"mkfs.ext4 -q {disk} 8M && mount -o loop {disk} /var/tmp/parcel"
    site.on(NODE.name, f"mkdir {things} && {mounted} && ip link add bsr0 type bridge", 60)
    left = site.left()
    site.on(NODE.name, f"umount /var/tmp/parcel && rm -r {things} && ip link delete bsr0", 60)
    assert sorted(left) == sorted(f"{NODE.name}: {it}" for it in (*things.split(), disk, "bsr0"))


@pytest.fixture(scope="module")
def node(site: Bench) -> Bench:
    """The hypervisor has a service to upgrade."""
    # ``verify --after`` waits this long for a lost port.
    site.declare({f"nodes/{NODE.name}/boot_budget": f"{paced_seconds(30)}s"})
    site.prepare_node(NODE.name)
    return site


@pytest.mark.parametrize("side", ["bad", "good"])
@pytest.mark.parametrize("name", ON_A_NODE)
def test_verify_before_upgrade_fails_a_broken_kernel_upgrade_and_passes_a_working_one(
    node: Bench, name: str, side: Side
) -> None:
    node.foresee(NODE.name, [name], side)


@pytest.mark.parametrize("side", ["bad", "good"])
def test_verify_after_upgrade_compares_a_node_with_its_earlier_state(
    node: Bench, side: Side
) -> None:
    node.compare(NODE.name, side)


def test_upgrade_cases_cover_twelve_harmful_and_twelve_harmless_upgrades() -> None:
    for side in ("bad", "good"):
        rounds = (due for which, due in ROUNDS.values() if which == side)
        rehearsed = [name for due in rounds for names in due.values() for name in names]
        assert sorted([*rehearsed, *ON_A_NODE]) == sorted(CASES)
    assert len(CASES) == 12
