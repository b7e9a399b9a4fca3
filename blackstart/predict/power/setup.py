"""Build a site's ``PowerSetup`` from the inventory and the facts read from its hosts."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.power import (
    ShutdownHook,
    UpsSoftwareConfig,
    WatchedUps,
    machine_meant,
    sleep_seconds,
)
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.hosting import node_of
from blackstart.model.site.inventory import Inventory, PowerSupply
from blackstart.model.values.observed import Observed
from blackstart.model.values.text import join_with_and
from blackstart.model.values.versions import is_version_at_least
from blackstart.predict.power.readings import UpsReadings, parse_ups_reading
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.predict.power.topology import (
    OnBatteryTimer,
    PoweredMachine,
    PowerSetup,
    Seconds,
    UpsMonitor,
    UpsUnit,
)

Hosts = Mapping[str, HostBootFacts]
NUT_DEFAULTS_S = {
    "POLLFREQ": 5,
    "POLLFREQALERT": 5,
    "HOSTSYNC": 15,
    "FINALDELAY": 5,
    "DEADTIME": 15,
}
APCUPSD_POLL_S = 60.0
_STILL_MOUNTED = ("/", "/usr", "/run")
"""The file systems that are still mounted when systemd runs its shutdown hooks."""
_EARLY_HOOK = "ix-upsshutdown.service"
"""TrueNAS runs NUT's hook from this unit, while /etc is still mounted."""
_UPS_DEVICE = re.compile(r"/dev(/?$|/(bus|usb|hidraw|tty|serial))")


def build_power_setup(
    inventory: Inventory,
    hosts: Mapping[str, HostBootFacts],
    policies: Mapping[str, Observed[str]],
    stops: Mapping[str, Observed[float]] = {},
) -> PowerSetup:
    """Build the power setup of a site; it has no supplies if the site has no UPS.

    ``policies`` are the power restore policies from the BMCs, and ``stops`` the shutdown times from
    earlier drills. If ``feeds`` is not declared, a host is assumed to be plugged into the UPS that
    it monitors.
    """
    site = SiteUpsUnits.of(inventory, hosts)
    devices = inventory.power.network if inventory.power is not None else ()
    restore_policies = _restore_policies(inventory, policies)
    return PowerSetup(
        supplies={label: _build_supply(site, label) for label in site.supplies},
        machines={
            name: _build_machine(site, name, restore_policies[name], stops.get(name))
            for name in inventory.nodes
        },
        network={device: site.declared_feed(device) for device in devices},
    )


@dataclass(frozen=True)
class SiteUpsUnits:
    """All UPS units of a site, whether declared or only found in a host's configuration.

    ``obeyed[host][label]`` is a UPS that the host's monitor watches.
    """

    inventory: Inventory
    hosts: Hosts
    supplies: Mapping[str, PowerSupply]
    obeyed: Mapping[str, Mapping[str, WatchedUps]]

    @classmethod
    def of(cls, inventory: Inventory, hosts: Hosts) -> SiteUpsUnits:
        """Build the site by matching the monitored UPS units with the declared ones."""
        supplies = inventory.supplies
        obeyed: dict[str, dict[str, WatchedUps]] = {}
        for host, facts in hosts.items():
            software = running_ups_monitor(facts)
            for watched in software.watched if software is not None else ():
                server = resolve_machine_name(watched.server, host, inventory, hosts)
                any_name = software is not None and software.program == "apcupsd"
                label = _find_supply_label(
                    server, None if any_name else watched.name, supplies, inventory
                )
                if label is None:
                    label = f"{watched.name}-{server}" if watched.name in supplies else watched.name
                    supplies[label] = PowerSupply.model_construct(
                        host=server, name=watched.name, feeds=()
                    )
                obeyed.setdefault(host, {})[label] = watched
        return cls(inventory, hosts, supplies, obeyed)

    def server_of(self, label: str) -> str:
        """Return the host of a UPS, by its inventory name if it has one."""
        return resolve_machine_name(self.supplies[label].host, "", self.inventory, {})

    def declared_feed(self, name: str) -> str | None:
        """Return the UPS that is declared to feed a node or device, if any."""
        return next((label for label, it in self.supplies.items() if name in it.feeds), None)

    def feed(self, node: str) -> str | None:
        """Return the label of the UPS that a node is plugged into, if any.

        If the inventory's ``feeds`` does not say, assume the UPS that the node monitors or is the
        server of. For a node that could not be read, assume the first UPS.
        """
        undeclared = [label for label, it in self.supplies.items() if not it.feeds]
        own = {node, *self.inventory.guests_of(node)}
        is_read = node in self.hosts and self.hosts[node].ups_and_wake_on_lan.known
        candidates = (
            self.declared_feed(node),
            *(label for label in undeclared if label in self.obeyed.get(node, {})),
            *(label for label in undeclared if self.server_of(label) in own),
            *(() if is_read else undeclared),
        )
        return next(filter(None, candidates), None)

    def readings(self, label: str) -> UpsReadings:
        """Return the values of a UPS, preferably from its primary, and its driver options."""
        supply, primary = self.supplies[label], self.server_of(label)
        server = running_ups_monitor(self.hosts.get(primary))
        options: Mapping[str, str] = {}
        file = ""
        if server is not None and server.program == "apcupsd":
            options, file = server.settings, f"ssh {primary}: {server.monitor_file}"
        elif server is not None and supply.name in server.drivers:
            options = server.drivers[supply.name]
            file = f"ssh {primary}: {server.directory}/ups.conf"
        asking = [host for host, obeyed in self.obeyed.items() if label in obeyed]
        asking.sort(key=lambda host: (not self.obeyed[host][label].values, host != primary))
        if not asking:
            return UpsReadings(f"upsc {supply.name}@{supply.host}", options=options, file=file)
        watched, software = (
            self.obeyed[asking[0]][label],
            running_ups_monitor(self.hosts[asking[0]]),
        )
        apcupsd = software is not None and software.program == "apcupsd"
        asked = f"ssh {asking[0]}: {'apcaccess' if apcupsd else f'upsc {watched.name}'}"
        return UpsReadings(asked, watched.values, watched.commands, options, file, apcupsd)

    def cycles_on_mains(self, label: str) -> Observed[bool]:
        """Return whether a UPS turns its outlets off and on even if mains power is already back.

        The inventory's declaration decides. Without one, the answer is no for a UPS that lacks
        ``shutdown.return`` or is only told to switch its load off, and unknown for any other.
        """
        key = f"power.supplies.{label}.cycles_on_mains"
        declared = self.supplies[label].cycles_on_mains
        if declared is not None:
            return Observed(source=f"inventory: {key}", value=declared)
        readings = self.readings(label)
        source = readings.asked.replace("upsc ", "upscmd -l ")
        if readings.commands is not None and "shutdown.return" not in readings.commands:
            return Observed(source=f"{source}: no shutdown.return", value=False)
        if readings.first_order.startswith("load.off"):
            return Observed(
                source=f"{readings.file}: sdcommands = {readings.first_order}", value=False
            )
        return Observed(
            source=source, error="this can only be found out by a test with the real UPS"
        )


def running_ups_monitor(facts: HostBootFacts | None) -> UpsSoftwareConfig | None:
    """Return the UPS monitor that runs on a host; ``None`` if there is none or it is unreadable."""
    power = facts.ups_and_wake_on_lan.value if facts is not None else None
    return power.monitor if power is not None else None


def resolve_machine_name(written: str, on: str, inventory: Inventory, hosts: Hosts) -> str:
    """Resolve a name or address, as used on the host ``on``, to a node or guest of the inventory.

    Return ``written`` unchanged if it matches none.
    """
    own = hosts.get(on)
    listed = (own.hosts_file.value if own is not None else None) or ()
    names = {written.lower(), *(line.address for line in listed if written in line.names)}
    declared = {name: {str(it.address)} for name, it in inventory.nodes.items()}
    declared |= {name: {str(it.address), *it.names} for name, it in inventory.guests.items()}
    known = [
        (name, {f"{name}.{inventory.domain}", f"{name}.local", *others})
        for name, others in declared.items()
    ]
    known += [
        (name, {address for card in facts.nics.value or () for address in card.addresses})
        for name, facts in hosts.items()
    ]
    meant = machine_meant(names, on, known)
    return written if meant is None else meant


def _find_supply_label(
    server: str, name: str | None, supplies: Mapping[str, PowerSupply], inventory: Inventory
) -> str | None:
    named = {label: it for label, it in supplies.items() if name in (None, it.name)}
    for label, supply in named.items():
        if resolve_machine_name(supply.host, "", inventory, {}) == server:
            return label
    # The server name cannot be resolved, so match by the name of the UPS alone.
    declared = [label for label in named if label in inventory.supplies]
    is_machine = server in inventory.nodes or server in inventory.guests
    return declared[0] if len(declared) == 1 and not is_machine else None


def _why_host_unread(site: SiteUpsUnits, name: str) -> FindingRootCause | None:
    """Return why a host's UPS configuration could not be read, or ``None`` if it was read."""
    facts = site.hosts.get(name)
    problem = f"the UPS configuration of {name} could not be read"
    if facts is None:
        if site.inventory.ssh_of(name) is not None:
            return FindingRootCause(name, problem, blackstart_command("doctor"))
        fix = f"give {name} an `ssh:` login in the inventory"
        return FindingRootCause(name, f"{problem}, because it has no ssh login", fix)
    if facts.ups_and_wake_on_lan.known:
        return None
    problem += f" ({facts.ups_and_wake_on_lan.source}: {facts.ups_and_wake_on_lan.error})"
    return facts.ups_and_wake_on_lan.because or FindingRootCause(
        name, problem, blackstart_command("doctor")
    )


def _why_ups_unread(site: SiteUpsUnits, label: str) -> FindingRootCause | None:
    """Return why no host reported any value of a UPS, or ``None`` if one did."""
    readings, server = site.readings(label), site.server_of(label)
    if readings.values:
        return None
    is_declared = server in site.inventory.nodes or server in site.inventory.guests
    if is_declared and (cause := _why_host_unread(site, server)):
        return cause
    if readings.apcupsd:
        query = "apcaccess"
    else:
        query = shlex.join(["upsc", f"{site.supplies[label].name}@localhost"])
    problem = f"no host reported the runtime or any other value of UPS {label}"
    fix = f"check that a UPS monitor runs on {server}, and that `{query}` prints values there"
    return FindingRootCause(f"ups/{label}", problem, fix)


def _with_cause[T](fact: Observed[T], cause: FindingRootCause | None) -> Observed[T]:
    """Return the fact with ``cause`` attached as the reason to report, if its value is unknown."""
    return fact if fact.known or cause is None else fact.model_copy(update={"because": cause})


def _build_supply(site: SiteUpsUnits, label: str) -> UpsUnit:
    declared, readings = site.supplies[label], site.readings(label)
    runtime, low = readings.battery_runtime_s(), readings.low()
    if (lasts_s := declared.low_battery_lasts) is not None:
        key = f"power.supplies.{label}.low_battery_lasts"
        low = Observed(source=f"inventory: {key}", value=lasts_s)
        if runtime.value is not None and runtime.value < lasts_s:
            error = f"{runtime.value:g} s is less than {key}"
            runtime = Observed(source=runtime.source, error=error)
    if not declared.feeds:
        fed = ", ".join(node for node in site.inventory.nodes if site.feed(node) == label)
        assumed = f"assumed to feed {fed or 'no node'}, as `feeds` is not declared"
        runtime = runtime.model_copy(update={"source": f"{runtime.source} ({assumed})"})
    cause = _why_ups_unread(site, label)
    return UpsUnit(
        host=site.server_of(label),
        name=declared.name,
        runtime_s=_with_cause(runtime, cause),
        low_s=_with_cause(low, cause),
        poll_s=readings.poll_interval_s(),
        off_delay_s=_with_cause(readings.real_delay("offdelay"), cause),
        on_delay_s=_with_cause(readings.real_delay("ondelay"), cause),
        cycles_on_mains=_with_cause(site.cycles_on_mains(label), cause),
        forced="FSD" in readings.values.get("ups.status", "").split(),
        waits_for_charge=readings.restart_charge.known,
    )


def _build_machine(
    site: SiteUpsUnits, name: str, policy: Observed[str], drilled: Seconds | None
) -> PoweredMachine:
    facts, node = site.hosts.get(name), site.inventory.nodes[name]
    obeyed, monitor, unread = site.obeyed.get(name, {}), None, ""
    cause, stop = _why_host_unread(site, name), node_shutdown_time(site, name, drilled)
    if not stop.known and stop is not drilled:
        journal_unread = facts is None or not facts.shutdown_durations_s.known
        because = cause if journal_unread else None
        stop = Observed(source=stop.source, error="no shutdown has been measured", because=because)
    if facts is None or cause is not None:
        unread = cause.problem if cause else ""
    elif len(obeyed) > 1:
        unread = f"{name} monitors more than one UPS ({', '.join(obeyed)}), which is unsupported"
    elif obeyed:
        monitor = _build_monitor(name, facts, *next(iter(obeyed.items())))
    else:
        unread = describe_unsupported_ups_monitor(name, facts)
    return PoweredMachine(
        supply=site.feed(name),
        monitor=monitor,
        unread=unread,
        because=cause,
        stop_s=stop,
        boot_s=Observed(source=f"inventory: nodes.{name}.boot_budget", value=node.boot_budget),
        restore_policy=policy,
        mounts_from=_file_servers_of(site, name),
    )


def _restore_policies(
    inventory: Inventory, from_bmcs: Mapping[str, Observed[str]]
) -> dict[str, Observed[str]]:
    """Return what each node does when power returns (its power restore policy).

    If this is unknown for several nodes without a BMC, they are reported under one cause.
    """
    policies = {
        name: _restore_policy(inventory, name, from_bmcs.get(name)) for name in inventory.nodes
    }
    names = [name for name, it in policies.items() if not it.known and name not in from_bmcs]
    if len(names) < 2:
        return policies
    cause = FindingRootCause(
        "power restore policy",
        f"the power restore policy of {join_with_and(names)} is not known, because no "
        "BMC reports it",
        "declare `power_returns` or a BMC for each of these nodes",
    )
    return policies | {name: _with_cause(policies[name], cause) for name in names}


def _restore_policy(inventory: Inventory, name: str, policy: Observed[str] | None) -> Observed[str]:
    if policy is not None and policy.known:
        return policy
    key = f"nodes.{name}.power_returns"
    attested = inventory.nodes[name].power_returns
    if attested is not None and attested.until >= datetime.now(UTC).date():
        return Observed(source=f"inventory: {key}", value="AlwaysOn")
    return policy or Observed(source=f"inventory: {key}", error="no BMC reports it")


def node_shutdown_time(site: SiteUpsUnits, name: str, drilled: Seconds | None = None) -> Seconds:
    """Return the longest measured shutdown time of a node, or else its ``stop_budget``."""
    facts, key = site.hosts.get(name), f"nodes.{name}.stop_budget"
    if drilled is not None and not drilled.known:  # its shutdown hung
        return drilled
    measured = [(drilled.value, drilled.source)] if drilled and drilled.value else []
    if facts is not None and (past := facts.shutdown_durations_s.value):
        which = f"the longest of {len(past)} shutdowns" if len(past) > 1 else "its last shutdown"
        measured.append((max(past), f"{facts.shutdown_durations_s.source}: {which}"))
    if measured:
        seconds, source = max(measured)
    elif (budget_s := site.inventory.nodes[name].stop_budget) is not None:
        seconds, source = budget_s, f"inventory: {key}"
    else:
        error = f"no shutdown of {name} has been measured; declare {key}"
        return Observed(source="journals, drills", error=error)
    software = running_ups_monitor(facts)
    if software and software.program == "nut" and (delay_s := software.shutdown_delay_s):
        seconds, source = seconds + delay_s, f"{source}, plus a {delay_s:g} s delay in SHUTDOWNCMD"
    return Observed(source=source, value=seconds)


def _file_servers_of(site: SiteUpsUnits, name: str) -> tuple[str, ...]:
    servers = {it.server for it in site.inventory.mounts.values() if it.host == name}
    facts = site.hosts.get(name)
    for mount in (facts.mounted.value if facts is not None else None) or ():
        if written := fstab.server_in(mount.source, mount.fstype):
            servers.add(resolve_machine_name(written, name, site.inventory, site.hosts))
    nodes = {node_of(site.inventory, server) for server in servers if server}
    return tuple(node for node in site.inventory.nodes if node in nodes and node != name)


def _build_monitor(host: str, facts: HostBootFacts, label: str, watched: WatchedUps) -> UpsMonitor:
    software = running_ups_monitor(facts)
    assert software is not None
    file = f"ssh {host}: {software.monitor_file}"
    exits = software.settings.get("SHUTDOWNEXIT", "yes").lower()
    return UpsMonitor(
        supply=label,
        primary=watched.primary,
        program=software.program,
        version=software.version,
        **_monitor_timers(software, file, primary=watched.primary),
        stays_logged_in=is_version_at_least(software.version, "2.8.1")
        and (exits in ("no", "off", "false") or exits.startswith("-")),
        stops=_command_powers_off(software, file),
        runs_hook=_runs_shutdown_hook(host, facts, software, watched),
        reboots_after_s=shutdown_hook_power_cut_wait_s(software),
        hook_timeout_s=software.hook_timeout_s,
        ignores_poweroff_wait=software.ignores_poweroff_wait,
        ignores_ups=software.min_supplies == 0,
        timers=tuple(
            OnBatteryTimer(
                after_s=Observed(
                    source=f"ssh {host}: {timer.file}: {timer.name}",
                    value=timer.after_s,
                    error=None
                    if timer.after_s is not None
                    else "the upssched timer's duration is unknown",
                ),
                action=timer.action,
                cancelled=timer.cancelled,
            )
            for timer in software.timers
            if timer.action != "nothing"
        ),
    )


def _monitor_timers(software: UpsSoftwareConfig, file: str, *, primary: bool) -> dict[str, Any]:
    def setting_or_default(key: str, default_s: float, whose: str = "NUT's") -> Seconds:
        text = software.settings.get(key)
        if text is None:
            return Observed(source=f"{whose} default of {key}", value=float(default_s))
        if (seconds := parse_ups_reading(text)) is None:
            return Observed(source=f"{file}: {key}", error=f"{text!r} is not a number of seconds")
        return Observed(source=f"{file}: {key}", value=seconds)

    fields = ("poll_s", "alert_poll_s", "host_sync_s", "final_delay_s", "dead_time_s")
    if software.program == "nut":
        times = (setting_or_default(*default) for default in NUT_DEFAULTS_S.items())
        return dict(zip(fields, times, strict=True))
    at_once: Seconds = Observed(source="apcupsd does not wait", value=0.0)
    poll = at_once if primary else setting_or_default("POLLTIME", APCUPSD_POLL_S, "apcupsd's")
    no_limit: Seconds = Observed(source=file, error="apcupsd has no timeout for a lost server")
    pause: Seconds = Observed(source=f"{file}: doshutdown", value=software.shutdown_delay_s)
    return dict(zip(fields, (poll, poll, at_once, pause, no_limit), strict=True))


def _command_powers_off(software: UpsSoftwareConfig, file: str) -> Observed[bool]:
    command = software.shutdown_command
    source = f"{file}: " + (f'SHUTDOWNCMD "{command}"' if software.program == "nut" else command)
    if software.shutdown_action in ("stop", "nothing"):
        return Observed(source=source, value=software.shutdown_action == "stop")
    return Observed(
        source=source, error="blackstart cannot tell whether this command powers the machine off"
    )


def _runs_shutdown_hook(
    host: str, facts: HostBootFacts, software: UpsSoftwareConfig, watched: WatchedUps
) -> Observed[bool]:
    source = f"ssh {host}: {software.monitor_file}"
    if why := shutdown_hook_obstacle(facts, software):
        return Observed(source=f"{source}: {why}", value=False)
    if software.hooks is None:
        return Observed(source=source, error="shutdown hooks can only be read under systemd")
    if software.drivers.get(watched.name, {}).get("sdorder") == "-1":
        return Observed(source=f"ssh {host}: ups.conf has sdorder = -1", value=False)
    if software.drivers and not any(hook.cuts for hook in software.hooks):
        return Observed(source=f"{source}: no shutdown hook switches the UPS off", value=False)
    return Observed(source=f"{source}: {software.flag}, {software.hooks[0].path}", value=True)


def shutdown_hook_obstacle(facts: HostBootFacts, software: UpsSoftwareConfig) -> str:
    """Return why no hook would run after a shutdown for a power failure, or an empty string."""
    if facts.container_type.value:
        return f"the UPS monitor runs in a container ({facts.container_type.value})"
    if not software.flag:
        return "POWERDOWNFLAG is not set"
    if software.hooks == ():
        return "there is no shutdown hook"
    if mount := unmounted_before_hooks(facts, software):
        return f"{mount} is unmounted before the hook reads it"
    return ""


def unmounted_before_hooks(facts: HostBootFacts, software: UpsSoftwareConfig) -> str:
    """Return a mount that NUT's shutdown hook needs but that is unmounted by then, or "".

    The hook needs the power-down flag file and the monitor's configuration.
    """
    if any(it.name == _EARLY_HOOK and it.active == "active" for it in facts.units.value or ()):
        return ""
    targets = [it.target for it in facts.mounted.value or ()]
    for path in (software.flag.replace("/var/run/", "/run/"), software.monitor_file):
        holder = max((it for it in targets if path.startswith(f"{it}/")), key=len, default="/")
        if holder not in _STILL_MOUNTED and not holder.startswith("/run/"):
            return holder
    return ""


def shutdown_hook_power_cut_wait_s(software: UpsSoftwareConfig) -> float | None:
    """Return how many seconds a shutdown hook waits for the power cut before it reboots.

    That is ``POWEROFF_WAIT``, or a time that is fixed in the hook; ``None`` if no hook reboots. It
    is 0 if sleep(1) rejects the value, because the hook then reboots at once.
    """
    waits = (_hook_wait_s(software, hook) for hook in software.hooks or ())
    return min((it for it in waits if it is not None), default=None)


def _hook_wait_s(software: UpsSoftwareConfig, hook: ShutdownHook) -> float | None:
    if not hook.waits:
        return hook.reboots_after_s
    text = software.verbatim_wait if hook.verbatim else software.settings.get("POWEROFF_WAIT", "")
    if not text or {"$", "`"} & {*text}:  # a value that the shell computes is not known
        return None
    times = [sleep_seconds("1d" if it in ("inf", "infinity") else it) for it in text.split()]
    return 0.0 if None in times else float(sum(filter(None, times)))


def describe_unsupported_ups_monitor(host: str, facts: HostBootFacts) -> str:
    """Describe a UPS monitor on the host that blackstart cannot analyse; empty if there is none."""
    if facts.ups_and_wake_on_lan.value is not None and (
        appliance := facts.ups_and_wake_on_lan.value.appliance
    ):
        return f"{appliance.system} shuts {host} down with its own scripts, which are not analysed"
    if containers := nut_containers(facts):
        return f"NUT runs in the container {containers[0]} on {host}, which is not inspected"
    return ""


def nut_containers(facts: HostBootFacts) -> tuple[str, ...]:
    """Return the Docker containers that probably run UPS software.

    They are named after that software and have a USB or serial device, or all of /dev, as Home
    Assistant's add-ons do.
    """
    docker = facts.docker.value
    return tuple(
        it.name
        for it in (docker.containers if docker is not None else ())
        if it.state == "running"
        and {"nut", "upsd", "apcupsd"} & {*re.split(r"[\W_]+", f"{it.name} {it.service}".lower())}
        and any(map(_UPS_DEVICE.match, (*it.devices, *it.paths)))
    )
