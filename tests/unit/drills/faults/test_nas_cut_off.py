"""A client that is cut off: from which address and port, and what must not be cut with it."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.faults.nas import block_ports_on_nas
from blackstart.drills.faults.nas_cut_off import cut_off_from_nas
from blackstart.drills.faults.registry import changes_of
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.loader.inventory import parse
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import CASES, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.hosts.scripted_runner import scripted
from tests.support.sites.nas_without_ssh import site as without_login
from tests.support.sites.simulated import site_of

MEDIA = "/mnt/media nas1:/srv/media nfs4 rw,vers=4.2,hard,clientaddr=10.9.0.12,addr=10.9.0.13"


def client(*mounts: str, home: str = "/root") -> SiteDrivers:
    columns = ("target", "source", "fstype", "options")
    rows = [dict(zip(columns, mount.split(), strict=True)) for mount in mounts]
    table = f"{home}\n{json.dumps({'filesystems': rows})}"
    site, _ = scripted({"findmnt": table, "stat -f": "nfs\n", "nft list": 0, "mountstats": ""})
    return replace(site, inventory=shared_site())


@pytest.mark.parametrize(
    ("mount", "server"),
    [
        (MEDIA, ("10.9.0.13", 2049)),
        (f"{MEDIA},port=0", ("10.9.0.13", 2049)),
        (f"{MEDIA},port=20490", ("10.9.0.13", 20490)),
        (
            "/mnt/media //nas1/media cifs rw,addr=fd00:0000:0000:0000:0000:0000:0000:0013",
            ("fd00::13", 445),
        ),
    ],
    ids=["storage-network", "port-0", "own-port", "smb-over-ipv6"],
)
def test_cutting_a_client_off_the_nas_blocks_the_server_address_and_port_of_its_mount(
    mount: str, server: tuple[str, int]
) -> None:
    plan = cut_off_from_nas("a2").plan(client(mount))
    assert [(it.address, it.port) for it in changes_of(plan)] == [server]
    assert (plan.undo_host, plan.blast_radius) == ("a2", ("mount/media",))


def test_cutting_a_client_off_the_nas_is_allowed_with_submounts_or_other_file_servers() -> None:
    others = (
        "/srv/films nas1:/srv/media[/films] nfs4 addr=10.9.0.13",
        "/mnt/media/music nas1:/srv/media/music nfs4 addr=10.9.0.13",
        "/var/lib/docker/volumes/films/_data :/srv/media/films nfs4 addr=10.9.0.13",
        "/mnt/same 10.9.0.13:/srv/media nfs4 addr=10.9.0.13",
        "/root //nas1/root cifs addr=10.9.0.13",
        "/mnt/other nas2:/srv/other nfs4 addr=10.9.0.14",
    )
    assert len(changes_of(cut_off_from_nas("a2").plan(client(MEDIA, *others)))) == 1


@pytest.mark.parametrize(
    ("mounts", "home", "refusal"),
    [
        ([MEDIA, "/mnt/x nas1:/srv/media2 nfs4 addr=10.9.0.13"], "/root", "would be cut off too"),
        ([MEDIA], "/mnt/media/ops", "/mnt/media/ops is on nas1:/srv/media, so logins"),
        (
            [MEDIA, "/var nas1:/srv/media/var nfs addr=10.9.0.13"],
            "/root",
            "/var/lib/blackstart is on",
        ),
        (
            ["/mnt/x nas1:/srv/media nfs4 addr=10.9.0.13"],
            "/root",
            "no share is mounted at /mnt/media",
        ),
        (["/mnt/media nas1:/srv/media nfs4 rw"], "/root", "mount table of .* could not be parsed"),
    ],
    ids=["undeclared", "home", "dead-man", "elsewhere", "no-address"],
)
def test_cutting_a_client_off_the_nas_is_rejected_when_other_data_may_be_cut_off_too(
    mounts: list[str], home: str, refusal: str
) -> None:
    with pytest.raises(Rejected, match=refusal):
        cut_off_from_nas("a2").plan(client(*mounts, home=home))


@pytest.mark.parametrize("arguments", [("a1",), ("a2", "a1")])
def test_cutting_a_client_off_the_nas_is_rejected_without_a_declared_mount(
    arguments: tuple[str, ...],
) -> None:
    with pytest.raises(Rejected, match=r"declares no mount on .* from"):
        cut_off_from_nas(*arguments).plan(client(MEDIA))


def smb_site(*, login: bool) -> SimulatedSiteState:
    text = (CASES / "inventory.yaml").read_text().replace("/srv/media,", "/media, protocol: smb,")
    text = re.sub(r"^    may_break:\n      nas-stop(.*\n)+?(?=guests:)", "", text, flags=re.M)
    return SimulatedSiteState(
        parse(text if login else text.replace("role: nas", "role: nas\n    ssh: none"), "smb.yaml")
    )


def test_drill_that_cuts_a_client_off_an_smb_share_passes_without_ssh_to_the_nas(
    tmp_path: Path,
) -> None:
    world = smb_site(login=False)
    assert Harness(tmp_path, world, without_login(world)).run(cut_off_from_nas("a2")) == "pass"
    assert world.bitten == ["drop-server a2"]
    assert differences_from_initial_state(world) == ()


def test_drill_that_cuts_a_client_off_the_nas_is_unproven_when_the_firewall_has_no_effect(
    tmp_path: Path,
) -> None:
    world = SimulatedSiteState(
        shared_site(), SimulatedFailures(swallowed=frozenset({"drop-server"}))
    )
    assert Harness(tmp_path, world, site_of(world)).run(cut_off_from_nas("a2")) == "unproven"


def test_nfs_server_fault_is_rejected_when_only_smb_shares_are_declared() -> None:
    with pytest.raises(Rejected, match="declares no mount from"):
        block_ports_on_nas("nas1").plan(site_of(smb_site(login=True)))
