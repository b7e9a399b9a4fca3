"""``nas-cut-off`` on a node whose pods mount shares that the inventory does not declare."""

import json
from dataclasses import replace

import pytest

from blackstart.drills.faults.nas_cut_off import cut_off_from_nas
from blackstart.drills.faults.registry import changes_of
from blackstart.errors import BlackstartError, Refusal, Rejected
from blackstart.model.hosts.mount_probe import KILLED
from blackstart.model.site.consents import could_consent, required_values
from blackstart.plugin.targets import SERVING
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.hosts.scripted_runner import scripted
from tests.support.sites.nas_guest import consents, load, run_drill
from tests.support.sites.simulated import site_of

NAS, OTHER = "192.0.2.20", "10.43.0.7"
POD = "/var/lib/kubelet/pods/6f1c2d9e-8a4b-4c3d-9e2f-0a1b2c3d4e5f"
VOLUME = f"{POD}/volumes/kubernetes.io~nfs/app nas:/srv/app nfs4 nconnect=8,addr={NAS}"
SAMBA = f"/var/lib/k0s/kubelet/plugins/kubernetes.io/csi/smb/1/globalmount //s/x cifs addr={OTHER}"
MEDIA = f"/mnt/media nas:/srv/media nfs4 addr={NAS}"


def inventory(*, declares_media=False, fault="nas-cut-off", **keys):
    nodes = {
        "kube": {"address": "192.0.2.21", "role": "host", "may_break": consents(fault, **keys)},
        "nas": {"address": NAS, "role": "nas", "ssh": "none"},
    }
    media = {"host": "kube", "path": "/mnt/media", "server": "nas", "export": "/srv/media"}
    mounts = {"media": media} if declares_media else {}
    return load({"site": "lab", "domain": "lab.test", "nodes": nodes, "mounts": mounts})


def findmnt(*mounts):
    columns = ("target", "source", "fstype", "options")
    rows = [dict(zip(columns, mount.split(), strict=True)) for mount in mounts]
    return f"/root\n{json.dumps({'filesystems': rows}) if rows else ''}"


def node(*mounts, **keys):
    rules = {"findmnt": findmnt(*mounts), "stat -f": "nfs\n", "nft list": 0, "mountstats": ""}
    site, runner = scripted(rules)
    return replace(site, inventory=inventory(**keys)), runner


@pytest.mark.parametrize(
    ("nas", "servers"), [(None, [(NAS, 2049), (OTHER, 445)]), ("nas", [(NAS, 2049)])]
)
def test_servers_of_the_pods_are_blocked(nas, servers):
    subpath = f"{POD}/volume-subpaths/app/web/0 nas:/srv/app[/web] nfs4 addr={NAS}"
    site, _ = node(VOLUME, subpath, SAMBA, "/mnt/x far:/x nfs4 addr=192.0.2.99", pods=True)
    plan = cut_off_from_nas("kube", nas).plan(site)
    assert [(change.address, change.port) for change in changes_of(plan)] == servers
    assert {address for address, _ in plan.pod_servers} == {address for address, _ in servers}
    assert plan.blast_radius == ("shares/kube",)
    assert "nas:/srv/app" in plan.notices[0]


def test_consent_without_the_key_does_not_cover_pods():
    site, _ = node(MEDIA, VOLUME, declares_media=True)
    with pytest.raises(Rejected, match=r"nas:/srv/app at .* allow kube .* --set pods=true"):
        cut_off_from_nas("kube").plan(site)
    site, _ = node(MEDIA, SAMBA, declares_media=True)
    plan = cut_off_from_nas("kube").plan(site)
    assert [change.address for change in changes_of(plan)] == [NAS]
    assert (plan.blast_radius, plan.pod_servers) == (("mount/media",), frozenset())


def test_declared_mounts_and_pods_are_cut_off_together():
    site, _ = node(MEDIA, VOLUME, declares_media=True, pods=True)
    assert cut_off_from_nas("kube").plan(site).blast_radius == ("mount/media", "shares/kube")


@pytest.mark.parametrize(
    ("mounts", "message"),
    [
        ((VOLUME, f"/mnt/db nas:/srv/app/db nfs4 addr={NAS}"), "add it to `mounts:`"),
        ((MEDIA,), "no pod on kube has mounted a share"),
        ((), "no pod on kube has mounted a share"),
    ],
)
def test_consent_for_pods_covers_no_other_mount(mounts, message):
    site, _ = node(*mounts, pods=True)
    with pytest.raises(Rejected, match=message):
        cut_off_from_nas("kube").plan(site)


def test_fault_is_confirmed_on_the_volumes_that_are_mounted_now():
    (site, runner), fault = node(VOLUME, pods=True), cut_off_from_nas("kube")
    plan = fault.plan(site)
    assert not fault.prove_active(site, plan).holds
    runner.rules |= {"findmnt": findmnt(VOLUME.replace("6f1c", "aaaa")), "stat -f": KILLED}
    assert fault.prove_active(site, plan).holds
    assert "/pods/aaaa" in runner.asked[-1][1]
    runner.rules["findmnt"] = findmnt()
    assert not fault.prove_active(site, plan).holds
    assert "undone early" in fault.prove_lasting(site, plan).detail
    runner.rules["nft list"] = 1
    assert fault.prove_lasting(site, plan).holds


@pytest.mark.parametrize(("swallowed", "verdict"), [((), "pass"), (("drop-server",), "unproven")])
def test_drill_needs_no_declared_mount(tmp_path, swallowed, verdict):
    failures = SimulatedFailures(swallowed=frozenset(swallowed))
    world = SimulatedSiteState(inventory(pods=True), failures)
    harness = Harness(tmp_path, world, replace(site_of(world), simulated=True))
    assert run_drill(harness, cut_off_from_nas("kube")) == verdict
    assert differences_from_initial_state(world) == ()


def test_drill_is_refused_if_the_pods_cannot_be_read(tmp_path):
    world = SimulatedSiteState(inventory(pods=True))
    harness = Harness(tmp_path, world, replace(site_of(world), simulated=False))
    with pytest.raises(Refusal, match="could not show whether the pods on kube recover"):
        run_drill(harness, cut_off_from_nas("kube"))
    assert world.bitten == []


def test_consent_for_pods_makes_the_node_a_target_and_is_printed_again():
    site = inventory(pods=True)
    assert (SERVING["shares"](site), SERVING["mounts"](site)) == (["kube"], [])
    assert could_consent(site, "kube", "nas-cut-off")
    assert required_values(site, "kube", "nas-cut-off") == {"pods": True}


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({}, "add `pods: true`"),
        ({"pods": False}, "add `pods: true`"),
        ({"fault": "reboot", "pods": True}, "`pods:` does not apply to reboot"),
    ],
)
def test_invalid_consent_is_rejected(keys, message):
    with pytest.raises(BlackstartError, match=message):
        inventory(**keys)
