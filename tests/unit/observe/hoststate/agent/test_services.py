"""The services that the agent finds on a host, and what it reports when a read fails."""

import os
import signal

import pytest

from blackstart.observe.hoststate.agent import main, services
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT, start_job
from blackstart.observe.hoststate.agent.listeners import questions_for
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of
from tests.support.agent.fake_host import agent_request

ASLEEP = "its disk may be asleep"


def add_disk(host, name, device, *, is_asleep):
    host.write(f"/dev/{name}")
    for directory in ("/sys/block", "/sys/class/block"):
        host.write(f"{directory}/{name}/dev", f"{device}\n")
    host.write(f"/sys/block/{name}/queue/rotational", f"{int(is_asleep)}\n")
    host.write(f"/sys/block/{name}/device/power/runtime_status", "suspended\n")


def add_mount(host, line):
    with host.path("/proc/1/mountinfo").open("a") as table:
        table.write(f"30 20 {line} rw\n")


def test_unreachable_docker_is_a_failure(host):
    running = host.services(containers={"web": "web"})

    assert running.failures == {"the inside of the containers of docker": "Connection refused"}
    assert running.containers == {}


def test_unreadable_configuration_is_a_failure_of_its_service(host, monkeypatch):
    host.start(10, "nginx")
    host.listen(10, 80)
    monkeypatch.setattr(services, "read_web_server", lambda _: int("a"))

    assert [*host.services().failures] == ["the configuration of nginx.service"]


@pytest.mark.parametrize(
    ("uid", "gaps"),
    [
        (0, {}),
        (1000, {"the answers and data of other users' services": "reading them requires root"}),
    ],
)
def test_read_without_root_lists_a_gap(host, monkeypatch, uid, gaps):
    monkeypatch.setattr(os, "geteuid", lambda: uid)

    assert host.services().gaps == gaps


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("8:16 / /srv rw - ext4 /dev/sdb", ASLEEP),
        ("8:32 / /srv rw - ext4 /dev/sdc", ""),
        ("0:50 / /srv rw - bcachefs /dev/sdb:/dev/sdc", ASLEEP),
        ("0:50 / /srv rw - bcachefs /dev/sdc", ""),
        ("8:1 /www /srv rw - ext4 /dev/sda", ""),
    ],
)
def test_web_root_is_dormant_if_it_is_on_a_sleeping_disk_other_than_the_root(host, line, reason):
    add_disk(host, "sda", "8:1", is_asleep=True)
    add_disk(host, "sdb", "8:16", is_asleep=True)
    add_disk(host, "sdc", "8:32", is_asleep=False)
    add_mount(host, line)
    host.write("/etc/nginx/nginx.conf", "http { server { root /srv/www; } }")
    host.start(10, "nginx")
    host.listen(10, 80)

    assert host.services().configured["nginx.service"]["dormant"].get("/srv/www", "") == reason


def test_file_system_is_identified_by_its_uuid(host):
    host.write("/dev/sda1")
    host.link("/dev/disk/by-uuid/5e1f", "../../sda1")

    assert host.services().disks.identity(mount_at("/", mounts_of("self"))) == "ext4 5e1f"


@pytest.mark.parametrize(("port", "tls"), [(80, False), (443, True)])
def test_traefik_gets_a_request_for_each_plain_host_rule(host, port, tls):
    routes = [("Host(`wiki.lan`)", ["wiki:80"]), ("Host(`a.lan`) && Path(`/x`)", ["a:80"])]

    (question,) = questions_for(
        host.start(10, "traefik"), f"{port}/tcp", image="", tcp_ports=2, routes=routes, server=None
    )

    assert (question["name"], question["path"], question["tls"]) == ("wiki.lan", "/", tls)
    assert question["upstreams"] == ["wiki:80"]


@pytest.mark.parametrize(
    ("arguments", "environment", "key"),
    [
        ("", {}, "app.service random port 1"),
        ("--port 40000", {}, "40000/tcp"),
        ("", {"PORT": "40000"}, "40000/tcp"),
    ],
)
def test_high_port_is_named_after_its_service_unless_it_is_configured(
    host, arguments, environment, key
):
    host.start(10, f"app {arguments}", environment=environment)
    host.listen(10, 40000)

    assert [endpoint.key for endpoint in host.services().endpoints] == [key]


def test_background_job_that_hangs_has_timed_out():
    assert start_job(signal.pause, 0.01)() == {"failed": TIMED_OUT}


def test_unsaved_changes_are_sought_among_the_services_whose_behaviour_was_read(host, monkeypatch):
    host.start(10, "app")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(main, "read_unsaved_changes", lambda _, behaviour: [*behaviour["services"]])

    assert main.read(agent_request())["unsaved"] == ["app.service"]
    assert "unsaved" not in main.read(agent_request(omit_unsaved=True))
