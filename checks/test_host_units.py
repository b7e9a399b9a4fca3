"""Check that systemd starts the same services, with the same configuration, after a reboot.

Reads ``systemctl``, unit files, tmpfiles.d, boot scripts and /proc/net/tcp, and runs the services'
own configuration checkers, such as ``sshd -t`` and ``named-checkconf``.

Boot scripts include rc.local, ``@reboot`` and hourly cron jobs, the commands of custom units,
ifupdown's ``up`` lines and scripts, NetworkManager's dispatcher scripts, udev's ``RUN+=``,
WireGuard's ``PostUp``, keepalived's ``notify``, libvirt's hooks, and any script that these call by
its path. Only names and paths leave the host.
"""

import re
import shlex
from collections.abc import Mapping

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    expect,
    value_of,
)
from blackstart.facts import HostBootFacts, Inventory, LoadedSystemdUnit
from blackstart.helpers.boot import (
    COMPETING_UNITS_BY_PORT,
    CUSTOM_UNIT_DIRECTORIES,
    ESSENTIAL_UNITS,
    FIREWALL_UNITS,
    LIBVIRT_MODULAR_DAEMONS,
    MASKED_BY_ACCIDENT,
    REPLACEMENT_UNITS,
    TRUENAS_MIDDLEWARE_UNIT,
    UNITS_STARTED_BY_TRUENAS,
    VOLATILE_DIRECTORIES,
    config_error_fix,
    create_path_at_boot_fix,
    expect_no_ordering_cycle,
    find_late_unit_files,
    find_script_with_computed_argument,
    is_created_at_boot,
    is_named_timer,
    is_unit_started_by_boot_script,
    make_executable,
    paths_missing_at_boot,
    start_at_boot_fix,
    start_timer_at_boot,
    units_ordered_before,
    unmask_units,
    unreadable_crontab_cause,
)
from blackstart.helpers.docker import declared_compose_projects
from blackstart.helpers.findings import (
    DAEMON_RELOAD_COMMAND,
    NEEDS_ROOT_REASON,
    SANDBOX_REASON,
    Fix,
    edit_file_command,
    join_fixes,
    needs_root_cause,
    omit_accepted_unless_all,
    quote_units,
    with_shell_comment,
)

pytestmark = pytest.mark.check

MAX_LISTED = 6
DNS_PORT = 53
RESOLVED = "systemd-resolved.service"
LIBVIRT = ("libvirtd.service", "virtqemud.service")
OTHER = "the program that uses it now"
DESKTOP = "graphical.target"
NON_BOOT_TARGETS = {
    f"{name}.target"
    for name in (
        *("rescue", "emergency", "sleep", "suspend", "hibernate", "hybrid-sleep", "shutdown"),
        *("suspend-then-hibernate", "reboot", "halt", "poweroff", "kexec", "final", "exit"),
    )
}
"""Targets that a normal boot does not reach (systemd.special(7))."""
NOT_ON_DEMAND = (
    *("docker.service", "libvirtd.service"),
    *(f"{name}.service" for name in LIBVIRT_MODULAR_DAEMONS),
    *("NetworkManager.service", "firewalld.service"),
)
"""Services that start guests, containers or the network, so socket activation is too late."""
MAKERS = {
    "ceph-osd@": "ceph-volume@",
    **dict.fromkeys(UNITS_STARTED_BY_TRUENAS, TRUENAS_MIDDLEWARE_UNIT),
}
"""Units that another unit starts at each boot, mapped to that unit.

ceph-volume(8) enables OSD units only until the next boot.
"""

CONSOLES = ("getty@", "autovt@", "serial-getty@")
"""Console login units, which systemd-logind(8) starts when a console is opened."""
PACEMAKER = "pacemaker.service"
"""The cluster manager, which starts disabled units and orders each of them before itself."""
NETPLAN_UNITS = "/run/systemd/system/netplan-"
"""Units that netplan creates and starts at every boot (netplan-generate(8))."""
NFS_LOCK_UNITS = ("rpc-statd.service", "nfs-statd.service", "rpc-statd-notify.service")
"""NFS 3 lock services, which mount.nfs(8) starts with the first mount until the next boot."""


ONE_SHOT_QUADLETS = (".network", ".volume", ".image", ".build")
"""Quadlet types whose units create something persistent and then exit."""
QUADLETS = "/containers/systemd/"
"""The directory of Podman quadlets, whose units are generated at boot (podman-systemd.unit(5))."""
SCRIPTS = "/etc/init.d/"


def _lacks_install_section(unit: LoadedSystemdUnit) -> bool:
    """Return whether a unit is of a kind that cannot be enabled, having no [Install] section.

    That applies to Podman quadlets and to custom static units, which start only if another unit
    pulls them in. Template instances such as ``usb-mount@sdb1`` do not count, because programs like
    udev start them.
    """
    own = unit.enabled == "static" and unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
    quadlet = QUADLETS in unit.source and not unit.source.endswith(ONE_SHOT_QUADLETS)
    return quadlet or (own and "@" not in unit.name)


def _format_name_list(names: list[str]) -> str:
    more = f" and {len(names) - MAX_LISTED} more" if len(names) > MAX_LISTED else ""
    return f"{', '.join(names[:MAX_LISTED])}{more}"


def _failed_unit_fix(name: str, facts: HostBootFacts) -> str:
    """Return advice for a failed unit. Scopes and missing or masked units cannot be restarted."""
    unit = next((it for it in facts.units.value or () if it.name == name), None)
    over = unit is not None and (
        unit.load in ("not-found", "masked") or unit.enabled == "transient"
    )
    step = "reset its failed state" if over or name.endswith(".scope") else "restart it"
    has_docker = any(
        (it.name, it.active) == ("docker.service", "active") for it in facts.units.value or ()
    )
    note = f"fix the cause, then {step}"
    if name in FIREWALL_UNITS and has_docker and not over:
        note += "; that can delete Docker's rules, so restart Docker too"
    return with_shell_comment(f"journalctl -b -u {shlex.quote(name)}", note)


@pytest.mark.claim(severity="warning", breaks="boot")
def test_no_unit_has_failed(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No systemd unit is in a failed state.

    A reboot rarely repairs a failed unit.

    Notes: Not checked: ``systemd-analyze``, which shows slow units rather than broken ones, and
    ``named-checkconf -z``, which costs more than querying the names.
    """
    boot = HostBootView(host_boot_facts, host)
    failed = [*boot.failed_units]
    boot.expect(
        not failed,
        f"systemd units have failed: {_format_name_list(failed)}",
        fix=_failed_unit_fix(failed[0], boot.facts) if failed else "",
        items=failed,
    )


def _is_trigger_active_at_boot(trigger: str, units: Mapping[str, LoadedSystemdUnit]) -> bool:
    """Return whether this socket, timer or path unit is active after a reboot."""
    unit = units.get(trigger)
    return unit is None or unit.enabled not in ("disabled", "masked") or bool(unit.wanted_by)


def _is_wanted_at_boot(unit: LoadedSystemdUnit, units: Mapping[str, LoadedSystemdUnit]) -> bool:
    """Return whether a unit that starts at boot wants this one.

    Units from packages are assumed to start at boot.
    """
    return any(
        other is None or not other.file.startswith(CUSTOM_UNIT_DIRECTORIES) or bool(other.wanted_by)
        for other in map(units.get, unit.wanted_by)
    )


def _is_enabled_only_for_unreached_targets(
    unit: LoadedSystemdUnit, units: Mapping[str, LoadedSystemdUnit]
) -> bool:
    """Return whether the unit is enabled only for targets that this host's boot does not reach.

    A unit that D-Bus or a trigger can activate does not count.
    """
    reached = DESKTOP in units and units[DESKTOP].active == "active"
    asked_for = unit.bus_name or unit.triggered_by
    never = NON_BOOT_TARGETS if reached else {DESKTOP, *NON_BOOT_TARGETS}
    return bool(unit.wanted_by) and not {*unit.wanted_by} - never and not asked_for


def _is_started_by_other_program(
    unit: LoadedSystemdUnit, units: Mapping[str, LoadedSystemdUnit]
) -> bool:
    """Return whether another program starts the unit when needed, even if it is not enabled."""
    cluster = units.get(PACEMAKER)
    return (
        (unit.load != "not-found" and unit.file.startswith(NETPLAN_UNITS))
        or unit.name.startswith(CONSOLES)
        or unit.name in NFS_LOCK_UNITS
        or (cluster is not None and cluster.enabled == "enabled" and unit.name in cluster.after)
    )


def _starts_at_boot(
    unit: LoadedSystemdUnit, runtime_only: tuple[str, ...], units: Mapping[str, LoadedSystemdUnit]
) -> bool:
    """Return whether the unit starts at boot: it is enabled, wanted by a unit, or triggered."""
    creators = [creator for made, creator in MAKERS.items() if unit.name.startswith(made)]
    if _is_started_by_other_program(unit, units) or any(
        other.enabled == "enabled" and name.startswith(creator)
        for creator in creators
        for name, other in units.items()
    ):
        return True
    # A removed package leaves its exited units behind until the next boot.
    if unit.load == "not-found" and unit.sub == "running":
        return False
    if unit.enabled == "enabled-runtime" and unit.name in runtime_only:
        # netplan's generator enables networkd in /run, alongside its own units.
        netplan = any(name.startswith("netplan-") for name in runtime_only)
        return netplan and unit.name.startswith("systemd-networkd")
    may_be_off = unit.enabled in ("disabled", "linked", "linked-runtime") or unit.source.startswith(
        SCRIPTS
    )
    if not may_be_off and not _lacks_install_section(unit):
        return True
    asked_for = bool(unit.bus_name) or any(
        _is_trigger_active_at_boot(it, units) for it in unit.triggered_by
    )
    return _is_wanted_at_boot(unit, units) or (asked_for and unit.name not in NOT_ON_DEMAND)


def _enable_unit_fix(unit: LoadedSystemdUnit, facts: HostBootFacts) -> Fix:
    if unit.load == "not-found":
        return Fix.advice(
            "restore the unit file, or stop the service if it is not needed",
            f"systemctl status {quote_units(unit.name)}",
        )
    if QUADLETS in unit.source:
        return Fix.advice(f"add WantedBy=multi-user.target under [Install] in {unit.source}")
    return start_at_boot_fix(unit, facts)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_what_runs_is_enabled(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every service and timer that is running now is also started at boot.

    It must be enabled or pulled in by an enabled unit, and must not be in an ordering cycle. Docker
    and libvirt must be enabled themselves, because their sockets start them only when a client
    connects.

    Notes: For other services, an enabled socket is enough. Podman quadlets and custom units need an
    ``[Install]`` section.
    """
    facts = boot_facts(host_boot_facts, host)
    units = {unit.name: unit for unit in value_of(facts.units)}
    running = [
        unit
        for unit in units.values()
        if unit.name.endswith((".service", ".timer")) and unit.active == "active"
    ]
    late = [
        unit
        for unit in running
        if unit.sub != "exited" and _is_enabled_only_for_unreached_targets(unit, units)
    ]
    wrong = [
        unit
        for unit in running
        if not _starts_at_boot(unit, value_of(facts.runtime_enabled_units), units)
    ]
    if wrong:
        acts = value_of(facts.boot_commands)
        wrong = [
            unit
            for unit in wrong
            if not is_unit_started_by_boot_script(acts, units.values(), unit.name)
        ]
        if wrong and (
            script := find_script_with_computed_argument(
                acts, units.values(), "systemctl", "service"
            )
        ):
            text = f"cannot tell whether {script} starts {wrong[0].name} at boot"
            raise Unproven(text, because=unreadable_crontab_cause(script, host))
    shown = omit_accepted_unless_all((*wrong, *late), lambda unit: unit.name)
    wrong, late = ([unit for unit in group if unit in shown] for group in (wrong, late))
    expect(
        not (wrong or late),
        "running now, but will not start at boot: "
        f"{_format_name_list([unit.name for unit in (*wrong, *late)])}",
        evidence=(facts.units.source, facts.runtime_enabled_units.source),
        fix=join_fixes(_enable_unit_fix(unit, facts) for unit in (*wrong, *late)),
        items=(unit.name for unit in (*wrong, *late)),
    )
    expect_no_ordering_cycle(facts, ".service", ".socket", ".timer", ".path")


@pytest.mark.claim(severity="critical", breaks="boot")
def test_unit_files_are_readable_at_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The file of every enabled unit is on a file system that is mounted before systemd starts.

    systemd loads its units before it mounts anything, and ignores a link whose target is missing.

    Notes: A unit passes if a boot script starts it. Not checked: drop-ins, and links that lead
    through other links.
    """
    boot = HostBootView(host_boot_facts, host)
    late = [
        entry
        for entry in find_late_unit_files(boot.facts)
        if not is_unit_started_by_boot_script(boot.boot_commands, boot.units, entry.unit)
    ]
    if late and (
        script := find_script_with_computed_argument(
            boot.boot_commands, boot.units, "systemctl", "service"
        )
    ):
        text = f"cannot tell whether {script} starts {late[0].unit} at boot"
        raise Unproven(text, because=unreadable_crontab_cause(script, host))
    late = omit_accepted_unless_all(late, lambda entry: entry.unit)
    boot.expect(
        not late,
        "; ".join(
            f"{entry.unit} will not start at boot: its file {entry.file} is on {entry.mount}, "
            "which is mounted after systemd has loaded its units"
            for entry in late
        ),
        fix=join_fixes(
            Fix.advice(
                f"put a copy of {entry.file} in /etc/systemd/system, in place of any link, add "
                f"RequiresMountsFor={entry.mount}, and reenable the unit"
            )
            for entry in late
        ),
        items=(entry.unit for entry in late),
    )


def _gets_first_run(service: LoadedSystemdUnit, facts: HostBootFacts) -> bool:
    """Return whether a boot, or any trigger that needs no earlier run, starts a timer's service."""
    units = {unit.name: unit for unit in value_of(facts.units)}
    triggers = (
        name for name in service.triggered_by if not (name in units and units[name].interval)
    )
    return (
        _is_wanted_at_boot(service, units)
        or any(name in units and units[name].triggered_by for name in service.wanted_by)
        or bool(service.follows or service.bus_name)
        or any(_is_trigger_active_at_boot(name, units) for name in triggers)
        or is_unit_started_by_boot_script(
            value_of(facts.boot_commands), units.values(), service.name
        )
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_timers_fire_after_a_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every timer that is scheduled now has a trigger that fires after a boot.

    ``OnUnitActiveSec=`` and ``OnUnitInactiveSec=`` count from the service's last run in the same
    boot. A timer with no other trigger is active after a boot, but never fires, even with
    ``Persistent=true`` (systemd.timer(5)).

    Notes: Such a timer passes if a boot, a boot script or another unit starts its service. Not
    checked: the timers of users.
    """
    boot = HostBootView(host_boot_facts, host)
    units = {unit.name: unit for unit in boot.units}
    timers = [
        timer
        for timer in units.values()
        if timer.interval and timer.sub in ("waiting", "running") and timer.enabled != "transient"
    ]
    services = {timer.name: units.get("".join(timer.triggers)) for timer in timers}
    idle = [
        timer
        for timer in timers
        if (service := services[timer.name]) and not _gets_first_run(service, boot.facts)
    ]
    if idle and (
        script := find_script_with_computed_argument(
            boot.boot_commands, units.values(), "systemctl", "service"
        )
    ):
        text = f"cannot tell whether {script} starts the service of {idle[0].name} at boot"
        raise Unproven(text, because=unreadable_crontab_cause(script, host))
    idle = omit_accepted_unless_all(idle, lambda timer: timer.name)
    boot.expect(
        not idle,
        "; ".join(
            f"{timer.name} will never fire after a boot: it counts only from the last run of "
            f"{timer.triggers[0]}, and nothing starts the first one"
            for timer in idle
        ),
        fix=join_fixes(start_timer_at_boot(timer.name, timer.interval) for timer in idle),
        items=(timer.name for timer in idle),
    )
    if unknown := [name for name, service in services.items() if service is None]:
        raise Unproven(f"cannot tell whether a boot starts the service of {unknown[0]}")


@pytest.mark.claim(severity="warning", breaks="boot")
def test_timers_are_not_transient(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No scheduled timer was created with ``systemd-run --unit``, which a boot does not repeat.

    Notes: Not checked: timers with a generated name, and those that a boot has created.
    """
    boot = HostBootView(host_boot_facts, host)
    booted_s = max((it.since_s for it in boot.units if it.name == "multi-user.target"), default=0)
    timers = [
        unit.name
        for unit in boot.units
        if (unit.enabled, unit.sub) == ("transient", "waiting") and is_named_timer(unit.name)
        if unit.since_s > booted_s
    ]
    boot.expect(
        not timers,
        f"created with systemd-run, and gone after a boot: {_format_name_list(timers)}",
        fix="if a timer is still needed, create a timer file for it and enable that",
        items=timers,
    )


def _needs_libvirt(inventory: Inventory, host: str, facts: HostBootFacts) -> bool:
    """Return whether the host has guests, in the inventory or with autostart in libvirt."""
    return bool(inventory.guests_of(host) or value_of(facts.libvirt_autostart_guests))


def _hosts_dns_server(inventory: Inventory, host: str) -> bool:
    """Return whether the inventory declares a DNS server on this host."""
    declared = inventory.guests.get(host) or inventory.nodes.get(host)
    servers = inventory.dns.servers.values() if inventory.dns else ()
    return any(
        server.host == host or (declared is not None and server.address == declared.address)
        for server in servers
    )


def _unused_services(inventory: Inventory, host: str, facts: HostBootFacts) -> set[str]:
    """Return the optional services that do not run, and that the inventory does not need here."""
    machine = inventory.guests.get(host) or inventory.nodes.get(host)
    runs = machine.runs if machine else ()
    is_needed = {
        "docker.service": "docker" in runs or bool(declared_compose_projects(inventory, host)),
        "named.service": _hosts_dns_server(inventory, host),
        "nfs-server.service": any(
            (mount.server, mount.protocol) == (host, "nfs") for mount in inventory.mounts.values()
        ),
        **dict.fromkeys(("k3s.service", "k3s-agent.service"), inventory.k3s is not None),
    }
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    return {name for name, needed in is_needed.items() if not needed} - active


@pytest.mark.claim(severity="critical", breaks="boot", incident="hypervisor-down")
def test_no_needed_unit_is_masked(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """No essential service is masked, as can happen after an emergency boot.

    A masked service passes if another one replaces it, such as systemd-networkd for ifupdown or
    Podman for Docker. So do Docker, k3s, NFS, DNS, virtualisation and cluster services that the
    host does not use, which hardening guides often mask.

    Notes: Essential services include pve-cluster and ssh. libvirt counts only if it has guests, and
    corosync only in a cluster. Docker, k3s, NFS and DNS count only if they run or are declared.
    """
    facts = boot_facts(host_boot_facts, host)
    states = value_of(facts.unit_file_states)
    wrong = [name for name in ESSENTIAL_UNITS if states.get(name) == "masked"]
    if wrong:
        active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
        active |= {name for name in LIBVIRT if states.get(name) == "enabled"}
        # A socket is of no use without its daemon.
        active -= {name.replace(".service", ".socket") for name in wrong if name != "sshd.service"}
        wrong = [name for name in wrong if not active & {*REPLACEMENT_UNITS.get(name, ())}]
        unused = _unused_services(inventory, host, facts)
        wrong = [name for name in wrong if name not in unused]
    if {*wrong} & {*LIBVIRT} and not _needs_libvirt(inventory, host, facts):
        wrong = [name for name in wrong if name not in LIBVIRT]
    if "corosync.service" in wrong and value_of(facts.corosync_config_match) == "none":
        wrong.remove("corosync.service")
    if "docker.service" in wrong and (
        value_of(facts.podman) or value_of(facts.rootless_docker_lingers)
    ):
        wrong.remove("docker.service")
    if "networking.service" in wrong and not value_of(facts.ifupdown_interfaces):
        wrong.remove("networking.service")
    if "nfs-server.service" in wrong and not value_of(facts.nfs_exports).written:
        wrong.remove("nfs-server.service")
    expect(
        not wrong,
        f"essential services are masked and will not start at boot: {_format_name_list(wrong)}",
        evidence=facts.unit_file_states.source,
        fix=unmask_units(*wrong).as_advice(MASKED_BY_ACCIDENT),
        items=wrong,
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_no_unit_file_waits_for_a_reload(host: str, host_boot_facts: BootFactsByHost) -> None:
    """systemd has loaded the current version of every unit file.

    Otherwise a reboot would apply untested changes.
    """
    boot = HostBootView(host_boot_facts, host)
    stale = [unit.name for unit in boot.units if unit.stale]
    boot.expect(
        not stale,
        f"the unit file of {_format_name_list(stale)} changed on disk without a reload, "
        "so a reboot would apply "
        "untested changes",
        fix=Fix.advice(
            "then restart the changed services and check that they work", DAEMON_RELOAD_COMMAND
        ),
        items=stale,
    )


def _condition_fix(unit: str, file: str, setting: str, facts: HostBootFacts) -> str:
    """Return the fix for an unsatisfied setting. A package's unit file is not for editing."""
    key, _, path = setting.partition("=")
    if key == "ExecStart":
        needs = facts.missing_service_dependencies.value or ()
        if any(need.kind == "mode" and need.name == path for need in needs):
            return make_executable(path)
        if users := [need.detail for need in needs if need.kind == "access" and need.name == path]:
            return Fix.advice(
                f"let the user {users[0]} read and execute it", f"namei -l {shlex.quote(path)}"
            )
        return Fix.advice(
            "restore the program, as an executable file", f"ls -lL {shlex.quote(path)}"
        )
    note = f"{'remove' if '=!' in setting else 'restore'} the file of {setting}"
    if file.startswith(CUSTOM_UNIT_DIRECTORIES):
        return edit_file_command(file, f"{note}, or correct that line", then=DAEMON_RELOAD_COMMAND)
    return with_shell_comment(f"systemctl cat {quote_units(unit)}", note)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_conditions_of_units_hold(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The start conditions of running services still hold, and the paths that they need exist.

    systemd silently skips a service if a required file is gone or a forbidden one has appeared
    (systemd.unit(5)). Paths under /run must be created at each boot by the unit itself, an earlier
    unit or tmpfiles.d.

    Notes: Covers programs, ``ConditionPathExists=`` and similar settings, ``WorkingDirectory=``,
    ``EnvironmentFile=`` and ``LoadCredential=``. Not checked: conditions that are not about files.
    """
    facts = boot_facts(host_boot_facts, host)
    failing = value_of(facts.false_unit_conditions)
    running = {unit.name for unit in value_of(facts.units) if unit.sub == "running"}
    running |= {re.sub("@.*[.]", "@.", name) for name in running}
    units = {unit.name: unit for unit in value_of(facts.units) if unit.sub == "running"}
    wrong = [
        item
        for item in failing
        if item.unit in running
        and not (
            (path := item.text.partition("=")[2]).startswith(VOLATILE_DIRECTORIES)
            and item.unit in units
            and is_created_at_boot(path, units[item.unit], facts)
        )
    ]
    expect(
        not wrong,
        "; ".join(
            f"{item.unit} would not start: its condition {item.text} is not satisfied"
            for item in wrong
        ),
        evidence=tuple(f"ssh {host}: {item.file}" for item in wrong),
        fix=join_fixes(_condition_fix(item.unit, item.file, item.text, facts) for item in wrong),
        items=(item.unit for item in wrong),
    )
    missing = [
        (name, *it)
        for name, unit in units.items()
        for it in paths_missing_at_boot(unit, facts).items()
    ]
    expect(
        not missing,
        "; ".join(
            f"{name} would not start: nothing creates {path} at boot before {use.key}= needs it"
            for name, path, use in missing
        ),
        evidence=tuple(dict.fromkeys(f"ssh {host}: {use.file}" for _, _, use in missing)),
        fix="; ".join(
            create_path_at_boot_fix(path, use, shlex.quote(name)) for name, path, use in missing
        ),
        items=(name for name, _, _ in missing),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_services_ask_for_no_password(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No running service prompts for a password when it starts.

    Examples are OpenVPN without a password file, and a web server with an encrypted key.
    """
    facts = boot_facts(host_boot_facts, host)
    found = value_of(facts.password_prompts)
    running = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    wrong = [item for item in found if item.unit in running]
    expect(
        not wrong,
        "; ".join(
            f"at boot, {item.unit} waits for a password to be typed ({item.file})" for item in wrong
        ),
        evidence=facts.password_prompts.source,
        fix="store the password in a file that only root can read, and configure that file: "
        "auth-user-pass FILE, askpass FILE (openvpn), ssl_password_file FILE (nginx), "
        "SSLPassPhraseDialog exec:PROGRAM (apache2)",
        items=(item.unit for item in wrong),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_services_accept_their_settings(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every active service accepts its current configuration, according to its own syntax checker.

    Notes: Covers sshd, nginx, Apache, Caddy, lighttpd, HAProxy, PHP-FPM, PostgreSQL, MariaDB,
    Redis, Mosquitto, Samba, Dovecot, BIND, Unbound, dnsmasq, chrony, WireGuard, nftables and saved
    iptables rules. Each checker runs with the user, environment and options of its unit. A checker
    that writes files runs only in a read-only mount namespace. If a checker lacks privileges or
    times out, the result is unproven. A checker that sends a request to any server but DNS is
    stopped, which makes the result unproven without blocking. Not checked: units with a root
    directory, bind mounts, credentials or a dynamic user.
    """
    facts = boot_facts(host_boot_facts, host)
    refused = value_of(facts.config_errors)
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    same = {"ssh.service": {"ssh.service", "sshd.service", "ssh.socket"}}
    wrong = {unit: why for unit, why in refused.items() if same.get(unit, {unit}) & active}
    expect(
        not wrong,
        "; ".join(f"{unit} would not start: {why}" for unit, why in wrong.items()),
        evidence=facts.config_errors.source,
        fix=join_fixes(config_error_fix(unit, why, facts) for unit, why in wrong.items()),
        items=wrong,
    )
    unchecked = {
        unit: why for unit, why in value_of(facts.unchecked_configs).items() if unit in active
    }
    if unchecked:
        raise Unproven(
            "; ".join(
                f"the configuration of {unit} was not checked: {why}"
                for unit, why in unchecked.items()
            ),
            because=needs_root_cause(host)
            if {*unchecked.values()} == {NEEDS_ROOT_REASON}
            else None,
            blocks=not all(why.startswith(SANDBOX_REASON) for why in unchecked.values()),
        )


def _current_port_owner(port: int, facts: HostBootFacts) -> str:
    """Name the service or container that is using this port now, or return an empty string."""
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    docker = value_of(facts.docker)
    containers = (
        it.name
        for it in docker.containers
        if it.state == "running" and {f"{port}/tcp", f"{port}/udp"} & {*it.ports}
    )
    rivals = (name for name in COMPETING_UNITS_BY_PORT[port] if name in active and name != RESOLVED)
    others = (OTHER for it in value_of(facts.wildcard_ports) if it == port)
    return next(rivals, next(containers, next(others, "")))


def _can_resolved_share_port(port: int, other: str, facts: HostBootFacts) -> bool:
    """Return whether systemd-resolved can start although ``other`` uses this port.

    Its stub resolver has its own address, so it conflicts only with a listener on all addresses.
    """
    alone = other.endswith(".service") and port not in value_of(facts.wildcard_ports)
    return alone or value_of(facts.resolved_stub_disabled)


def _has_resolved_yielded_port(facts: HostBootFacts) -> bool:
    """Return whether systemd-resolved runs without its stub only because port 53 was in use."""
    units = {unit.name: unit for unit in value_of(facts.units) if unit.active == "active"}
    resolved = units.get(RESOLVED)
    if resolved is None or DNS_PORT not in value_of(facts.wildcard_ports):
        return False
    network = units.get("network.target")
    has_run_since_boot = network is not None and 0 < resolved.since_s <= network.since_s
    earlier_units = units_ordered_before(units.values(), RESOLVED)
    return (
        value_of(facts.unit_file_states).get(RESOLVED) == "enabled"
        and not has_run_since_boot
        and _current_port_owner(DNS_PORT, facts) not in earlier_units
        and not value_of(facts.resolved_stub_disabled)
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_no_stopped_service_takes_a_port(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No stopped service competes for a running service's port at boot.

    A stopped service that is still enabled starts at boot, and whichever service starts first gets
    the port. A common case is systemd-resolved and Pi-hole on Ubuntu.

    Notes: Covers web and DNS servers. systemd-resolved conflicts only with a program that listens
    on port 53 of all addresses. It also counts if it was started after that program, because it
    then runs without its stub listener until the next boot.
    """
    facts = boot_facts(host_boot_facts, host)
    files = value_of(facts.unit_file_states)
    # A failed service fails again at each boot, and no_unit_has_failed reports it.
    active = {unit.name for unit in value_of(facts.units) if unit.active in ("active", "failed")}
    wrong = [
        (name, port, other)
        for port, names in COMPETING_UNITS_BY_PORT.items()
        if (other := _current_port_owner(port, facts))
        for name in names
        if files.get(name) == "enabled"
        and name not in active
        and not (name == RESOLVED and _can_resolved_share_port(port, other, facts))
    ]
    expect(
        not wrong,
        "; ".join(
            f"{name} is stopped now, but starts at boot and may take port {port} from {other}"
            for name, port, other in wrong
        ),
        evidence=(facts.unit_file_states.source, facts.units.source, facts.wildcard_ports.source),
        fix=join_fixes(
            Fix.advice(f"if {name} is configured for port {port}, disable it or change its port")
            for name, port, _ in wrong
        ),
        items=(name for name, _, _ in wrong),
    )
    expect(
        not _has_resolved_yielded_port(facts),
        f"{RESOLVED} starts first at boot, and its stub listener would take port {DNS_PORT} from "
        f"{_current_port_owner(DNS_PORT, facts)}, which listens on all addresses",
        evidence=(facts.wildcard_ports.source, facts.resolved_stub_disabled.source),
        fix="the [Resolve] section of /etc/systemd/resolved.conf needs DNSStubListener=no",
        items=(RESOLVED,),
    )
