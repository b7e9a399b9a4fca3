"""With ``--allow-self``, the guard ``own-path`` refuses only what blackstart could not survive."""

import json
from dataclasses import replace
from ipaddress import IPv4Address
from types import SimpleNamespace

import pytest

from blackstart.drills.faults.guest_reboot import reboot_guest
from blackstart.drills.faults.memory_fill import FillMemoryStep
from blackstart.drills.faults.reboot import power_cut, reboot
from blackstart.drills.faults.service import restart_service
from blackstart.drills.safety.guards.path import runs_inside
from blackstart.drills.safety.own_machine import hazards, unattended
from blackstart.drivers.base import CommandResult
from blackstart.model.snapshots.precondition_facts import LocalMount
from tests.support.drills.guard_inputs import answer, at, planned, refusal, request_for, under
from tests.support.guards.network_path import machine

NODE, GUEST = IPv4Address("10.0.0.11"), IPv4Address("10.0.0.102")
SESSION = "cgroup /user.slice/user-0.slice/session-1.scope\n"
IN_DOCKER = f"container yes\ncgroup /system.slice/docker-{'a' * 64}.scope\n"


class ScriptedHost:
    """Describes blackstart's process, and names every container ``blackstart``."""

    def __init__(self, process):
        self.process = process

    def run(self, host, command, *, timeout_s):
        return CommandResult(0, "/blackstart\n" if " inspect " in command else self.process, "")


def inside(tmp_path, fault, address=NODE, *, process=SESSION, mounts=None, **options):
    """Return the guard's input for a real site on whose machine blackstart runs."""
    request = request_for(tmp_path, fault=fault)
    facts = {"addresses": (address,)} | ({"mounts": mounts} if mounts else {})
    request = at(under(request, **machine(**facts)), simulated=False, runner=ScriptedHost(process))
    return replace(request, terms=replace(request.terms, **({"allow_self": True} | options)))


def restart(tmp_path, unit="nginx.service", **arguments):
    request = inside(tmp_path, reboot("a1"), **arguments)
    change = {"changes": [], "affected": [unit]}
    return planned(
        request, fault="service-restart", nodes_down=(), blast_radius=("a1",), parameters=change
    )


def test_service_restart_needs_the_option_and_the_refusal_names_it(tmp_path):
    assert answer("own-path", restart(tmp_path)).refusal is None
    assert "add --allow-self" in refusal("own-path", restart(tmp_path, allow_self=False))


def test_only_a_fault_that_affects_this_machine_runs_inside(tmp_path):
    assert runs_inside(restart(tmp_path))
    assert not runs_inside(restart(tmp_path, address=IPv4Address("10.0.0.200")))
    assert not runs_inside(restart(tmp_path, allow_self=False))


@pytest.mark.parametrize("fault", [reboot_guest("box"), restart_service("box", "docker")])
def test_hypervisor_may_drill_its_guest(tmp_path, fault):
    assert answer("own-path", inside(tmp_path, fault)).refusal is None


@pytest.mark.parametrize("is_allowed", [True, False])
@pytest.mark.parametrize(
    ("fault", "address"),
    [(power_cut("a1"), NODE), (reboot("a1"), GUEST), (reboot_guest("box"), GUEST)],
)
def test_fault_that_would_end_blackstart_is_refused_without_advice_to_allow_it(
    tmp_path, fault, address, is_allowed
):
    reason = refusal("own-path", inside(tmp_path, fault, address, allow_self=is_allowed))
    assert "would end it" in reason
    assert "--allow-self" not in reason


@pytest.mark.parametrize("fault", ["cpu-load", "disk-fill", "clock-step", "packet-loss"])
def test_fault_that_would_disturb_blackstart_is_refused(tmp_path, fault):
    assert "could starve it" in refusal("own-path", planned(restart(tmp_path), fault=fault))


def test_reboot_in_an_owners_scenario_is_refused_with_advice_to_use_testinfra(tmp_path):
    reason = refusal("own-path", inside(tmp_path, reboot("a1")))
    assert "variables would not survive" in reason
    assert "--testinfra" in reason


def test_reboot_by_command_is_refused(tmp_path):
    request = inside(tmp_path, reboot("a1"), hand_over=object())
    request = planned(replace(request, is_outlook=True), parameters={"reboot_command": "hash"})
    assert "not by `reboot_command`" in refusal("own-path", request)


def test_reboot_is_refused_if_a_never_down_group_could_not_be_watched(tmp_path):
    request = inside(tmp_path, reboot("a1"), hand_over=object())
    inventory = request.site.inventory.model_copy(update={"never_down": {"dns": ()}})
    request = replace(at(request, inventory=inventory), is_outlook=True)
    assert "nothing could watch `never_down` (dns)" in refusal("own-path", request)


@pytest.mark.parametrize(
    ("now", "unattended_login", "is_refused"),
    [("root", "key refused", True), ("root", "root", False), ("no route", "no route", False)],
)
def test_login_that_needs_the_ssh_agent_refuses_the_reboot(
    tmp_path, monkeypatch, now, unattended_login, is_refused
):
    output = json.dumps({"a1": "root", "box": unattended_login})
    monkeypatch.setattr(unattended, "module_command", lambda *_: ["echo", output])
    monkeypatch.setattr(unattended, "read_logins", lambda _: {"a1": "root", "box": now})
    request = inside(tmp_path, reboot("a1"), hand_over=object())
    request = at(request, runner=ScriptedHost(""))

    obstacles = "".join(unattended.find_obstacles(request, "a1"))

    assert ("the login on box fails without your ssh agent" in obstacles) is is_refused


def test_read_only_unit_directory_refuses_the_reboot(tmp_path, monkeypatch):
    monkeypatch.setattr(unattended, "module_command", lambda *_: ["echo", "{}"])
    monkeypatch.setattr(unattended, "read_logins", lambda _: {"a1": "root"})
    runner = SimpleNamespace(run=lambda _, line, **__: CommandResult("test -w" in line, "", ""))
    request = at(inside(tmp_path, reboot("a1"), hand_over=object()), runner=runner)

    (obstacle,) = unattended.find_obstacles(request, "a1")

    assert "/etc/systemd/system is read-only" in obstacle


def test_reboot_from_a_container_is_refused(tmp_path):
    request = inside(tmp_path, reboot("a1"), process=IN_DOCKER, hand_over=object())
    assert "cannot continue in a container" in refusal("own-path", request)


@pytest.mark.parametrize(
    ("unit", "process"),
    [("cron.service", "cgroup /system.slice/cron.service\n"), ("docker.service", IN_DOCKER)],
)
def test_restart_of_a_service_that_holds_blackstart_is_refused(tmp_path, unit, process):
    assert "holds it or the session" in refusal(
        "own-path", restart(tmp_path, unit, process=process)
    )
    assert answer("own-path", restart(tmp_path, process=process)).refusal is None


def test_restart_is_refused_if_the_process_cannot_be_found(tmp_path):
    assert "it needs root" in refusal("own-path", restart(tmp_path, process=""))


@pytest.mark.parametrize(("client", "is_refused"), [("10.0.0.102", True), ("10.0.0.50", False)])
def test_guest_that_carries_the_ssh_session_cannot_be_rebooted(tmp_path, client, is_refused):
    request = inside(tmp_path, reboot_guest("box"), process=f"{SESSION}client {client}\n")
    reason = answer("own-path", request).refusal or ""
    assert ("its ssh session comes through box" in reason) is is_refused


@pytest.mark.parametrize(("server", "is_refused"), [("10.0.0.102", True), ("10.0.0.12", False)])
def test_installation_on_a_share_of_the_rebooted_guest_is_refused(tmp_path, server, is_refused):
    mounts = (LocalMount(path="/", server=server),)
    reason = answer("own-path", inside(tmp_path, reboot_guest("box"), mounts=mounts)).refusal or ""
    assert (f"is on a share of {server}" in reason) is is_refused


@pytest.mark.parametrize(("fill_mib", "is_refused"), [(500, False), (900, True), (2000, True)])
def test_memory_fill_must_leave_some_memory(tmp_path, monkeypatch, fill_mib, is_refused):
    step = FillMemoryStep.model_construct(mib=fill_mib)
    monkeypatch.setattr(hazards, "changes_of", lambda _: [step])
    monkeypatch.setattr(hazards, "read_memory_use", lambda *_: SimpleNamespace(available_mib=1000))
    reason = answer("own-path", planned(restart(tmp_path), fault="memory")).refusal or ""
    assert ("less than 256 MiB" in reason) is is_refused
