"""Test the agent's report on what each service does."""

import json
import os
import stat

import pytest

from blackstart.observe.hoststate.agent import behaviour, behaviour_logs
from blackstart.observe.hoststate.agent.behaviour import read_behaviour
from blackstart.observe.hoststate.behaviour.model import LogTimeCoverage, SteadyWriteRate
from tests.support.agent.live_host import (
    ADDRESS,
    APP_UID,
    BOOTED_AT,
    DIALOUT,
    NOW,
    STARTED,
    LiveHost,
    parsed_behaviour,
)

APP = "app.service"
REQUESTS = (NOW - 5, NOW - 2)
APPEND = os.O_WRONLY | os.O_APPEND


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def read(host, **request):
    return parsed_behaviour(read_behaviour(host.services(**request), REQUESTS))


def error_lines(service):
    return [error.line for error in service.errors.values()]


def install_journal(host, *records):
    timestamp = {"__MONOTONIC_TIMESTAMP": str(STARTED * 10**6)}
    lines = "\n".join(json.dumps(timestamp | record) for record in records)
    host.install("journalctl", f"cat <<'END'\n{lines}\nEND")


def open_log(host, path, flags=APPEND, number=None):
    host.write(path, "08:00:00 error: disk full\n")
    host.set_status(path, modified=STARTED + 10)
    host.open_file(100, path, flags, number=number)


def test_behaviour_is_unavailable_without_root(host, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: APP_UID)
    assert read_behaviour(host.services(), REQUESTS) == {"unavailable": "reading it requires root"}


def test_failure_to_describe_the_services_is_reported(host):
    host.start(100, "app")
    services = host.services()
    host.link("/proc/100/fd/3", "socket:[garbage]")
    assert [*read_behaviour(services, REQUESTS)] == ["failed"]


def test_report_has_the_times_of_the_read_and_of_each_start(host):
    host.start(100, "app")
    host.start(101, "helper", unit=APP, started=STARTED + 60)
    report = read(host)
    assert (report.now, report.taken_at, report.requests[1]) == (NOW, BOOTED_AT + NOW, REQUESTS)
    assert report.services[APP].start == STARTED
    assert report.unix_listeners is None


def test_only_containers_and_services_outside_the_platform_are_described(host):
    units = (APP, "ssh.service", "docker.service", "systemd-udevd.service", "session-4.scope")
    for pid, unit in enumerate(units, 100):
        host.start(pid, "program", unit=unit)
    host.start_container(200, "web")
    assert host.behaviour().services.keys() == {APP, "container web"}


def test_service_that_ends_during_the_read_is_left_out(host):
    host.start(100, "app")
    services = host.services()
    host.path("/proc/100/stat").unlink()
    assert behaviour.describe_services(services)["services"] == {}


def test_process_that_ends_while_it_is_described_does_not_fail_the_read(host):
    host.start(100, "app", uid=APP_UID)
    host.path("/proc/100/status").unlink()
    service = host.service(groups={APP: {"dialout": DIALOUT}})
    assert (service.processes, service.reserved) == ({}, {})


@pytest.mark.parametrize(("kind", "blocked"), [("nfs4", ("app",)), ("ext4", ())])
def test_blocked_threads_are_reported_only_with_a_network_mount(host, kind, blocked):
    host.start(100, "app")
    host.mount("/mnt/share", kind)
    host.write("/proc/100/task/100/status", "\nState:\tD\nvoluntary_ctxt_switches:\t5\n")
    assert host.service(timeout_s=30).blocked == blocked
    assert host.clock.now == NOW + (15 if blocked else 0)


def test_sockets_are_listed_only_for_a_service_with_few_and_no_listener(host, monkeypatch):
    monkeypatch.setattr(behaviour, "MOST_PEERS", 2)
    for pid, name in enumerate(("few", "many", "server"), 100):
        host.start(pid, name)
    for pid, inode in ((100, 8), (100, 7), (101, 1), (101, 2), (101, 3)):
        host.open_socket(pid, inode)
    host.bind(102, 80)
    sockets = {owner: service.sockets for owner, service in host.behaviour().services.items()}
    assert sockets == {"few.service": (7, 8), "many.service": None, "server.service": None}


def test_unreadable_network_namespace_is_a_gap_of_its_services_only(host):
    host.start(100, "app")
    host.start_container(200, "web")
    host.sock_diag.forbidden.add(host.network_of(200))
    services = host.behaviour().services
    reason = "Operation not permitted"
    assert services["container web"].gaps == {"connections": reason, "listeners": reason}
    assert services[APP].gaps == {}


@pytest.mark.parametrize(
    ("limit", "aspects", "reason"),
    [
        ("MOST_FILES", ["files"], "only the first 2 are read"),
        ("MOST_PEERS", ["listeners", "connections"], "only the first 2 are read"),
        (
            "MOST_PROCESSES",
            ["files", "listeners", "connections", "processes"],
            "only the oldest 2 processes are read",
        ),
    ],
)
def test_reaching_a_limit_is_a_gap(host, monkeypatch, limit, aspects, reason):
    for pid, name in ((100, "first"), (101, "second")):
        host.start(pid, name, unit=APP)
        host.open_file(pid, f"/srv/{name}")
        host.bind(pid, pid)
        host.connect(pid, ("198.51.100.1", pid))
    monkeypatch.setattr(behaviour, limit, 3)
    assert host.service().gaps == {}
    monkeypatch.setattr(behaviour, limit, 2)
    assert host.service().gaps == dict.fromkeys(aspects, reason)


def test_reaching_the_descriptor_limit_is_a_gap_of_files_and_sockets(host, monkeypatch):
    monkeypatch.setattr(behaviour, "MOST_DESCRIPTORS", 1)
    host.start(100, "app")
    host.open_file(100, "/srv/data")
    reason = "only the first 1 descriptors of a process are read"
    assert host.service().gaps == dict.fromkeys(("files", "listeners", "connections"), reason)


def test_high_port_is_configured_only_if_the_settings_of_its_holder_name_it(host):
    host.start(100, "supervisor 45000", unit=APP)
    host.start(101, "app --port 32768 --admin 32767", parent=100)
    for port in (32767, 32768, 45000):
        host.bind(101, port)
    host.bind_unix(101, "/run/app.sock")
    listeners = host.service().listeners
    assert [key for key in listeners if listeners[key].is_configured] == ["32768/tcp"]


@pytest.mark.parametrize(
    ("excluded", "files"),
    [
        ("/srv/web/private", {"/data/public", "/config/settings"}),
        ("/srv", {"/config/settings"}),
        ("/config", {"/data/public", "/data/private/key"}),
    ],
)
def test_excluded_path_also_hides_the_files_in_a_volume(host, excluded, files):
    host.start_container(200, "web", volumes={"/data": "/srv/web", "/config": "/etc/web"})
    for path in ("/data/public", "/data/private/key", "/config/settings"):
        host.open_file(200, path)
    assert host.service("container web", exclude_paths=[excluded]).files.keys() == files


@pytest.mark.parametrize(
    ("uid", "groups", "devices"),
    [
        (APP_UID, [DIALOUT], {"/dev/ttyUSB0": True}),
        (APP_UID, [], {"/dev/ttyUSB0": False}),
        (0, [], {}),
    ],
)
def test_access_to_a_configured_device_follows_from_the_groups(host, uid, groups, devices):
    host.start(100, "app /dev/ttyUSB0", uid=uid, groups=groups)
    host.set_status("/dev/ttyUSB0", stat.S_IFCHR | 0o660, gid=DIALOUT)
    assert host.service().configured_devices == devices


@pytest.mark.parametrize(
    ("uid", "groups", "reserved"),
    [(APP_UID, [], {"dialout": "/pool/app"}), (APP_UID, [DIALOUT], {}), (0, [], {})],
    ids=["lost", "kept", "root"],
)
def test_lost_group_is_reported_with_a_data_path_that_needs_it(host, uid, groups, reserved):
    host.start(100, "app", uid=uid, groups=groups)
    for path in ("/srv/other", "/pool/app"):
        host.set_status(path, 0o660, uid=5, gid=DIALOUT)
    request = {"groups": {APP: {"dialout": DIALOUT}}, "paths": {APP: {"data": "/pool/app"}}}
    assert host.service(**request).reserved == reserved


def test_lost_group_of_a_worker_counts_if_its_supervisor_is_root(host):
    host.start(100, "app")
    host.start(101, "app", uid=APP_UID, parent=100)
    host.set_status("/srv/media", 0o660, gid=DIALOUT)
    service = host.service(groups={APP: {"dialout": DIALOUT, "unused": 77}})
    assert service.reserved == {"dialout": "/srv/media"}


@pytest.mark.parametrize(
    ("path", "flags", "number", "is_read"),
    [
        ("/var/log/app/main.log", APPEND, 3, True),
        ("/srv/output", os.O_WRONLY, 1, True),
        ("/srv/output", os.O_WRONLY, 2, True),
        ("/srv/output", os.O_WRONLY, 3, False),
        ("/var/log/other.log", os.O_RDONLY, 3, False),
        ("/var/log/access.log", APPEND, 3, False),
        ("/srv/db/000012.log", APPEND, 3, False),
        ("/srv/private/app.log", APPEND, 3, False),
    ],
)
def test_only_text_logs_that_a_service_writes_are_read(host, path, flags, number, is_read):
    host.start(100, "app")
    open_log(host, path, flags, number)
    errors = host.service(exclude_paths=["/srv/private"]).errors.values()
    expected = [(path, (STARTED + 10,))] if is_read else []
    assert [(error.source, error.times) for error in errors] == expected


def test_at_most_three_readable_log_files_are_read(host):
    host.start(100, "app")
    host.open_file(100, "/var/log/gone.log", APPEND)
    for name in "abcd":
        open_log(host, f"/var/log/{name}.log")
    logs = host.service().logs
    assert len(logs) == 3
    assert "/var/log/gone.log" not in logs


def test_log_that_was_rotated_since_the_start_lacks_the_start(host):
    host.start(100, "app")
    open_log(host, "/var/log/app.log")
    assert host.service().logs["/var/log/app.log"].has_start
    host.set_status("/var/log/app.log.1", modified=STARTED + 5)
    assert not host.service().logs["/var/log/app.log"].has_start


def test_output_of_a_unit_comes_from_the_journal(host):
    host.start(100, "app")
    host.start(101, "quiet")
    install_journal(host, {"_SYSTEMD_UNIT": APP, "MESSAGE": "error: no database"})
    services = read(host).services
    assert error_lines(services[APP]) == ["error: no database"]
    assert services[APP].logs == {"output": LogTimeCoverage(since=STARTED, has_start=True)}
    assert error_lines(services["quiet.service"]) == []


def test_unreadable_journal_is_a_gap(host):
    host.start(100, "app")
    host.install("journalctl", "exit 1")
    service = read(host).services[APP]
    assert (service.gaps, service.logs) == (
        {"errors": "the journal is empty or cannot be read"},
        {},
    )


def test_output_of_a_docker_container_comes_from_the_engine(host):
    container = host.start_container(200, "web")
    host.start_container(201, "silent")
    query = f"stdout=1&stderr=1&timestamps=1&tail={behaviour_logs.MOST_LINES}"
    line = "2027-01-15T07:43:30.000000000Z error: no database\n"
    host.serve_docker(f"/containers/{container}/logs?{query}", line)
    services = read(host).services
    assert error_lines(services["container web"]) == ["error: no database"]
    assert services["container silent"].gaps == {"errors": "its logging driver cannot be read"}


def test_output_of_a_podman_container_comes_from_the_journal(host):
    container = host.start_container(200, "web")
    install_journal(host, {"CONTAINER_ID_FULL": container, "MESSAGE": "error: no database"})
    services = host.services()
    services.containers["web"]["engine"] = "podman"
    report = parsed_behaviour(read_behaviour(services, REQUESTS))
    assert error_lines(report.services["container web"]) == ["error: no database"]


def test_output_of_a_pod_comes_from_the_file_of_the_kubelet(host):
    container = "a" * 64
    host.start(200, "web", container=container)
    host.write("/proc/200/cgroup", f"0::/kubepods.slice/cri-containerd-{container}.scope\n")
    host.write("/var/log/pods/web/0.log", "2027-01-15T07:43:30Z stderr F error: no database\n")
    pod = {"engine": "kubernetes", "id": container, "name": "web", "image": "web"}
    pod |= {"addresses": {}, "volumes": {}, "disposable": [], "logs": "/var/log/pods/web"}
    service = read(host, pods={"web": pod}).services["container web"]
    assert error_lines(service) == ["error: no database"]


def test_server_without_connections_of_its_own_is_not_watched(host):
    host.start(100, "app")
    host.bind(100, 80)
    host.set_writes(100, 5000)
    assert read(host, watch_writes=True).now == NOW


@pytest.mark.parametrize("is_requested", [True, False])
def test_steady_writer_is_watched_on_request(host, is_requested):
    host.start(100, "app")
    host.connect(100, (ADDRESS, 1883))
    host.start(101, "idle")
    host.set_writes(100, 5000)
    host.set_writes(101, 2)
    host.clock.on_sleep = lambda: host.set_writes(100, round((host.clock.now - STARTED) * 5))
    services = read(host, watch_writes=is_requested).services
    writes = services[APP].writes
    if is_requested:
        assert writes.steady == SteadyWriteRate(per_second=5, interval_s=0.2)
        assert (writes.count, writes.seen_at) == (5009, NOW + 1.8)
    else:
        assert (writes.steady, writes.count, writes.seen_at) == (None, 5000, NOW)
    assert services["idle.service"].writes.steady is None
