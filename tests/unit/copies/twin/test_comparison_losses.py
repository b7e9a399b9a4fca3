"""Which checks a baseline covers, and what each loss says about waiting and fixing."""

from dataclasses import replace

import pytest

from blackstart.copies.twin.comparison import NOT_COMPARED, check_of
from blackstart.copies.twin.emulator import ARM
from blackstart.copies.twin.loss import (
    CONTAINERS,
    CUSTOM,
    MODULES,
    MOUNTS,
    NETWORK,
    NO_NAS,
    NO_PEERS,
    PORTS,
    RULES,
    SERVICES,
    UNITS,
)
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.model import (
    ContainerState,
    KernelModule,
    KernelModules,
    ListeningPort,
    MountedFilesystemState,
    SystemdState,
    SystemdUnit,
)
from tests.support.common.matchers import Ending
from tests.support.copies import twin_host, twin_states
from tests.support.copies.server_states import site
from tests.support.copies.twin_states import DEAD, FAILED, RUNNING, baseline, snapshot

USUAL = {UNITS, PORTS, CONTAINERS, NETWORK, MOUNTS, MODULES}
WITH_CUSTOM = snapshot().model_copy(update={"custom": {"a": Observed(source="", value={})}})


@pytest.mark.parametrize(
    ("machine", "checks"),
    [
        (baseline(), USUAL),
        (baseline(snapshot(units=None, containers=None)), USUAL - {UNITS, CONTAINERS}),
        (baseline(WITH_CUSTOM), USUAL | {CUSTOM}),
        (baseline(snapshot(answers={})), USUAL | {SERVICES}),
        (baseline(snapshot(answers={}), compare={"requests": False}), USUAL),
        (replace(baseline(), omit=["mounts"]), USUAL - {MOUNTS}),
        (replace(baseline(), host=twin_host.host(architecture=ARM)), USUAL - {MODULES}),
    ],
)
def test_list_of_twin_checks_omits_those_that_are_disabled_or_have_no_baseline_data(
    machine, checks
):
    assert machine.checks == checks


@pytest.mark.parametrize(
    ("part", "port", "check"),
    [("firewall", "80/tcp", PORTS), ("firewall", "", RULES), ("answers", "80/tcp", SERVICES)],
)
def test_blocked_port_is_reported_by_the_port_check_and_not_the_firewall_check(part, port, check):
    assert check_of(StateRegression(part=part, text="", port=port)) == check


def cron(unit):
    return {"units": {**twin_states.UNITS, "cron.service": unit}}


def of_user(unit):
    return {"user_units": {"ann": SystemdState(state="running", units={"a.service": unit})}}


WIKI = {"containers": {"a": ContainerState(name="a", image="", image_id="", status="running")}}
LOOPING = SystemdUnit(active="activating", sub="auto-restart", file="enabled", restarts=9)
SHARE_UNIT = SystemdUnit(active="active", sub="mounted", file="generated", wanted_by=("a.target",))
DISABLED = DEAD.model_copy(update={"file": "disabled"})


def with_mount(kind):
    mounts = {**twin_states.MOUNTS, "/mnt": MountedFilesystemState(source="x:/a", type=kind)}
    return {"units": {**twin_states.UNITS, "mnt.mount": SHARE_UNIT}, "mounts": mounts}


@pytest.mark.parametrize(
    ("before", "twin", "expected"),
    [
        ({}, cron(DEAD), {"unit": "cron.service", "fix": "", "final": False, "pending": False}),
        ({}, cron(DISABLED), {"fix": Ending("enable --now cron.service"), "final": True}),
        ({}, cron(LOOPING), {"looping": True, "final": True}),
        ({}, cron(SystemdUnit(active="activating", sub="start")), {"pending": True}),
        (WIKI, {}, {"subject": "a", "unit": ""}),
        (of_user(RUNNING), of_user(FAILED), {"unit": ""}),
        (
            {"sysctls": {"net/ipv4/ip_forward": "1"}},
            {"sysctls": {"net/ipv4/ip_forward": "0"}},
            {"fix": Ending("sysctl -p ...")},
        ),
        (
            {"modules": KernelModules(loaded={"zfs": KernelModule(foreign=True)})},
            {"modules": KernelModules(available=())},
            {"final": True},
        ),
        (with_mount("nfs4"), {}, {"subject": "mnt.mount", "lack": NO_NAS}),
        (with_mount("xfs"), {}, {"subject": "mnt.mount", "lack": None}),
        (
            {},
            {"mounts": None},
            {"text": Ending("read in the twin: exit 1"), "pending": True, "lack": NOT_COMPARED},
        ),
        ({"mounts": None}, {}, {"text": Ending("read on the host: exit 1"), "pending": False}),
        ({}, {"mounts": None}, {"item": "mounts", "path": "hosts/nas/mounts"}),
        ({"workloads": {}}, {"workloads": None}, {"lack": NO_PEERS, "pending": False}),
        ({"workloads": None}, {"workloads": {}}, {"lack": NOT_COMPARED}),
    ],
)
def test_twin_regression_has_the_expected_subject_status_flags_and_suggested_fix(
    before, twin, expected
):
    (loss,), _ = baseline(snapshot(**before)).compare(snapshot(boot_id="twin", **twin))
    assert {name: getattr(loss, name) for name in expected} == expected


def test_failed_unit_is_reported_at_once_even_while_the_twin_is_still_booting():
    found, _ = baseline().compare(snapshot(state="starting", **cron(FAILED)))
    assert {it.subject: it.pending for it in found} == {"cron.service": False, "": True}


def test_failing_vhost_with_a_backend_outside_the_twin_is_reported_apart_from_other_vhosts():
    def sites(status):
        remote = site(status, ["192.0.2.99:80"], "remote.lan")
        return site(status, ["192.0.2.10:80"]) | site(status, ["192.0.2.10:80"], "b.lan") | remote

    found, _ = baseline(snapshot(answers=sites(200))).compare(snapshot(answers=sites(502)))
    assert [(it.lack is None, len(it.consequences)) for it in found] == [(True, 1), (False, 0)]


def test_failed_login_session_and_its_closed_port_are_reported_as_one_failure():
    session = ListeningPort(program="a", unit="session-1.scope")
    before = snapshot({"session-1.scope": RUNNING}, {"80/tcp": session})
    assert len(baseline(before).compare(snapshot({"session-1.scope": FAILED}, {}))[0]) == 1


def test_missing_device_driver_is_ignored_because_the_twin_has_different_hardware():
    before, twin = (snapshot(modules=KernelModules(devices={"usb:a": it})) for it in ("uas", ""))
    assert baseline(before).compare(twin)[0] == []


@pytest.mark.parametrize(
    ("twin", "unread"),
    [({}, []), ({"mounts": None}, ["unread mounts"]), ({"units": None}, ["unread units"])],
)
def test_host_that_is_still_booting_is_reported_once(twin, unread):
    before = snapshot()
    booting = SystemdState(state="starting", units=twin_states.UNITS)
    before = before.model_copy(update={"units": Observed(source="", value=booting)})
    found, _ = baseline(before).compare(snapshot(**twin))
    assert [it.subject for it in found] == ["host boot", *unread]


@pytest.mark.parametrize(("unit", "count"), [(DEAD, 1), (DISABLED, 2)])
def test_dependent_of_a_failed_unit_is_reported_separately_only_if_the_dependent_is_disabled(
    unit, count
):
    before = snapshot(**cron(RUNNING.model_copy(update={"requires": ("nginx.service",)})))
    twin = snapshot({"nginx.service": FAILED, "cron.service": unit})
    assert len(baseline(before).compare(twin)[0]) == count
