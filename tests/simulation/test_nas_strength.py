"""How long a NAS outage lasts and which protocols it covers, on a simulated site."""

from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.engine import DrillUnproven
from blackstart.drills.engine.strength import FaultBlockDuration, ParameterizedFault, tune
from blackstart.drills.faults.base import Fault
from blackstart.drills.faults.nas import (
    block_ports_on_nas,
    stop_nas_file_server,
    unexport_nas_shares,
)
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.faults.registry import changes_of
from blackstart.errors import Refusal, Rejected
from blackstart.loader.inventory import load
from blackstart.model.faults.parameters import Value
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.inventory import Inventory
from blackstart.plugin.targets import SERVING
from blackstart.practice.simulation import world as simulation
from blackstart.practice.simulation.host import SimulatedSystemdUnit
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.summary import write_summary
from tests.support.drills.fault_families import CASES, promises
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

BOTH = {"protocols": ["nfs", "smb"], "max_duration": "10m"}


def site_with(*protocols: str, **keys: object) -> Inventory:
    """Return a site with one mount for each protocol, whose NAS consents with these keys."""
    site = load(CASES / "inventory.yaml")
    mounts = {
        name: site.mounts["media"].model_copy(update={"protocol": name, "path": f"/mnt/{name}"})
        for name in protocols
    }
    consent = Consent.model_validate({"until": "2099-12-31", **keys})
    consents = dict.fromkeys(("nas-stop", "nas-block", "reboot"), consent)
    nas = site.nodes["nas1"].model_copy(update={"may_break": consents})
    return site.model_copy(update={"mounts": mounts, "nodes": {**site.nodes, "nas1": nas}})


def tuned(harness: Harness, fault: Fault, **settings: Value) -> ParameterizedFault:
    terms = replace(harness.drill().options, duration="auto", settings=settings)
    return tune(harness.site, terms, fault, FaultBlockDuration(open_ended=False))


def run(harness: Harness, fault: Fault, **settings: Value) -> str:
    drill = harness.drill()
    drill.options = replace(drill.options, duration="auto", settings=settings)
    with drill.fault(fault):
        drill.recovers(*promises(harness.site, fault))
    return harness.verdict()


@pytest.mark.parametrize(
    ("keys", "strength", "untested"),
    [
        (
            {},
            "duration=20s protocols=nfs",
            (
                "the NFSv4 lease of the mount nfs on a2 (90s)",
                "an outage of SMB, which keeps running",
                "an outage as long as a reboot of nas1 (never measured; 2m assumed)",
            ),
        ),
        (
            {"max_duration": "10m"},
            "duration=2m protocols=nfs",
            ("an outage of SMB, which keeps running",),
        ),
        (
            BOTH | {"max_duration": "3m"},
            "duration=3m protocols=nfs,smb",
            ("the session timeout of the SMB mount smb on a2 (3m)",),
        ),
        (BOTH, "duration=4m protocols=nfs,smb", ()),
    ],
)
def test_default_outage_is_realistic_within_the_consent(
    tmp_path: Path, keys: dict, strength: str, untested: tuple[str, ...]
) -> None:
    fault = tuned(
        Harness(tmp_path, SimulatedSiteState(site_with("nfs", "smb", **keys))),
        stop_nas_file_server("nas1"),
    )
    assert (fault.strength.describe(), fault.strength.untested) == (strength, untested)


def test_suggested_consent_covers_the_timeout_of_the_protocol_that_it_adds(tmp_path: Path) -> None:
    fault = tuned(
        Harness(tmp_path, SimulatedSiteState(site_with("nfs", "smb"))), stop_nas_file_server("nas1")
    )
    assert fault.unconsented == {"protocols": ("nfs", "smb"), "duration": 240}


def test_twin_gets_every_protocol_for_the_full_length(tmp_path: Path) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(site_with("nfs", "smb")))
    harness.site = replace(harness.site, twin=True)
    fault = tuned(harness, stop_nas_file_server("nas1"))
    assert (fault.strength.describe(), fault.unconsented) == ("duration=4m protocols=nfs,smb", {})


def test_default_outage_outlasts_the_last_reboot_drill(tmp_path: Path) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(site_with("nfs", **BOTH)))
    assert tuned(harness, stop_nas_file_server("nas1")).strength.context == ""
    assert harness.run(reboot("nas1"), name="reboot") == "pass"
    write_summary(harness.drills / "reboot")
    strength = tuned(harness, stop_nas_file_server("nas1"), duration=10.0).strength
    length = strength.context.removeprefix("nas1 takes ").removesuffix(" to reboot")
    assert f"an outage as long as a reboot of nas1 ({length})" in strength.untested


def test_nas_stop_stops_both_protocols_and_is_observed_on_each(tmp_path: Path) -> None:
    world = SimulatedSiteState(site_with("nfs", "smb", **BOTH))
    harness = Harness(tmp_path, world)
    assert run(harness, stop_nas_file_server("nas1"), duration=5.0) == "pass"
    (active,) = harness.journal().of("fault.active")
    assert "mount/nfs on a2 hangs" in active.data["proof"]
    assert "mount/smb on a2 hangs" in active.data["proof"]
    assert differences_from_initial_state(world) == ()


def test_nas_stop_is_unproven_if_smb_sessions_survive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = SimulatedSiteState(site_with("nfs", "smb", **BOTH))
    world.hosts["nas1"].units["survivor.service"] = SimulatedSystemdUnit()
    monkeypatch.setitem(simulation.SERVING, "smb", ("survivor.service",))
    with pytest.raises(DrillUnproven, match="mount/smb on a2 still answers"):
        run(Harness(tmp_path, world), stop_nas_file_server("nas1"))


def test_setting_selects_one_protocol(tmp_path: Path) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(site_with("nfs", "smb", **BOTH)))
    plan = tuned(harness, block_ports_on_nas("nas1"), protocols=("smb",)).fault.plan(harness.site)
    assert [change.port for change in changes_of(plan)] == [445, 139]
    assert plan.blast_radius == ("mount/smb",)


def test_plain_consent_refuses_a_setting_for_smb(tmp_path: Path) -> None:
    world = SimulatedSiteState(site_with("nfs", "smb"))
    with pytest.raises(Refusal, match="does not allow protocols=smb"):
        run(Harness(tmp_path, world), stop_nas_file_server("nas1"), protocols=("smb",))
    assert world.bitten == []


@pytest.mark.parametrize(
    ("protocol", "settings", "error"),
    [
        ("nfs", {"protocols": ("smb",)}, "declares no mount from nas1 over SMB"),
        ("smb", {}, r"allows no protocol .* write `protocols: \[smb\]`"),
    ],
)
def test_protocol_without_a_mount_is_rejected(
    tmp_path: Path, protocol: str, settings: dict, error: str
) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(site_with(protocol)))
    with pytest.raises(Rejected, match=error):
        tuned(harness, stop_nas_file_server("nas1"), **settings).fault.plan(harness.site)


def test_server_without_nfs_is_a_target_only_if_it_consents_to_an_outage() -> None:
    site = site_with("smb")
    nas = site.nodes["nas1"].model_copy(update={"may_break": {}})
    assert SERVING["nas"](site.model_copy(update={"nodes": {**site.nodes, "nas1": nas}})) == []
    assert SERVING["nas"](site_with("smb", protocols=["smb"])) == ["nas1"]


@pytest.mark.parametrize(
    ("file", "consented"),
    [("rack.yaml", {"nas-stop", "nas-block", "nas-stale"}), ("rack-demo.yaml", {"nas-stop"})],
)
def test_released_rack_inventory_plans_the_same_nas_faults(
    tmp_path: Path, file: str, consented: set[str]
) -> None:
    site = load(ROOT / "tests/released/524ef6c2" / file)
    harness = Harness(tmp_path, SimulatedSiteState(site))
    assert SERVING["nas"](site) == SERVING["nfs"](site) == ["nas1"]
    assert {name for name in site.may_break("nas1") if name.startswith("nas-")} == consented
    expected = {
        stop_nas_file_server: ("duration=20s protocols=nfs", {"nfs-server.service"}),
        block_ports_on_nas: ("duration=20s protocols=nfs", {"blackstart_nas_block"}),
        unexport_nas_shares: ("duration=20s", {"/export/vms", "/export/backups"}),
    }
    for make, (strength, changed) in expected.items():
        fault = tuned(harness, make("nas1"))
        plan = fault.fault.plan(harness.site)
        assert fault.strength.describe() == strength
        assert {list(change.values())[1] for change in plan.parameters["changes"]} == changed
        assert plan.blast_radius == tuple(f"mount/{name}" for name in site.mounts)


@pytest.mark.parametrize("file", ["rack.yaml", "rack-demo.yaml"])
def test_rack_outage_lasts_two_minutes_and_leaves_nothing_untested(
    tmp_path: Path, file: str
) -> None:
    fault = tuned(
        Harness(tmp_path, SimulatedSiteState(load(ROOT / "inventory" / file))),
        stop_nas_file_server("nas1"),
    )
    assert (fault.hold_s, fault.strength.untested) == (120, ())


@pytest.mark.parametrize("protocol", ["smb", "nfs"])
def test_plan_shows_the_stall_and_warns_only_of_a_mount_that_fails(tmp_path, protocol):
    harness = Harness(tmp_path, SimulatedSiteState(site_with(protocol, protocols=[protocol])))
    drill, fault = harness.drill(plan_only=True), block_ports_on_nas("nas1")
    drill.options = replace(drill.options, duration="auto")
    with drill.fault(fault):
        drill.recovers(*promises(harness.site, fault))
    output = "\n".join(harness.watcher.notes)
    assert "clients stall for about 55s" in output
    for text in (f"reads of /mnt/{protocol} on a2 will fail", "playlists", "drill --twin -k one"):
        assert (text in output) == (protocol == "smb")
