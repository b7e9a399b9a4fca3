"""When the wait for a lost port, mount or rule may end before the budget does."""

import pytest

from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    FirewallState,
    ListeningPort,
    ListeningPorts,
    MountedFilesystemState,
)
from blackstart.observe.hoststate.waiting.waiter import sample_of
from tests.support.states.behaviour_states import APP, host, service
from tests.support.states.subject_cases import unit, units

HOUR = 3600
AS_ROOT = {"accounts": {"root": {}}}


def idle_s(had, has, *, now=(), app=(), upcoming=(), boot_id="second", **fields):
    """Return for how long the only loss is known to stay."""

    def state(boot_id, parts, others):
        more = {"upcoming": None if upcoming is None else {"next_job_s": HOUR} | dict(upcoming)}
        own = units({APP: unit(**fields), **dict(others)})
        return host({APP: service(**dict(app))}, boot_id, more=more, **own | parts)

    result = assess("nas", state("first", had, ()), state(boot_id, has, now))
    (loss,) = result.losses
    return sample_of(result, 0, 0, has_retried=False).idle_s.get(loss.problem.key, 0)


def mounted(path="/srv/a", kind="ext4"):
    return {"mounts": {path: MountedFilesystemState(source="a", type=kind)}}, {"mounts": {}}


def timer(next_s, sub="waiting"):
    return {"now": {"a.timer": unit(sub=sub, next_s=next_s)}}


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        pytest.param({}, HOUR, id="nothing"),
        pytest.param({"boot_id": "first"}, 0, id="no boot"),
        pytest.param({"upcoming": None}, 0, id="not read"),
        pytest.param({"upcoming": {"scripts": ["rc-local.service"]}}, 0, id="script"),
        pytest.param({"upcoming": {"next_job_s": 50}}, 50, id="cron job"),
        pytest.param(timer(90), 90, id="timer"),
        pytest.param(timer(None), 0, id="timer without a time"),
        pytest.param(timer(None, "elapsed"), HOUR, id="elapsed timer"),
        pytest.param({"now": {"a.service": unit("activating", "auto-restart")}}, 0, id="retry"),
        pytest.param({"now": {"a.mount": unit("inactive", "dead", queued=True)}}, 0, id="queued"),
        pytest.param({"now": {"a.service": unit()}}, 0, id="job of this boot"),
        pytest.param({"now": {"a.service": unit(type="dbus")}}, HOUR, id="D-Bus service"),
        pytest.param({"app": {"processes": {"a": AS_ROOT}}}, HOUR, id="packaged daemon"),
        pytest.param({"app": {"processes": {"a": AS_ROOT}}, "local": True}, 0, id="own daemon"),
        pytest.param(
            {"app": {"processes": {"a": AS_ROOT}, "listeners": {"80/tcp": {}}}, "local": True},
            HOUR,
            id="own compiled server",
        ),
        pytest.param(
            {
                "app": {"processes": {"python a.py": AS_ROOT}, "listeners": {"80/tcp": {}}},
                "local": True,
            },
            0,
            id="own script that listens",
        ),
    ],
)
def test_lost_mount_stays_lost_until_something_runs_that_could_restore_it(fields, expected):
    assert idle_s(*mounted(), **fields) == expected


@pytest.mark.parametrize(
    "mount", [("/srv/a", "nfs4"), ("/srv/a", "fuse.rclone"), ("/media/usb", "ext4")]
)
def test_mount_that_a_daemon_may_make_is_awaited(mount):
    assert idle_s(*mounted(*mount)) == 0


@pytest.mark.parametrize(
    ("chain", "expected"),
    [("iptables nat POSTROUTING", HOUR), ("iptables nat VPN-out", 0), ("ip bouncer out", 0)],
)
def test_rule_is_awaited_if_a_program_has_yet_to_create_its_chain(chain, expected):
    had = {"firewall": FirewallState(chains={chain: ("-j MASQUERADE",)})}
    assert idle_s(had, {"firewall": FirewallState()}) == expected


def ports(*numbers, address="0.0.0.0", owner=APP):
    listener = ListeningPort(
        program="app", unit=owner, addresses=(address,), loopback=address == "127.0.0.1"
    )
    return {"ports": ListeningPorts(listeners={f"{number}/tcp": listener for number in numbers})}


def opened(gap):
    return {"listeners": {"80/tcp": {"id": 1000}, "81/tcp": {"id": 1000 + gap}}}


BOUND = {"address": "192.0.2.10"}
FORKING = {"type": "forking", "app": opened(1)}


@pytest.mark.parametrize(
    ("had", "has", "fields", "expected"),
    [
        pytest.param(ports(80), ports(), {}, 0, id="slow application"),
        pytest.param(ports(80), ports(), FORKING, 0, id="slow daemon"),
        pytest.param(ports(80, 81), ports(80), {"app": opened(1)}, 0, id="readiness unknown"),
        pytest.param(ports(80, 81), ports(80), FORKING, HOUR, id="opened with another"),
        pytest.param(ports(80, 81), ports(80), FORKING | {"app": opened(900)}, 0, id="later"),
        pytest.param(ports(80, 81, **BOUND), ports(80, **BOUND), FORKING, 0, id="one address"),
        pytest.param(ports(80), ports(81), {}, HOUR, id="moved"),
        pytest.param(ports(80), ports(80, address="127.0.0.1"), {}, HOUR, id="loopback"),
        pytest.param(ports(80, owner="run-1.service"), ports(), {}, HOUR, id="systemd-run"),
        pytest.param(ports(80, owner="cron.service"), ports(), {}, HOUR, id="cron"),
        pytest.param(ports(80, owner=""), ports(), {}, 0, id="kernel"),
    ],
)
def test_port_is_awaited_while_its_service_may_still_open_it(had, has, fields, expected):
    assert idle_s(had, has, **fields) == expected
