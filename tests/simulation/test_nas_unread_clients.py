"""Drills of a NAS whose clients have no login and no declared mount."""

from dataclasses import replace

import pytest

from blackstart import block_ports_on_nas, reboot, stop_guest, stop_nas_file_server
from blackstart.drills.engine.measurements.share_clients import describe_evidence
from blackstart.errors import BlackstartError, Refusal
from blackstart.model.site.consents import could_consent
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.kubernetes.model import KubernetesState
from blackstart.observe.hoststate.model import HostState
from blackstart.plugin.targets import SERVING
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.sites.nas_guest import consents, guest, load, nas_guest_document, run_drill
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.extended


def site(**nas_keys):
    """Return a site whose NAS is used by the guest ``app``, which has no login."""
    faults = consents("nas-stop", "nas-block", "guest-stop")
    document = nas_guest_document(**{"may_break": faults, **nas_keys})
    del document["mounts"], document["nodes"]["desk"]
    document["guests"]["app"] = guest(121)
    return load(document)


@pytest.mark.parametrize("make", [stop_nas_file_server, block_ports_on_nas, stop_guest])
def test_connected_guest_is_in_the_blast_radius(tmp_path, make):
    world = SimulatedSiteState(site())
    harness = Harness(tmp_path, world)
    assert run_drill(harness, make("nas")) == "pass"
    assert differences_from_initial_state(world) == ()
    assert "shares/app" in harness.journal().of("fault.planned")[0].data["plan"]["blast_radius"]


def test_connected_host_is_in_the_blast_radius_of_the_reboot_of_a_nas_node(tmp_path):
    nas = {"address": "192.0.2.20", "role": "nas", "may_break": consents("reboot")}
    nodes = {"nas": nas, "app": {"address": "192.0.2.21", "role": "host"}}
    world = SimulatedSiteState(load({"site": "lab", "domain": "lab.test", "nodes": nodes}))
    harness = Harness(tmp_path, world)
    assert run_drill(harness, reboot("nas")) == "pass"
    assert "shares/app" in harness.journal().of("fault.planned")[0].data["plan"]["blast_radius"]


def test_smb_is_stopped_if_the_consent_names_it(tmp_path):
    world = SimulatedSiteState(site(may_break=consents("nas-stop", protocols=["smb"])))
    harness = Harness(tmp_path, world)
    assert run_drill(harness, stop_nas_file_server("nas")) == "pass"
    (change,) = harness.journal().of("fault.planned")[0].data["plan"]["parameters"]["changes"]
    assert change["unit"] == "smbd.service"


def test_drill_is_refused_if_only_a_ping_would_judge_the_clients(tmp_path):
    world = SimulatedSiteState(site())
    drivers = replace(site_of(world), simulated=False)
    runner = drivers.runner
    connections = f"0 0 192.0.2.120:2049 {world.declared_address('app')}:800\n"

    class OnlyAppIsConnected:
        forget = runner.forget

        def run(self, host, command, **options):
            result = runner.run(host, command, **options)
            return replace(result, stdout=connections) if command.startswith("ss -tn") else result

    harness = Harness(tmp_path, world, replace(drivers, runner=OnlyAppIsConnected()))
    with pytest.raises(Refusal, match="could not show whether app recovers"):
        run_drill(harness, stop_nas_file_server("nas"))
    assert world.bitten == []


@pytest.mark.parametrize(
    ("node", "volume", "expected"),
    [("app", "", ["its pods"]), ("app", "/var/log", []), ("other", "", [])],
)
def test_pods_stand_for_a_client_if_they_have_a_volume_on_it(node, volume, expected):
    container = {"image": "web", "volumes": {"/data": volume}}
    pod = {"name": "web", "node": node, "is_ready": True, "containers": {"a/web/web": container}}
    cluster = KubernetesState(
        node="",
        nodes={"app": {"is_ready": True, "addresses": ["192.0.2.121"]}},
        workloads={"a/deployment/web": {"pods": [pod]}},
    )
    state = HostState.model_construct(kubernetes=Observed(source="api", value=cluster))
    assert [*describe_evidence(site(), "app", {"kubernetes": state})] == expected


def test_nas_without_a_declared_mount_is_a_target_if_it_has_a_login():
    assert SERVING["nas"](site(may_break={})) == ["nas"]
    assert could_consent(site(may_break={}), "nas", "nas-stop")
    assert SERVING["nas"](site(may_break={}, ssh=False)) == []


def test_stale_handles_need_a_declared_mount():
    with pytest.raises(BlackstartError, match="nas-stale is measured on the NFS clients of 'nas'"):
        site(may_break=consents("nas-stale"))
