"""Check that systemd could start the active services again from their unit files on disk.

Reads unit files and drop-ins, ``getent``, ``ldd``, the services' scripts and configuration files,
and ``systemd-analyze verify``. Command lines and environment variables stay on the host. Also
runs the configuration tests of the daemons in containers.
"""

from shlex import quote

import pytest

from blackstart.checking import BootFactsByHost, HostBootView, Unproven
from blackstart.facts import (
    FileLocation,
    HostBootFacts,
    InvalidSystemdUnit,
    LoadedSystemdUnit,
    MissingServiceDependency,
)
from blackstart.helpers.boot import (
    CUSTOM_UNIT_DIRECTORIES,
    MASKED_BY_ACCIDENT,
    config_files_changed_since_start,
    make_executable,
    unmask_units,
)
from blackstart.helpers.docker import container_config_fix, without_temporary_containers
from blackstart.helpers.findings import (
    DAEMON_RELOAD_COMMAND,
    NEEDS_ROOT_REASON,
    Fix,
    edit_file_command,
    join_fixes,
    needs_root_cause,
    quote_units,
    with_shell_comment,
)

pytestmark = pytest.mark.check

PROBLEMS = {
    "user": "its user {name} does not exist",
    "group": "its group {name} does not exist",
    "account": "it runs as user id {name}, whose account was removed",
    "program": "{name} ({detail}) is missing or not executable",
    "mode": "{name} ({detail}) is not executable",
    "interpreter": "the interpreter {name!r} of {detail} is missing",
    "library": "{detail} needs the library {name}, which is missing",
    "module": "{detail} needs the Python module {name}, which is missing",
    "file": "{name} ({detail}) is missing",
    "directory": "{name} ({detail}) is missing",
    "access": "its user {detail} has no access to {name}",
    "syntax": "{name} has a syntax error at {detail}",
    "job": "it started the server {name} at the last boot, and no crontab has an @reboot line now",
}
SHOW_UNIT = "systemctl cat {unit}"
SHOW_IDS = "systemctl show -p UID -p GID {unit}"
ADVICE = {
    "user": (SHOW_IDS, "create the user {name} again, with the id that owns its files"),
    "group": (SHOW_IDS, "create the group {name} again, with the id that owns its files"),
    "account": ("systemctl status {unit}", "create its account again, with user id {name}"),
    "program": (SHOW_UNIT, "restore {name} where it can be executed, or correct its name"),
    "interpreter": ("head -n 1 {needed_by}", "install that interpreter, or correct this line"),
    "library": ("ldd {needed_by}", "install {name}, or rebuild the program"),
    "module": (SHOW_UNIT, "install {name} into the Python environment of ExecStart="),
    "file": (SHOW_UNIT, "restore {name}, or correct the unit"),
    "directory": (SHOW_UNIT, "create {name}, or correct the unit"),
    "access": ("namei -l {quoted}", "give the user {detail} access to each of these"),
    "job": ("crontab -l", "restore the @reboot line for {name}, or write a systemd unit for it"),
}
"""The read-only command and the instruction for each kind of need."""


def _is_finished_job(unit: LoadedSystemdUnit) -> bool:
    """Return whether the unit has exited and will not be started at the next boot."""
    return unit.sub == "exited" and (not unit.wanted_by or unit.enabled == "masked")


def _unmet_need_fix(need: MissingServiceDependency) -> str:
    if need.kind == "mode":
        return make_executable(need.name)
    if need.kind == "syntax":
        number = need.detail.removeprefix("line ")
        place = FileLocation(file=need.name, line=int(number) if number.isdecimal() else 0)
        return edit_file_command(place, "correct the error")
    command, note = ADVICE[need.kind]
    unit = quote_units(need.unit)
    return Fix.advice(
        note.format(name=need.name, detail=need.detail),
        command.format(unit=unit, quoted=quote(need.name), needed_by=quote(need.detail)),
    )


def _describe_unmet_need(need: MissingServiceDependency) -> str:
    text = PROBLEMS[need.kind].format(name=need.name, detail=need.detail)
    if need.kind == "interpreter" and not need.name:
        text = f"{need.detail} does not begin with #!"
    of_cron = need.detail.startswith("@reboot")
    return f"{need.unit} would not start{' a job' * of_cron}: {text}"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_services_have_what_they_need(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Everything that an active service needs in order to start exists and is accessible to its
    user.

    This covers users, groups, programs, libraries, directories and files.

    Notes: Unit files and drop-ins are read from disk, whether or not systemd has reloaded them.
    Includes interpreters, the program that a wrapper script executes, shared libraries, and the
    leading imports of Python scripts. Scripts and JSON, TOML or YAML files that changed after the
    service started must parse, which is tested with the host's Python. The programs of cron's
    ``@reboot`` jobs count too. No service code is run. For a unit with a root directory or bind
    mounts, only the user and groups are checked.
    """
    boot = HostBootView(host_boot_facts, host)
    # conditions_of_units_hold reports these.
    reported = {
        (it.unit, it.text.partition("=")[2]) for it in boot.facts.false_unit_conditions.value or ()
    }
    running = {unit.name for unit in boot.facts.units.value or () if unit.sub == "running"}
    needs = [
        it
        for it in boot.missing_service_dependencies
        if not (it.unit in running and (it.unit, it.name) in reported)
        and not any(unit.name == it.unit and _is_finished_job(unit) for unit in boot.units)
    ]
    unmet = [it for it in needs if it.kind != "unchecked"]
    boot.expect(
        not unmet,
        "; ".join(map(_describe_unmet_need, unmet)),
        fix=join_fixes(map(_unmet_need_fix, unmet)),
        items=(it.unit for it in unmet),
    )
    if needs:
        raise Unproven(
            "; ".join(f"{it.name} was not checked: {it.detail}" for it in needs),
            because=needs_root_cause(host)
            if all(it.detail == NEEDS_ROOT_REASON for it in needs)
            else None,
        )


def _describe_rejected_unit(item: InvalidSystemdUnit) -> str:
    if item.reason == "target":
        return f"{item.unit}, because the default target is {item.culprit}"
    state = {
        "masked": "is masked",
        "missing": "does not exist",
        "invalid": f"has an invalid unit file{': ' * bool(item.detail)}{item.detail}",
        "cycle": "is in an ordering cycle",
    }[item.reason]
    if item.culprit == item.unit:
        return f"{item.unit} {state}"
    return f"{item.unit} requires {item.culprit}, which {state}"


def _rejected_unit_fix(item: InvalidSystemdUnit, facts: HostBootFacts) -> str:
    if item.reason == "target":
        return Fix.advice(f"the default target should be {item.unit} (set-default in systemctl(1))")
    if item.reason == "masked":
        return unmask_units(item.culprit).as_advice(MASKED_BY_ACCIDENT)
    if item.reason == "missing":
        note = f"restore {item.culprit}, or remove the dependency on it"
        return with_shell_comment(f"systemctl cat {quote_units(item.unit)}", note)
    with_boot = ["default.target"] if item.reason == "cycle" else []
    test = f"systemd-analyze verify --man=no {quote_units(*with_boot, item.unit)}"
    files = [
        it
        for it in config_files_changed_since_start(facts, item.culprit)
        if it.startswith(CUSTOM_UNIT_DIRECTORIES)
    ]
    edits = (
        edit_file_command(it, "correct the error", then=f"{test} && {DAEMON_RELOAD_COMMAND}")
        for it in files
    )
    return join_fixes(edits) or with_shell_comment(
        test, f"correct these errors, then: {DAEMON_RELOAD_COMMAND}"
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_systemd_accepts_the_unit_files(host: str, host_boot_facts: BootFactsByHost) -> None:
    """systemd can start every active service, socket and timer from the unit files on disk.

    No such unit may be masked, invalid or in an ordering cycle, or require a unit that is masked,
    invalid or missing.

    Notes: Uses ``systemd-analyze verify`` and ignores its warnings. The default target must not be
    a rescue or shutdown target. A unit that starts on demand is not ordered against the boot.
    """
    boot = HostBootView(host_boot_facts, host)
    rejected = boot.rejected_units
    units = {unit.name: unit for unit in boot.units if unit.active == "active"}
    wrong = [
        item
        for item in rejected
        if item.unit in units
        # what_runs_is_enabled reports a unit whose own file is gone.
        and (item.reason, item.culprit) != ("missing", item.unit)
        and not _is_finished_job(units[item.unit])
    ]
    boot.expect(
        not wrong,
        f"units would not start at boot: {'; '.join(map(_describe_rejected_unit, wrong))}",
        fix=join_fixes(_rejected_unit_fix(it, boot.facts) for it in wrong),
        items=(it.unit for it in wrong),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_containers_accept_their_settings(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No daemon in a Docker or Podman container fails its own configuration test.

    For example, nginx does not start if an upstream names a container that was removed.

    Notes: Covers sshd, nginx, Apache, Caddy, lighttpd, HAProxy, PHP-FPM, PostgreSQL, MariaDB,
    Redis, Mosquitto, Samba, Dovecot, BIND, Unbound, dnsmasq and chrony. Each test runs with the
    daemon's user, arguments and confinement, in a read-only copy of its mounts. The container's
    entrypoint is not run. A test that cannot be confined, or an error that the confinement may
    have caused, makes the result unproven without blocking.
    """
    boot = HostBootView(host_boot_facts, host)
    tests = boot.container_configs
    if not (tests.accepted or tests.errors or tests.gaps):
        pytest.skip("no container runs a daemon with a known configuration test (/proc)")
    errors = without_temporary_containers(tests.errors, boot.facts)
    boot.expect(
        not errors,
        "; ".join(f"container {name} would not start: {why}" for name, why in errors.items()),
        fix=join_fixes(container_config_fix(name, why, boot.facts) for name, why in errors.items()),
        items=errors,
    )
    if gaps := without_temporary_containers(tests.gaps, boot.facts):
        names_by_reason: dict[str, list[str]] = {}
        for name, why in gaps.items():
            names_by_reason.setdefault(why, []).append("containers" if name == "*" else name)
        raise Unproven(
            "; ".join(
                f"the configuration of {', '.join(names)} was not tested: {why}"
                for why, names in names_by_reason.items()
            ),
            because=needs_root_cause(host) if {*gaps.values()} == {NEEDS_ROOT_REASON} else None,
            blocks=False,
        )
