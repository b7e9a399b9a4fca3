"""What a boot renames, moves or stops is compared by what it stands for."""

import json

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    DatabaseContents,
    DatabaseServer,
    HostState,
    RunningContainer,
    ServiceDirectoryState,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.containers import CONTAINERS
from blackstart.observe.hoststate.subjects.units import USER_UNITS
from tests.support.states.behaviour_states import judge, listening
from tests.support.states.host_states import page, rules, state


def losses(before, after):
    return [it.text for it in compare(state(**before), state(**after)).lost]


def units(**by_name):
    return SystemdState(
        state="running", units={it.replace("_", "."): by_name[it] for it in by_name}
    )


def running(**fields):
    return SystemdUnit(active="active", sub="running", **fields)


def podman(name, key, **fields):
    details = RunningContainer(engine="podman", name=name, image="web", **fields)
    return {"podman": {name: ""}, "engines": {key: details}}


def test_podman_container_recreated_with_a_new_random_name_is_not_reported_missing():
    assert losses(podman("a_b", "unnamed-web-1"), podman("c_d", "unnamed-web-1")) == []


@pytest.mark.parametrize(
    ("fields", "count"), [({}, 1), ({"one_off": True}, 0), ({"on_demand": True}, 0)]
)
def test_stopped_podman_container_is_a_regression_unless_it_is_one_off_or_on_demand(fields, count):
    assert len(losses(podman("a", "a", **fields), {"podman": {}, "engines": {}})) == count


@pytest.mark.parametrize(("policy", "key"), [("remove", "unnamed-web-1"), ("always", "brave_pike")])
def test_auto_removed_docker_container_is_identified_by_its_image_not_its_random_name(policy, key):
    row = ["/brave_pike", "own/web:1", "sha256:1", "running", "", 0, False, policy, *[""] * 7]
    assert [
        *CONTAINERS.parse(
            HostScriptOutput({"containers": ScriptSectionOutput(("0", json.dumps(row)))})
        )
    ] == [key]


def test_idle_socket_activated_service_is_not_a_regression():
    socket = running(file="enabled", triggers=("nginx.service",))
    before = {"units": units(nginx_service=running(file="static"), nginx_socket=socket), **page()}
    assert losses(before, {"units": units(nginx_socket=socket), "answers": {}}) == []


@pytest.mark.parametrize("local", [True, False])
def test_stopped_unit_without_install_section_is_a_regression_only_if_not_from_a_package(local):
    before = {"units": units(sync_service=running(file="static", local=local))}
    expected = ["sync.service no longer runs: its unit file has no [Install] section"]
    assert losses(before, {"units": units()}) == (expected if local else [])


def test_fix_for_a_stopped_systemd_user_unit_enables_it_as_that_user():
    before = state(user_units={"media": units(sync_service=running(file="disabled"))})
    (loss,) = compare(before, state(user_units={"media": units()})).lost
    assert loss.fix == (
        "runuser -u media -- bash -c "
        "'cd; export XDG_RUNTIME_DIR=/run/user/$UID; systemctl --user enable --now sync.service'"
    )


def sites(**digests):
    def exchange(port, digest):
        question = ServiceProbeRequest(
            id=str(port), protocol="http", endpoint=f"{port}/tcp", owner="a.service", port=port
        )
        return ServiceProbeExchange(
            question=question, answer=ServiceProbeReply(status=200, final=200, digest=digest)
        )

    return {"answers": {key: exchange(int(key[1:]), it) for key, it in digests.items()}}


def test_proxy_port_that_now_serves_another_application_is_reported_as_a_regression():
    (text,) = losses(sites(p80="wiki", p81="photos"), sites(p80="photos", p81="photos"))
    assert text.endswith("port 80 answered with its own page, and now with that of port 81")


def test_server_on_an_ephemeral_port_may_change_port_but_must_still_listen():
    before = listening("40001/tcp")
    assert judge(before, listening("40002/tcp")).losses == ()
    (loss,) = judge(before, {}).losses
    assert loss.reason == "app no longer listens on port 40001/tcp"


def directory(path, **fields):
    role = f"open files in {path}"
    return {
        role: ServiceDirectoryState(
            owner="a.service", role=role, path=path, kind="directory", **fields
        )
    }


@pytest.mark.parametrize(("size", "count"), [(8192, 1), (12288, 0)])
def test_sqlite_database_moved_to_another_directory_is_a_regression_only_if_it_shrank(size, count):
    old = {"sqlite": {"a.db": 12288}}
    after = directory("/srv/a", unused=True, **old) | directory("/srv/b", sqlite={"a.db": size})
    assert len(losses({"directories": directory("/srv/a", **old)}, {"directories": after})) == count


@pytest.mark.parametrize(("later", "count"), [("/run/job.1", 1), ("/run/job.2", 0)])
def test_emptied_temporary_directory_is_not_a_regression_if_its_name_changed(later, count):
    (was,), (now,) = directory("/run/job.1", files=9).values(), directory(later).values()
    assert len(losses({"directories": {"d": was}}, {"directories": {"d": now}})) == count


def server(engine, **fields):
    return {"databases": {"db": DatabaseServer(owner="db.service", engine=engine, **fields)}}


@pytest.mark.parametrize(("path", "count"), [("/srv/old", 0), ("/srv/new", 1)])
def test_slightly_smaller_database_is_a_regression_only_if_its_data_directory_changed(path, count):
    def holding(size, path):
        return server(
            "MariaDB", path=path, databases={"a": DatabaseContents(tables=1, filled=1, size=size)}
        )

    assert len(losses(holding(900, "/srv/old"), holding(800, path))) == count


@pytest.mark.parametrize(("was", "count"), [(False, 1), (True, 0), (None, 0)])
def test_read_only_database_is_a_regression_only_if_it_was_writable_before(was, count):
    assert len(losses(server("MariaDB", read_only=was), server("MariaDB", read_only=True))) == count


def test_redis_that_gains_or_loses_its_password_is_reported_as_a_regression():
    locked = server("Redis", refused=True, skipped="it requires a password")
    assert losses(locked, locked) == []
    assert "now accepts them" in losses(locked, server("Redis"))[0]
    assert "now refuses them" in losses(server("Redis"), locked)[0]


@pytest.mark.parametrize(("target", "count"), [("172.17.0.2", 1), ("172.17.0.3", 0)])
def test_dnat_rule_that_points_to_the_old_ip_of_a_container_is_a_regression(target, count):
    def forwarded(address, to):
        rule = f"-A PREROUTING -p tcp --dport 81 -j DNAT --to-destination {to}:80"
        return rules(rule, table="nat") | podman("a", "a", addresses=(address,))

    assert (
        len(losses(forwarded("172.17.0.2", "172.17.0.2"), forwarded("172.17.0.3", target))) == count
    )


def test_changed_or_missing_item_from_a_custom_state_collector_is_a_regression():
    def printers(**items):
        return HostState(custom={"printers": Observed(source="test", value=items)})

    changes = compare(printers(a="idle", b="idle", c="idle"), printers(a="idle", b="off", d="idle"))
    assert tuple(loss.text for loss in changes.lost) == (
        "printers: b was idle, and is now off",
        "printers: c is missing",
    )


def test_container_engine_that_cannot_be_queried_is_reported_as_unreadable():
    after = HostState(failures={"the inside of the containers of docker": "timed out"})
    (problem,) = compare(HostState(), after).unread
    assert problem.text.endswith("could not be read now: timed out")


def test_lingering_systemd_user_without_services_is_parsed_as_an_empty_unit_list():
    (section,) = USER_UNITS.sections
    target = ("Id=default.target", "LoadState=loaded", "ActiveState=active", "SubState=active")
    lines = ("User=media", "Now=1", "SystemState=running", "", *target)
    assert "default.target" in section.line
    assert (
        USER_UNITS.parse(HostScriptOutput({"user_units": ScriptSectionOutput(lines)}))[
            "media"
        ].units
        == {}
    )
