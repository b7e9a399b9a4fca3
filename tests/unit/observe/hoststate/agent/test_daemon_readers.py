"""Check what the agent reads from running daemons, and which unmanaged programs it lists."""

import pytest

from blackstart.observe.hoststate.agent.daemons import read_daemons, read_programs
from blackstart.observe.hoststate.agent.dns_unbound import LISTING_TOO_LONG
from blackstart.observe.hoststate.model import ResourceServedByDaemon
from tests.support.agent.replay import scripted_server
from tests.support.agent.storage_host import StorageHost

CONFIG = "/etc/haproxy/haproxy.cfg"
STATISTICS = b"# pxname,svname,status\nweb,BACKEND,UP\ndb,a,UP\ndb,BACKEND,DOWN\n"
SESSION = "session-3.scope"


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def daemons(services):
    report = read_daemons(services)
    return {name: ResourceServedByDaemon(**fields) for name, fields in report.items()}


def install_unbound_control(host, script):
    host.install("timeout", 'shift 4; exec "${0%/*}/unbound-control" "$@"')
    host.install("unbound-control", script)


def set_status(host, pid, state="S", *, group=0, terminal=0, foreground=-1):
    file = host.path(f"/proc/{pid}/stat")
    fields = file.read_text().split()
    fields[2], fields[4], fields[6], fields[7] = map(str, (state, group, terminal, foreground))
    file.write_text(" ".join(fields))


def test_backends_are_read_from_the_first_haproxy_process_in_a_container(host):
    host.start_pod(100, f"haproxy -f {CONFIG}")
    host.write(f"/proc/100/root{CONFIG}", "global\n  stats socket unix@/run/admin.sock mode 600\n")
    with scripted_server(host, "/run/admin.sock", {b"show stat\n": STATISTICS}):
        items = daemons(host.services())
    assert items == {
        "the backend web of HAProxy": ResourceServedByDaemon(owner="container app", is_backend=True)
    }


@pytest.mark.parametrize(
    ("config", "reason"),
    [("global\n", "it has no stats socket"), ("stats socket /run/admin\n", "Connection refused")],
)
def test_haproxy_that_cannot_be_queried_is_a_gap(host, config, reason):
    host.start(100, f"haproxy -f {CONFIG}")
    host.start(101, "haproxy", parent=100)
    host.write(CONFIG, config)
    services = host.services()
    assert daemons(services) == {}
    assert services.gaps == {"haproxy.service: its running configuration": reason}


def test_daemons_are_not_queried_if_requests_are_off(host):
    host.start(100, "haproxy")
    services = host.services(requests=False)
    assert (daemons(services), services.gaps) == ({}, {})


def test_forward_and_stub_zones_of_unbound_are_listed(host):
    host.start(100, "unbound")
    install_unbound_control(
        host,
        'case "$1" in list_forwards) echo "lab. IN forward 192.0.2.1";;'
        ' list_stubs) echo "home. IN stub noprime 192.0.2.2";; esac',
    )
    zone = ResourceServedByDaemon(owner="unbound.service")
    assert daemons(host.services()) == {
        "the forward zone lab. of Unbound": zone,
        "the stub zone home. of Unbound": zone,
    }


def test_zones_of_the_hosts_unbound_are_not_attributed_to_a_container(host):
    host.start_pod(100, "unbound")
    install_unbound_control(host, 'echo "lab. IN forward 192.0.2.1"')
    assert daemons(host.services()) == {}


def test_listing_of_unbound_that_is_killed_for_its_length_is_a_gap(host):
    host.start(100, "unbound")
    install_unbound_control(host, "kill -s KILL $$")
    services = host.services()
    assert daemons(services) == {}
    assert services.gaps == {"unbound.service: its running configuration": LISTING_TOO_LONG}


def test_programs_are_listed_by_origin_except_those_of_the_agents_login(host):
    host.start(100, "meter config.ini", unit=SESSION)
    host.start(101, "python3 -m server", unit="cron.service")
    host.start(102, "nginx")
    host.start(103, "helper", unit="session-1.scope")
    assert read_programs(host.services()) == {"meter": "a login session", "python3": "cron"}


@pytest.mark.parametrize(("state", "programs"), [("T", []), ("S", ["meter"])])
def test_background_program_of_a_terminal_is_listed_unless_suspended(host, state, programs):
    host.start(100, "meter", unit=SESSION)
    set_status(host, 100, state, group=100, terminal=34816, foreground=90)
    assert [*read_programs(host.services())] == programs


@pytest.mark.parametrize(
    ("output", "terminal", "programs"),
    [("socket:[2]", 0, []), ("/dev/null", 0, ["meter"]), ("socket:[2]", 34816, ["meter"])],
    ids=["bridged to the client", "output discarded", "parent in a terminal"],
)
def test_child_of_a_program_that_serves_the_login_is_not_listed(host, output, terminal, programs):
    host.start(100, "bash", unit=SESSION)
    host.link("/proc/100/fd/0", "pipe:[1]")
    host.link("/proc/100/fd/1", output)
    set_status(host, 100, terminal=terminal)
    host.start(101, "meter", unit=SESSION, parent=100)
    assert [*read_programs(host.services())] == programs


def test_foreground_program_whose_streams_are_redirected_is_listed(host):
    host.start(100, "meter", unit=SESSION)
    set_status(host, 100, group=100, terminal=34816, foreground=100)
    assert [*read_programs(host.services())] == ["meter"]


def test_program_that_has_outlived_its_cron_job_is_listed(host):
    host.start(20, "cron")
    host.start(100, "meter", unit="cron.service")
    assert read_programs(host.services()) == {"meter": "cron"}
