"""The fix of a lost service depends on what the service does, and not on words in its name."""

import shlex
import subprocess

import pytest

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.repairs.display import fix_lines
from blackstart.model.repairs.drop_ins import retry_start, start_after
from blackstart.model.repairs.units import SETUP_COMMAND, is_ordinary, restart_units
from blackstart.model.results.fixes import Fix, for_pasting, is_repair, label_of
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.model import (
    ContainerState,
    ScheduledJobFiles,
)
from blackstart.observe.hoststate.service_fixes import retry_fix
from blackstart.observe.hoststate.subjects import units as units_topic
from tests.support.states.host_states import state
from tests.support.states.hypervisor_states import container, node, rebooted
from tests.support.states.subject_cases import boot, engines, parse, unit, units

APP = "app.service"
DISABLED = unit("inactive", "dead", "disabled")
FAILED = unit("failed", "failed")


def system_unit(name, now):
    return units({name: unit()}), units({name: now})


def user_unit(name, now):
    return tuple({"user_units": {"bob": parts["units"]}} for parts in system_unit(name, now))


def docker(name, policy):
    fields = {"name": name, "image": "web", "image_id": "1", "restart": policy}
    had, has = (
        {"containers": {name: ContainerState(status=status, **fields)}}
        for status in ("running", "exited")
    )
    return had, has


def podman(name, **fields):
    running = engines(**{name: {"engine": "podman", **fields}})
    return {"podman": {name: ""}, **running}, {"podman": {}, "engines": {}}


def fix_of_loss(had, has, *, in_guest=False):
    before, after = state(**boot("first") | had), state(**boot("second") | has)
    if in_guest:
        before, after = node(container(), inside=before), rebooted(container(), inside=after)
    (loss,) = with_diagnoses(assess("nas", before, after)).losses
    return Fix.parse(loss.problem.fix_on("nas"))


LOSSES = {
    "disabled service": (True, lambda name: system_unit(f"{name}.service", DISABLED)),
    "disabled timer": (True, lambda name: system_unit(f"{name}.timer", DISABLED)),
    "failed service": (False, lambda name: system_unit(f"{name}.service", FAILED)),
    "disabled user unit": (True, lambda name: user_unit(f"{name}.service", DISABLED)),
    "failed user unit": (False, lambda name: user_unit(f"{name}.service", FAILED)),
    "Docker without a policy": (True, lambda name: docker(name, "no")),
    "Docker with a policy": (False, lambda name: docker(name, "always")),
    "log of rootless Podman": (False, lambda name: podman(name, user="bob")),
}


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("in_guest", [False, True], ids=["host", "guest"])
@pytest.mark.parametrize("name", ["restic-prune", "promote", "it", "my-systemctl"])
@pytest.mark.parametrize(("is_complete", "states"), LOSSES.values(), ids=LOSSES)
def test_renaming_changes_neither_label_nor_sudo_nor_form(is_complete, states, name, in_guest):
    usual = fix_of_loss(*states("wiki"), in_guest=in_guest)
    renamed = fix_of_loss(*states(name), in_guest=in_guest)
    assert is_repair(renamed) is is_repair(usual) is is_complete
    line = for_pasting(renamed.with_sudo())
    assert line == for_pasting(usual.with_sudo()).replace("wiki", name)
    assert renamed.with_sudo().data.command_line.startswith("sudo ")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("in_script", [False, True], ids=["unit", "script"])
@pytest.mark.parametrize(
    ("command", "is_setup"),
    [
        ("/sbin/iptables-restore /etc/rules", True),
        ("sh -c 'sleep 1;ip route add default dev eth1'", True),
        ("mount.nfs nas:/films /mnt", True),
        ("docker run --ip 10.0.0.2 --mount src=a,dst=/a web", False),
        ("gzip /srv/dump", False),
    ],
)
def test_setup_unit_is_recognised_by_its_commands(tmp_path, command, is_setup, in_script):
    directory = tmp_path / "etc/systemd/system"
    directory.mkdir(parents=True)
    (tmp_path / "start").write_text(f"{command}\n")
    line = f"-/bin/sh {tmp_path}/start" if in_script else command
    (directory / APP).write_text(f"Description=mount helper\nExecStart={line}\n")
    script = ShellScriptFile(units_topic.__file__)(
        "setup_units", SETUP_COMMAND=shlex.quote(SETUP_COMMAND)
    )
    script = script.replace("/etc/systemd/system", str(directory))
    script = script.replace("/(usr/local|etc|root|opt)", str(tmp_path))
    output = subprocess.check_output(["sh", "-c", script], text=True)
    early = ("Id=early.service", "LoadState=loaded", "ActiveState=active", "SubState=exited")
    lines = (
        *output.splitlines(),
        "Now=1",
        "SystemState=running",
        "",
        *early,
        "Before=network-pre.target",
    )
    setup_units = parse(units_topic.UNITS, *lines).setup_units
    assert setup_units == ((APP, "early.service") if is_setup else ("early.service",))
    assert is_ordinary(APP, [command]) is not is_setup


@pytest.mark.parametrize(
    "name", [APP, "app.timer", "tunnel@home.service", "wg-quick@wg0.service", "nftables.service"]
)
def test_disabled_setup_unit_and_its_trigger_get_no_command(name):
    was = unit(triggers=(APP,) if name == "app.timer" else ())
    had = units({name: was}, setup_units=(APP, "tunnel@.service"))
    assert fix_of_loss(had, units({name: DISABLED})).data.commands == ()


@pytest.mark.parametrize(
    "name", ["ssh.service", "ssh.socket", "tailscaled.service", "user@0.service"]
)
def test_what_a_login_needs_is_neither_restarted_nor_delayed(name):
    assert restart_units(name).data.commands == ()
    assert start_after(name, "db.service", predecessors=()).data.commands == ()


@pytest.mark.parametrize(
    ("fields", "setting"),
    [
        ({"restart": "no"}, "Restart=on-failure"),
        ({"restart": "always"}, "Restart=always"),
        ({"restart": "on-success"}, "Restart=always"),
        ({"restart": "no", "type": "oneshot"}, ""),
        ({}, ""),
    ],
)
def test_retry_neither_weakens_a_policy_nor_repeats_a_job(fields, setting):
    before, after = (
        state(**parts) for parts in system_unit(APP, unit("failed", "failed", **fields))
    )
    line = retry_fix(APP, before, after).data.command_line
    assert setting in line if setting else not line


@pytest.mark.parametrize("name", ["ssh.service", "db.service"])
def test_retry_keeps_the_fatal_exit_statuses_of_all_services_but_sshd(name):
    fix = retry_start(name, policy="on-failure", is_daemon=True)
    assert ("RestartPreventExitStatus=" in fix) == (name == "ssh.service")


def test_docker_waits_for_a_mount_without_requiring_it_or_creating_a_cycle():
    fix = start_after("docker.service", "srv.mount", predecessors=())
    assert "'[Unit]' Wants=srv.mount After=srv.mount >" in fix
    assert not start_after(APP, "srv.mount", predecessors=[APP]).data.commands


def test_compose_file_is_not_edited_even_if_a_stored_state_has_that_command():
    had, has = docker("wiki/web", "no")
    fix = fix_of_loss(had | engines(**{"wiki/web": {"compose_edit": "sed -i x file"}}), has)
    assert [command.text.split()[0] for command in fix.data.commands] == ["docker", "docker"]


def test_stored_command_for_a_crontab_is_not_printed():
    had, has = (
        {"jobs": {"/etc/crontab": ScheduledJobFiles(obstacles=obstacles)}}
        for obstacles in ({}, {"cron rejects the file's owner": "chown root /etc/crontab"})
    )
    assert "chown" not in fix_of_loss(had, has)


def failed_app(tmp_path, setting="", *shown):
    """Return systemd's state, as the script reads a failed unit whose file has this setting."""
    (tmp_path / "system").mkdir()
    (tmp_path / "system" / APP).write_text(f"{setting}\n")
    script = ShellScriptFile(units_topic.__file__)(
        "setup_units", SETUP_COMMAND=shlex.quote(SETUP_COMMAND)
    ).replace("/etc/systemd", str(tmp_path))
    lines = subprocess.check_output(["sh", "-c", script], text=True).splitlines()
    lines += ["Now=1", "SystemState=running", "", f"Id={APP}", "LoadState=loaded"]
    lines += ["ActiveState=failed", "SubState=failed", "Restart=no", *shown]
    return parse(units_topic.UNITS, *lines)


def is_retried(systemd):
    return bool(retry_fix(APP, state(**units({APP: unit()})), state(units=systemd)).data.commands)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("setting", "expected"),
    [
        ("ExecStartPre=/bin/sleep 1", True),
        ("ExecStartPre=-/usr/bin/mkdir -p /run/app", True),
        ("ExecStartPre=sh -c rotate", False),
        ("ExecStartPre=/usr/bin/savelog /var/log/app", False),
        ("ExecStartPre=/opt/bin/sleep", False),
        ("ExecStopPost=/usr/bin/curl http://alerts.example/", False),
    ],
)
def test_retry_does_not_repeat_a_command_around_the_start(tmp_path, setting, expected):
    assert is_retried(failed_app(tmp_path, setting)) is expected


def other_unit(name, *properties):
    return (
        "",
        f"Id={name}",
        "LoadState=loaded",
        "ActiveState=inactive",
        "SubState=dead",
        *properties,
    )


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("shown", "expected"),
    [
        (("Conflicts=shutdown.target", "StartLimitAction=none", "OnFailure="), True),
        (("OnFailure=alert@app.service",), False),
        (("OnFailure=failure.target",), False),
        (("StartLimitAction=reboot",), False),
        (("FailureAction=poweroff",), False),
        (("RequiredBy=import.service",), False),
        (("Conflicts=standby.service",), False),
        (other_unit("app.socket", f"Triggers={APP}"), True),
        (other_unit("app.timer", f"Triggers={APP}"), False),
        (other_unit("app.path", f"Triggers={APP}"), False),
        (other_unit("migrate.service", "Type=oneshot", f"WantedBy={APP}"), False),
    ],
)
def test_retry_is_advice_if_anything_may_depend_on_the_present_behaviour(tmp_path, shown, expected):
    assert is_retried(failed_app(tmp_path, "", *shown)) is expected


@pytest.mark.parametrize(
    ("was", "now", "text"),
    [
        ({"file": "enabled"}, "disabled", "conflicts with no other unit: systemctl enable --now"),
        ({"file": "enabled"}, "masked", "conflicts with no other unit: systemctl unmask"),
        ({"file": "masked"}, "masked", "masked on purpose: systemctl unmask"),
        ({"file": "static"}, "static", "a one-off job needs no change"),
        ({"file": "disabled", "starts_last": True}, "disabled", "would create an ordering cycle"),
    ],
)
def test_owner_decides_whether_a_unit_is_enabled(was, now, text):
    had, has = units({APP: unit(local=True, **was)}), units({APP: unit("inactive", "dead", now)})
    line = fix_lines(fix_of_loss(had, has), "")[0]
    assert line.startswith("inspect: ")
    assert text in line


def test_container_gets_back_the_restart_policy_that_it_had():
    had, has = docker("wiki", "always")[0], docker("wiki", "no")[1]
    assert fix_of_loss(had, has).data.command_line.startswith("docker update --restart always ")


@pytest.mark.parametrize("user", ["", "bob"])
def test_podmans_restart_service_is_advice_because_it_starts_stopped_containers(user):
    fix = fix_of_loss(*podman("wiki", restart="always", user=user))
    assert (label_of(fix), "enable podman-restart.service" in fix) == ("inspect", True)


@pytest.mark.parametrize(
    ("command", "name"),
    [
        ("/usr/bin/docker run --name wiki -e TOKEN=x web", "wiki"),
        ('docker run -d \\\n  --name="%N" web', "app"),
        ("/usr/bin/docker start -a wiki", "wiki"),
    ],
)
def test_container_of_a_failed_unit_is_reported_with_that_unit(tmp_path, command, name):
    systemd = failed_app(tmp_path, f"ExecStart={command}")
    assert systemd.container_starters == {name: APP}

    had, has = docker(name, "no")
    had |= units({APP: unit()}, container_starters=systemd.container_starters)
    fix = fix_of_loss(had, has | {"units": systemd})
    assert fix.data.command_line == f"journalctl -b -n 50 -u {APP}"


def test_unit_that_systemd_could_not_load_is_not_called_disabled():
    lines = ("Now=1", "SystemState=running", f"Files={APP}", "", f"Id={APP}", "LoadState=not-found")
    after = parse(units_topic.UNITS, *lines, "ActiveState=inactive", "SubState=dead")
    before = state(**units({APP: unit(wanted_by=("multi-user.target",))}))
    (loss,) = assess("nas", before, state(units=after)).losses
    assert "could not be read when the boot began" in loss.reason
    assert label_of(loss.problem.fix) == "inspect"
