"""Each row names what did not work before the fault, and does not count it as recovered."""

import pytest

from blackstart import names_resolve
from blackstart.drills.invariants.rows import HostComparisonResult, judge_row
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    ContainerState,
    MountedFilesystemState,
    NetworkMountState,
)
from blackstart.reports.questions import RecoveryMeasurements
from tests.support.states.dns_clients import MIRROR, SILENT, WORKING, client, with_clients
from tests.support.states.host_states import answer, nginx, page, state
from tests.support.states.hypervisor_states import node, vm
from tests.support.states.subject_cases import engines, unit, units

AT_BOOT = {"wanted_by": ["multi-user.target"]}
SHARE = {"/mnt": MountedFilesystemState(source="nas:/media", type="nfs4")}
DAMAGED = {"/srv": MountedFilesystemState(source="/dev/sdb", type="xfs", failure="shut down")}


def container(status="running", **fields):
    web = ContainerState(name="web", image="", image_id="", status=status, **fields)
    return state(containers={"web": web})


def rows(before, after=None):
    measured = RecoveryMeasurements()
    measured.add_host("a", assess("a", before, after or before).coverage, Verdict.PASS)
    return measured.rows()


CONTAINERS = "containers redeploy: 0 of 1; not working before: web"
SERVICES = "other services: 0 of 1; not working before: nginx"
DNS = "DNS resolves: 2 of 3; not working before: lookups of web"
BROKEN = {
    "no lookups": (with_clients(web=SILENT), DNS),
    "only other containers resolve": (
        with_clients(web=client({MIRROR: "timed out", "db": "NOERROR"}, networks=["app"])),
        DNS,
    ),
    "client in a guest": (node(vm(), inside=with_clients(web=SILENT)), f"{DNS} in nas"),
    "DNS server": (
        state(**answer("dns", result="SERVFAIL")),
        "DNS resolves: 0 of 1; not working before: nginx",
    ),
    "guest": (node(vm(status="stopped")), "guests boot: 0 of 1; not working before: nas"),
    "unhealthy container": (container(health="unhealthy"), CONTAINERS),
    "restarting container": (container("restarting"), CONTAINERS),
    "failed start": (container("exited", has_start_error=True, restart="always"), CONTAINERS),
    "Podman": (
        state(podman={"web": ""}, **engines(web={"engine": "podman", "health": "unhealthy"})),
        CONTAINERS,
    ),
    "workload": (state(workloads={"web": (0, 2)}), CONTAINERS),
    "stale share": (
        state(mounts=SHARE, network_mounts={"/mnt": NetworkMountState(error="stale handle")}),
        "mounts respond: 0 of 1; not working before: /mnt",
    ),
    "file system": (state(mounts=DAMAGED), "mounts respond: 0 of 1; not working before: /srv"),
    "mount unit": (
        state(**units({"mnt.mount": unit("failed", "failed", "generated", **AT_BOOT)})),
        "mounts respond: 0 of 1; not working before: mnt.mount",
    ),
    "unit": (state(**units({"nginx.service": unit("failed", "failed", **AT_BOOT)})), SERVICES),
    "bad gateway": (state(**nginx("active"), **page(502)), SERVICES),
}
INTENDED = {
    "working clients": with_clients(web=WORKING),
    "guest without autostart": node(vm(status="stopped", autostart=False)),
    "stopped container": container("exited", restart="unless-stopped"),
    "scaled to zero": state(workloads={"web": (0, 0)}),
    "failed job of a timer": state(**units({"job.service": unit("failed", "failed", "static")})),
    "missing page": state(**nginx("active"), **page(404)),
}


@pytest.mark.parametrize("name", BROKEN)
def test_row_names_what_did_not_work_and_still_passes(name):
    before, expected = BROKEN[name]
    assert (Verdict.PASS, expected) in [(row.verdict, str(row)) for row in rows(before)]


@pytest.mark.parametrize("name", INTENDED)
def test_healthy_host_stores_no_prior_failure(name):
    coverage = assess("a", INTENDED[name], INTENDED[name]).coverage
    assert "prior_failures" not in coverage.model_dump()


def test_item_that_is_lost_as_well_counts_once():
    (row,) = rows(container(health="unhealthy"), container("exited"))
    assert str(row) == "containers redeploy: 0 of 1; failed: web"


def test_invariant_names_the_client_and_passes():
    before = with_clients(web=SILENT)
    host = HostComparisonResult(before, assess("a", before, before).coverage, Verdict.PASS)
    (judgement,) = judge_row(names_resolve(), (), {"a": host})
    assert judgement.verdict is Verdict.PASS
    assert judgement.reason == (
        "2 of 3 DNS servers and clients work again; not working before: lookups of web"
    )
