"""Check that a host on a UPS shuts down cleanly, starts when the power returns, and stays up.

Reads the NUT and apcupsd files, the shutdown hooks, ``upsc``, ``upscmd -l``, ``apcaccess`` and
``ethtool``. No command is sent to a UPS.
"""

import pytest

from blackstart.checking import (
    BootFactsByHost,
    FindingRootCause,
    Unproven,
    boot_facts,
    expect,
    value_of,
)
from blackstart.facts import (
    ApplianceUpsConfig,
    HostBootFacts,
    HostPowerConfig,
    Inventory,
    UpsSoftwareConfig,
)
from blackstart.helpers.findings import blackstart_command, needs_root_cause
from blackstart.helpers.power import (
    CYBERPOWER_DELAY_STEP_S,
    MIN_ADVISED_POWER_CUT_WAIT_S,
    NUT_DEFAULTS_S,
    SHUTDOWN_HOOK_TIMEOUT_MARGIN_S,
    SiteUpsUnits,
    UpsReadings,
    describe_unsupported_ups_monitor,
    node_shutdown_time,
    nut_containers,
    parse_ups_reading,
    resolve_machine_name,
    shutdown_hook_obstacle,
    shutdown_hook_power_cut_wait_s,
)

pytestmark = pytest.mark.check

MONITORS = ("nut-monitor.service", "nut-client.service", "upsmon.service")
RESTART = "restart nut-monitor.service"
RESERVE_PERCENT = 50
STAY_OFF = "machines stay off if mains power returns before the battery is empty"
RETURN_WITHOUT_MAINS = ("OR500", "VALUE600", "CP1500EPFCLCD", "CP1500EPFLCD")
"""CyberPower models that are reported to switch on after ``ondelay``, even without mains power."""


def _is_any_unit_active(facts: HostBootFacts, *units: str) -> bool:
    """Return whether a unit whose name starts with one of these prefixes is active."""
    return any(it.name.startswith(units) and it.active == "active" for it in value_of(facts.units))


def _ups_software_facts(host: str, host_boot_facts: BootFactsByHost) -> HostPowerConfig:
    """Return the facts about a host's UPS software.

    Skips the check if reading them needs root, provided that no UPS software is running.
    """
    facts = boot_facts(host_boot_facts, host)
    if facts.ups_and_wake_on_lan.because == needs_root_cause(host) and not _is_any_unit_active(
        facts, "nut-", "upsmon", "apcupsd"
    ):
        pytest.skip(f"no UPS software is running ({facts.units.source})")
    return value_of(facts.ups_and_wake_on_lan)


def _running_ups_monitor(host: str, host_boot_facts: BootFactsByHost) -> UpsSoftwareConfig:
    """Return the UPS monitor that is running on a host. Skips the check if there is none."""
    monitor = _ups_software_facts(host, host_boot_facts).monitor
    if monitor is None:
        pytest.skip(
            f"no UPS monitor is running ({host_boot_facts[host].ups_and_wake_on_lan.source})"
        )
    return monitor


def _connected_ups_readings(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> dict[str, UpsReadings]:
    """Return the readings of each UPS whose driver runs on this host. Skips the check if none."""
    monitor, site = (
        _running_ups_monitor(host, host_boot_facts),
        SiteUpsUnits.of(inventory, host_boot_facts),
    )
    own = {
        watched.name: site.readings(label)
        for label, watched in site.obeyed[host].items()
        if watched.name in monitor.drivers
    }
    if not own:
        pytest.skip(
            f"no UPS is connected to this host ({host_boot_facts[host].ups_and_wake_on_lan.source})"
        )
    if silent := [name for name, readings in own.items() if not readings.values]:
        raise Unproven(f"{own[silent[0]].asked}: no answer")
    return own


def _wake_on_lan_targets(waker: str, site: SiteUpsUnits) -> dict[str, str]:
    """Map each Wake-on-LAN target of a host to its inventory name, or to "" if it has none."""
    macs = {card.mac: name for name, it in site.hosts.items() for card in it.nics.value or ()}
    for name, facts in site.hosts.items():
        macs |= {
            card.mac: name for card in (facts.ups_and_wake_on_lan.value or HostPowerConfig()).nics
        }
    machines = {*site.inventory.nodes, *site.inventory.guests}
    named = {
        target: macs.get(target) or resolve_machine_name(target, waker, site.inventory, site.hosts)
        for it in (site.hosts[waker].ups_and_wake_on_lan.value or HostPowerConfig()).wake_scripts
        for target in it.targets
    }
    return {target: name if name in machines else "" for target, name in named.items()}


def _is_woken_by_another_host(host: str, site: SiteUpsUnits) -> bool:
    """Return whether another host sends this one a Wake-on-LAN packet after a power failure."""
    return any(host in _wake_on_lan_targets(it, site).values() for it in site.hosts if it != host)


def _reboots_after_ups_shutdown(facts: HostBootFacts, monitor: UpsSoftwareConfig) -> bool:
    """Return whether the shutdown hook reboots the host after the UPS monitor has shut it down."""
    wait_s = shutdown_hook_power_cut_wait_s(monitor) or 0
    return 0 < wait_s < monitor.hook_timeout_s and not shutdown_hook_obstacle(facts, monitor)


def _expect_usable_minsupplies(host: str, software: UpsSoftwareConfig) -> None:
    """Fail the check if MINSUPPLIES keeps upsmon from starting or from shutting the host down."""
    needed, file = software.min_supplies, software.monitor_file
    expect(
        0 < needed <= (software.supplies or 0),
        f"upsmon refuses to start: MINSUPPLIES is {needed}, but the power values of its MONITOR "
        f"lines add up to {software.supplies}"
        if needed
        else "upsmon reads MINSUPPLIES as 0, so it never shuts the host down for a low battery",
        evidence=f"ssh {host}: {file}",
        fix=f"replace the MINSUPPLIES line with MINSUPPLIES 1 in {file}; then {RESTART}",
    )


def _expect_appliance_cuts_outlets(
    host: str, appliance: ApplianceUpsConfig, site: SiteUpsUnits
) -> None:
    """Fail the check if an appliance does not tell the UPS to cut its outlets at shutdown.

    Synology DSM wakes from standby when mains power returns, so only its clients need the cut.
    """
    if appliance.cuts:
        return
    evidence = f"ssh {host}: {appliance.file}"
    expect(
        appliance.system == "DSM",
        f"{appliance.system} powers off without telling the UPS to cut its outlets, so {STAY_OFF}",
        evidence=evidence,
        fix=(
            "connect the UPS to a Linux machine that runs NUT, and make this host a NUT "
            "client of that machine"
        ),
    )
    served = [label for label in site.supplies if site.server_of(label) == host]
    clients = {name for label in served for name in site.supplies[label].secondaries}
    clients |= {name for name, obeyed in site.obeyed.items() if obeyed.keys() & served}
    when = f"after {appliance.timer_s:g} s on battery" if appliance.timer_s else "at low battery"
    expect(
        not clients,
        f"Synology DSM shuts {', '.join(sorted(clients))} down {when}, but does not "
        "tell the UPS to cut "
        f"its outlets, so {STAY_OFF}",
        evidence=evidence,
        fix='in Control Panel > Hardware & Power > UPS, tick "Shut down UPS when the system '
        'enters Standby Mode"; under General, enable the restart after a power failure',
    )
    for name in (it for it in site.inventory.nodes if site.inventory.ssh_of(it) is not None):
        # a host that was not inspected may be a client
        value_of(boot_facts(site.hosts, name).ups_and_wake_on_lan)


@pytest.mark.claim(severity="warning", breaks="boot")
def test_ups_orders_no_shutdown(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No UPS server that this host monitors is stuck in forced shutdown (``FSD``).

    NUT clears that flag only when the server restarts. Until then, every client that boots shuts
    down again.

    Notes: Also fails for a primary that has other clients and stays up after it forces a shutdown.
    A drill guard checks whether the UPS is on mains power.
    """
    facts = boot_facts(host_boot_facts, host)
    runs = any(it.name in MONITORS and it.active == "active" for it in value_of(facts.units))
    if not runs and value_of(facts.unit_file_states).get(MONITORS[0]) != "enabled":
        pytest.skip(f"no NUT monitor is running or enabled ({facts.units.source})")
    monitored = value_of(facts.ups)
    forced = [it for it in monitored if "FSD" in it.status]
    expect(
        not forced,
        "; ".join(
            f"UPS {it.name} reports a forced shutdown ({' '.join(it.status)}), so this host would "
            "shut down again after booting"
            for it in forced
        ),
        evidence=facts.ups.source,
        fix="once the power is back, restart NUT (nut-server.service) on the UPS server",
    )
    kept = [it.name for it in monitored if it.keeps_order]
    expect(
        not kept,
        f"this host stays up after it shuts down the clients of UPS {', '.join(kept)}, "
        "so the forced "
        "shutdown is never cleared and the clients shut down again after booting",
        evidence=facts.ups.source,
        fix='set SHUTDOWNCMD "/sbin/shutdown -h +0" and POWERDOWNFLAG /etc/killpower in '
        "upsmon.conf",
        harms=("cold-start",),
    )
    if silent := [it.name for it in monitored if not it.status]:
        raise Unproven(f"{facts.ups.source}: no status is reported for UPS {', '.join(silent)}")


@pytest.mark.claim(severity="critical", breaks="boot")
def test_reboot_leaves_the_ups_outlets_on(host: str, host_boot_facts: BootFactsByHost) -> None:
    """A normal reboot or poweroff of the host connected to the UPS does not cut the UPS outlets.

    A cut would take the power from every machine on that UPS.

    Notes: The shutdown hook cuts the outlets if it finds a leftover power-down flag. On Debian it
    also does so at every shutdown if nut.conf has ``MODE=none`` and ups.conf defines a UPS.
    """
    facts = boot_facts(host_boot_facts, host)
    if facts.ups_and_wake_on_lan.because == needs_root_cause(host) and (
        _is_any_unit_active(facts, *MONITORS, "apcupsd")
        or not any(it.name.startswith("nut-driver@") for it in value_of(facts.units))
    ):
        # A monitor deletes the flag when it starts, and does not start with MODE=none.
        pytest.skip(f"the UPS monitor is running, or there is no UPS driver ({facts.units.source})")
    cabled = [it for it in value_of(facts.ups_and_wake_on_lan).software if it.drivers]
    if not cabled:
        pytest.skip(f"no UPS is connected to this host ({facts.ups_and_wake_on_lan.source})")
    for software in cabled:
        folder = software.directory
        expect(
            not software.cut_at_poweroff,
            "the next reboot of this host would cut the outlets of the UPS: "
            f"{software.cut_at_poweroff}",
            evidence=(
                facts.ups_and_wake_on_lan.source,
                *(f"ssh {host}: {it.path}" for it in software.hooks or ()),
            ),
            fix=f"set MODE=standalone (netserver if there are clients) in {folder}/nut.conf, or, "
            f"if the UPS is not used here, comment out its section in {folder}/ups.conf"
            if software.cuts_without_a_flag
            else f"delete the file {software.flag}",
            harms=("cold-start", f"reboot:{host}"),
        )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_ups_monitor_stops_its_host(host: str, host_boot_facts: BootFactsByHost) -> None:
    """A configured UPS monitor is running, and its shutdown command powers the host off.

    Notes: Follows SHUTDOWNCMD into a shell script. Also fails for ``MINSUPPLIES 0``, and for a
    MINSUPPLIES above the sum of the power values. A host on which NUT is installed but not
    configured is exempt.
    """
    power, source = (
        _ups_software_facts(host, host_boot_facts),
        host_boot_facts[host].ups_and_wake_on_lan.source,
    )
    if power.appliance is not None:
        raise Unproven(f"{source}: {describe_unsupported_ups_monitor(host, host_boot_facts[host])}")
    for software in (it for it in power.software if it.watched and it.supplies is not None):
        if software.running or software.settings.get("MODE", "none") != "none":
            _expect_usable_minsupplies(host, software)
    for software in power.software if power.monitor is None else ():
        mode = software.settings.get("MODE")
        serves = bool(software.drivers) and mode in ("standalone", "netserver")
        expect(
            not (serves or (software.watched and mode == "netclient")),
            "NUT is configured, but no monitor is running to shut this host down before the "
            "battery is empty",
            evidence=source,
            fix=RESTART
            if software.watched
            else f"add a MONITOR line for the UPS to {software.monitor_file}; then {RESTART}",
        )
    monitor = _running_ups_monitor(host, host_boot_facts)
    evidence, command = f"ssh {host}: {monitor.monitor_file}", monitor.shutdown_command
    expect(
        monitor.shutdown_action != "nothing",
        f'the UPS monitor\'s shutdown command "{command}" does not stop this host, so it runs '
        "until the battery is empty",
        evidence=evidence,
        fix=f'set SHUTDOWNCMD "/sbin/shutdown -h +0" in {monitor.monitor_file}; then {RESTART}'
        if monitor.program == "nut"
        else f"remove `exit 99` from {command}",
    )
    if monitor.shutdown_action != "stop":
        raise Unproven(f'{evidence}: cannot tell whether "{command}" powers the host off')


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_ups_is_told_to_cut_its_outlets(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The host connected to the UPS tells it to cut its outlets at the end of a low-battery
    shutdown.

    Machines that were shut down start again only after their power has been off.

    Notes: Needs a primary monitor outside a container, POWERDOWNFLAG, and a shutdown hook that can
    still read the flag and the configuration. On Synology DSM 7 and OPNsense, only the setting for
    the cut is read. Not checked: whether the driver can reach the device that late in the shutdown.
    """
    facts, power = boot_facts(host_boot_facts, host), _ups_software_facts(host, host_boot_facts)
    if power.appliance is not None and power.appliance.cabled:
        _expect_appliance_cuts_outlets(
            host, power.appliance, SiteUpsUnits.of(inventory, host_boot_facts)
        )
        return
    monitor = power.monitor
    on_the_host = "run NUT outside a container, on the machine that is connected to the UPS"
    if monitor is None or not monitor.drivers:
        value_of(facts.docker)
        inside = nut_containers(facts)
        expect(
            not inside or any(host in it.secondaries for it in inventory.supplies.values()),
            f"the UPS driver runs in the container {', '.join(inside)}, which stops before it can "
            f"tell the UPS to cut its outlets, so {STAY_OFF}",
            evidence=facts.docker.source,
            fix=f"{on_the_host}; if this host is only a client, add {host} to `secondaries` of "
            "its UPS",
        )
        pytest.skip(
            "no monitor (upsmon, apcupsd) is running for a directly connected UPS "
            f"({facts.ups_and_wake_on_lan.source})"
        )
    file, contained = monitor.monitor_file, value_of(facts.container_type)
    value_of(facts.mounted)
    value_of(facts.units)
    why = shutdown_hook_obstacle(facts, monitor)
    own = [it for it in monitor.watched if it.name in monitor.drivers]
    package = "nut-server" if monitor.program == "nut" else "apcupsd"
    if contained:
        fix = on_the_host
    elif not monitor.flag:
        fix = f"set POWERDOWNFLAG /etc/killpower in {file}; then {RESTART}"
    elif monitor.program != "nut" and monitor.hooks and not any(it.cuts for it in monitor.hooks):
        why = "the killpower script exits before it sends the power-off command"
        fix = f"remove `exit 99` from {monitor.directory}/killpower"
    elif monitor.hooks is not None and not any(hook.cuts for hook in monitor.hooks):
        why = "no shutdown hook sends the power-off command"
        fix = f"reinstall the package {package}, which contains the hook"
    elif why:
        fix = f"keep {monitor.flag} and {monitor.directory} on the root file system; on an "
        fix += "appliance, install the vendor's update"
    elif left_out := [it.name for it in own if monitor.drivers[it.name].get("sdorder") == "-1"]:
        why = f"{left_out[0]} has sdorder = -1"
        fix = f"remove the sdorder line from {monitor.directory}/ups.conf"
    else:
        why = (
            ""
            if all(it.primary for it in own)
            else "this host's monitor is a secondary (a NUT client)"
        )
        fix = (
            f"set primary in the MONITOR line of {file}, and `upsmon primary` for that line's user "
        )
        fix += f"in upsd.users; then restart nut-server.service; {RESTART}"
    expect(
        not why,
        f"the UPS is not told to cut its outlets after a shutdown, because {why}: {STAY_OFF}",
        evidence=(f"ssh {host}: {file}", facts.ups_and_wake_on_lan.source),
        fix=fix,
    )
    if monitor.hooks is None:
        raise Unproven(
            f"{facts.ups_and_wake_on_lan.source}: shutdown scripts cannot be inspected "
            "on a host without systemd"
        )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_host_returns_when_the_mains_return_early(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The host starts again if mains power returns while it is shutting down.

    The UPS must still cycle its outlets, or the host must reboot itself (``POWEROFF_WAIT``), or
    another host must wake it.

    Notes: A UPS does not cycle if it lacks ``shutdown.return``, or if ``sdcommands`` begins with
    ``load.off``. Any other UPS is unproven until ``cycles_on_mains`` is declared. Also fails for a
    ``POWEROFF_WAIT`` that systemd cuts short (after 90 s, or 45 s on Fedora), or that sleep rejects
    because the hook of NUT 2.8.0 passes quotes and comments on to it.
    """
    facts, monitor = boot_facts(host_boot_facts, host), _running_ups_monitor(host, host_boot_facts)
    site, file = SiteUpsUnits.of(inventory, host_boot_facts), f"{monitor.directory}/nut.conf"
    label, watched = next(iter(site.obeyed[host].items()))
    cycles, wait_s = site.cycles_on_mains(label), shutdown_hook_power_cut_wait_s(monitor)
    if (
        cycles.value
        or _reboots_after_ups_shutdown(facts, monitor)
        or _is_woken_by_another_host(host, site)
    ):
        return
    off_s = site.readings(label).real_delay("offdelay").value or 0
    # The wait must outlast the site's slowest shutdown, which only the forecast knows.
    timeout_s = monitor.hook_timeout_s
    advised_s = min(MIN_ADVISED_POWER_CUT_WAIT_S, timeout_s - SHUTDOWN_HOOK_TIMEOUT_MARGIN_S)
    seconds = f"{advised_s:g}"
    if inventory.supplies:
        seconds = f"the value that `{blackstart_command('power')}` recommends, or else {seconds}"
    fix = f"in {file} set POWEROFF_WAIT to {seconds}"
    if any(hook.verbatim for hook in monitor.hooks or ()):
        fix += ", in one line without quotes, a comment or `export`"
    if obstacle := shutdown_hook_obstacle(facts, monitor):
        fix += f"; this needs the shutdown hook of nut-server and POWERDOWNFLAG ({obstacle})"
    own_hook = f"add an executable script to /lib/systemd/system-shutdown that, if {monitor.flag} "
    own_hook += f"exists, sleeps (seconds: {seconds}) and then reboots "
    own_hook += "with systemctl's option --force given twice"
    if monitor.program != "nut":
        fix = own_hook
    elif monitor.ignores_poweroff_wait and not obstacle:
        fix = "the installed shutdown hook does not read POWEROFF_WAIT: install NUT 2.8 or later"
        fix += (
            f", or {own_hook}"
            if "POWEROFF_WAIT" in monitor.settings
            else f" and set it to {seconds} in {file}, or {own_hook}"
        )
    if facts.container_type.value or off_s >= advised_s - 10:
        fix = (
            "have a machine that stays up on the UPS wake this host (Wake-on-LAN) when mains "
            "power returns"
        )
    expect(
        wait_s != 0,
        "the shutdown hook reboots this host at once, before the outlets go off: POWEROFF_WAIT "
        "is 0, or is written in a form that sleep rejects",
        evidence=f"ssh {host}: {file}",
        fix=fix,
    )
    expect(
        wait_s is None or wait_s < timeout_s,
        f"POWEROFF_WAIT is {wait_s or 0:g} s, but systemd kills the shutdown hook after "
        f"{timeout_s:g} s and powers off, so this host never reboots",
        evidence=f"ssh {host}: {file}",
        fix=fix,
    )
    expect(
        cycles.value is None,
        f"this host stays off if mains power returns during its shutdown: the UPS {label} does "
        "not cycle its outlets on mains power",
        evidence=(cycles.source, facts.ups_and_wake_on_lan.source),
        fix=(
            f"{fix}; if you have seen the UPS cycle its outlets on mains power, declare "
            "cycles_on_mains: true"
        )
        if site.supplies[label].cycles_on_mains is None
        else fix,
    )
    if monitor.program == "nut" and watched.commands is None:
        raise Unproven(f"{cycles.source}: no answer")
    unknown = (
        f"it is unknown whether the UPS {label} cycles its outlets after mains power has returned"
    )
    remedy = f"test that, and declare power.supplies.{label}.cycles_on_mains"
    raise Unproven(
        f"{unknown}; {remedy}", because=FindingRootCause(f"UPS {label}", unknown, remedy)
    )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_no_battery_timer_stops_a_host_alone(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """No on-battery timer shuts this host down independently of the UPS's primary host.

    If mains power returns before the battery is low, the outlets are never cycled and the host
    stays off.

    Notes: Reads upssched.conf, the matching branch of its CMDSCRIPT, and apcupsd's TIMEOUT. A host
    that another host wakes passes. Also fails for a timer that is not cancelled when mains power
    returns.
    """
    facts, monitor = boot_facts(host_boot_facts, host), _running_ups_monitor(host, host_boot_facts)
    primary = any(it.primary for it in monitor.watched)
    woken = _is_woken_by_another_host(host, SiteUpsUnits.of(inventory, host_boot_facts))
    for timer in (it for it in monitor.timers if it.action in ("force", "stop")):
        evidence = tuple(f"ssh {host}: {path}" for path in (timer.file, timer.script) if path)
        returns = timer.action == "force" and (
            primary or _reboots_after_ups_shutdown(facts, monitor)
        )
        after = "" if timer.after_s is None else f" after {timer.after_s:g} s"
        if monitor.program != "nut":
            fix = f"set TIMEOUT 0 in {timer.file}; then restart apcupsd.service"
        elif primary:
            fix = f"make {timer.script} run `upsmon -c fsd` for {timer.name} instead"
        else:
            fix = (
                f"remove the lines of the timer {timer.name} from {timer.file}; to shut all "
                "machines down early, "
            )
            fix += (
                "give the primary NUT host a timer that runs `upsmon -c fsd`, with PIPEFN "
                "and LOCKFN"
            )
        expect(
            returns or woken,
            f"the timer {timer.name} shuts down only this host{after} on battery, so "
            "the host stays off "
            "if mains power returns before the battery is low",
            evidence=evidence,
            fix=fix,
        )
        expect(
            timer.cancelled,
            f"the timer {timer.name} shuts this host down{after} even if mains power has returned "
            "by then",
            evidence=evidence,
            fix=f"add AT ONLINE * CANCEL-TIMER {timer.name} to {timer.file}, and NOTIFYFLAG "
            f"ONLINE SYSLOG+EXEC to {monitor.monitor_file}; then {RESTART}",
        )
    if unclear := [it for it in monitor.timers if it.action == "unknown" and not woken]:
        timer = unclear[0]
        raise Unproven(
            f"ssh {host}: cannot tell what {timer.script} does for the timer {timer.name}"
        )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_ups_delays_bring_the_power_back(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The UPS cuts its outlets after a delay, and switches them on again when mains power returns.

    Notes: CyberPower rounds delays down to whole minutes, and some of its models switch on after
    ``ondelay`` even without mains power. Other models that use usbhid-ups need an ``ondelay``
    greater than ``offdelay``.
    """
    for name, ups in _connected_ups_readings(host, host_boot_facts, inventory).items():
        off_s, on_s = ups.delay("offdelay").value, ups.delay("ondelay").value
        model = ups.values.get("ups.model", "").upper().replace(" ", "")
        cyberpower = ups.is_cyberpower
        ignores_mains = cyberpower and any(known in model for known in RETURN_WITHOUT_MAINS)
        later_s = (
            0 if ignores_mains else (off_s or 20) + (CYBERPOWER_DELAY_STEP_S if cyberpower else 10)
        )
        if ups.options.get("ondelay") == "-1":
            wrong, change = (
                "stays off after it cuts its outlets: ondelay is -1",
                f"set ondelay = {later_s:g}",
            )
        elif "stayoff" in ups.options or ups.first_order == "shutdown.stayoff":
            wrong = "is configured to stay off after it cuts its outlets"
            change = f"remove {'stayoff' if 'stayoff' in ups.options else 'sdcommands'}"
        elif cyberpower and off_s is not None and off_s < CYBERPOWER_DELAY_STEP_S:
            wrong = (
                f"cuts its outlets at once: CyberPower rounds offdelay ({off_s:g} s) down to "
                "whole minutes"
            )
            change = f"set offdelay = 60 and ondelay = {0 if ignores_mains else 120}"
        elif ignores_mains and on_s is not None and on_s >= CYBERPOWER_DELAY_STEP_S:
            wrong = f"switches on after ondelay ({on_s:g} s) even without mains power"
            change = "set ondelay = 0"
        elif ups.driver == "usbhid-ups" and not cyberpower and off_s and on_s and on_s <= off_s:
            wrong = f"may stay off: ondelay ({on_s:g} s) is not greater than offdelay ({off_s:g} s)"
            change = f"set ondelay = {later_s:g}"
        else:
            continue
        expect(
            False,
            f"the UPS {name} {wrong}",
            evidence=(ups.file, ups.asked),
            fix=f"in [{name}] of {ups.file.partition(': ')[2]} {change}; then restart "
            f"nut-driver@{name}.service",
        )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_battery_has_a_reserve_when_hosts_start(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The UPS battery has some charge left when the hosts start again.

    Otherwise a second outage cuts their power while they boot.

    Notes: Either the UPS recharges first (``battery.charge.restart``, RETPCT), or the shutdown
    begins early: on a timer of the primary, or at 50% charge or more. A timer counts only if
    upssched would start it.
    """
    monitor = _running_ups_monitor(host, host_boot_facts)
    for name, ups in _connected_ups_readings(host, host_boot_facts, inventory).items():
        if ups.apcupsd:
            level = ups.options.get("BATTERYLEVEL")
            fix = f"set BATTERYLEVEL {RESERVE_PERCENT} in {monitor.monitor_file}; then "
            fix += "restart apcupsd.service"
        else:
            cosmetic = "override.battery.charge.low" in ups.options and not ups.ignores_own_low
            level = None if cosmetic else ups.values.get("battery.charge.low")
            fix = f"in [{name}] of {monitor.directory}/ups.conf add ignorelb and "
            fix += f"override.battery.charge.low = {RESERVE_PERCENT}; then "
            fix += f"restart nut-driver@{name}.service"
            if "battery.charge.restart" in ups.values:
                fix = f"set battery.charge.restart of the UPS {name} to 30, with upsrw(8)"
            elif not ups.positive("battery.charge", most=100).known:
                fix = (
                    "give upssched a timer that runs `upsmon -c fsd` after a few minutes; it needs "
                    "CMDSCRIPT, PIPEFN and LOCKFN above its AT lines, and NOTIFYCMD and NOTIFYFLAG "
                    "ONBATT SYSLOG+EXEC in upsmon.conf"
                )
        defect = monitor.timer_defect
        early = RESERVE_PERCENT <= (parse_ups_reading(level) or 0) <= 100
        expect(
            ups.restart_charge.known or early or any(it.action == "force" for it in monitor.timers),
            f"the UPS {name} is drained before the shutdown and switches on without recharging, "
            "so a second outage would cut the power while the hosts boot"
            + (f"; {defect.problem}" if defect else ""),
            evidence=ups.restart_charge.source,
            fix=defect.fix if defect else fix,
        )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_ups_false_alarm_stops_no_host(host: str, host_boot_facts: BootFactsByHost) -> None:
    """A UPS self-test or a spurious status flag does not shut the host down while mains power is
    on.

    After such a shutdown the outlets may never cycle, so the host stays off.

    Notes: NUT 2.8.1 (Debian 13) needs ``OFFDURATION -1``, or it treats the ``OFF`` status of a
    self-test as a failure. upssched must not shut down on ``LOWBATT`` without reading
    ``ups.status``. Also fails for a secondary that relies on a raised DEADTIME, which 2.8.1 and
    2.8.2 ignore.
    """
    monitor = _running_ups_monitor(host, host_boot_facts)
    if monitor.program != "nut":
        pytest.skip(
            "the UPS monitor is apcupsd, not NUT "
            f"({host_boot_facts[host].ups_and_wake_on_lan.source})"
        )
    file = f"{monitor.directory}/upssched.conf"
    expect(
        not monitor.stops_when_low,
        "upssched shuts this host down on LOWBATT even on mains power, when some UPS models "
        "report it briefly",
        evidence=f"ssh {host}: {file}",
        fix=f"remove the line AT LOWBATT ... {monitor.stops_when_low} from {file}: upsmon shuts "
        "down by itself when the UPS is low and on battery",
    )
    if not monitor.version:
        raise Unproven(f"ssh {host}: upsc -V does not report the NUT version")
    expect(
        monitor.version != "2.8.1" or monitor.settings.get("OFFDURATION", "").startswith("-"),
        "upsmon 2.8.1 shuts this host down if the UPS briefly reports OFF, as some models do in "
        "a self-test",
        evidence=(f"ssh {host}: {monitor.monitor_file}", f"ssh {host}: upsc -V"),
        fix=f"set OFFDURATION -1 in {monitor.monitor_file}; then {RESTART}",
    )
    dead_s = parse_ups_reading(monitor.settings.get("DEADTIME")) or 0
    expect(
        monitor.version not in ("2.8.1", "2.8.2")
        or dead_s <= NUT_DEFAULTS_S["DEADTIME"]
        or any(it.primary for it in monitor.watched),
        f"upsmon {monitor.version} ignores DEADTIME {dead_s:g}: on battery, briefly losing the "
        "UPS server shuts down this host while the others stay up",
        evidence=(f"ssh {host}: {monitor.monitor_file}", f"ssh {host}: upsc -V"),
        fix="upgrade to NUT 2.8.3 or later",
    )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_ups_roles_are_as_declared(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every machine that ``power:`` assigns to a UPS monitors that UPS in its declared role.

    The role is primary or secondary.
    """
    power, source = (
        _ups_software_facts(host, host_boot_facts),
        host_boot_facts[host].ups_and_wake_on_lan.source,
    )
    site = SiteUpsUnits.of(inventory, host_boot_facts)
    declared = {label: it for label, it in site.supplies.items() if it.feeds}
    obeyed = site.obeyed.get(host, {})
    named = {
        label
        for label, it in declared.items()
        if host in (site.server_of(label), *it.feeds, *it.secondaries)
    }
    if not declared or not (named or obeyed):
        pytest.skip(f"the inventory's `power:` section does not involve this host ({source})")
    file = power.monitor.monitor_file if power.monitor is not None else ""
    for label in sorted(named | {*obeyed}):
        supply, watched, key = site.supplies[label], obeyed.get(label), f"power.supplies.{label}"
        evidence, server = (f"inventory: {key}", source), site.server_of(label)
        if watched is None:
            if power.monitor is None and (
                unreadable := describe_unsupported_ups_monitor(host, host_boot_facts[host])
            ):
                raise Unproven(f"{source}: {unreadable}")
            # A machine may be connected to one UPS and serve another.
            expect(
                bool(obeyed) and host not in (*supply.feeds, *supply.secondaries),
                f"the inventory assigns this host to the UPS {label}, but no monitor "
                "shuts the host down for that "
                "UPS",
                evidence=evidence,
                fix=(
                    f"configure a UPS monitor for {supply.name} on {supply.host}, or "
                    f"correct {key} in the inventory"
                ),
            )
        elif label not in declared:
            expect(
                label in inventory.supplies,
                f"this host monitors the UPS {supply.name} on {supply.host}, which the inventory "
                "does not declare",
                evidence=("inventory: power.supplies", source),
                fix=f"add that UPS to power.supplies in the inventory, or correct {file}",
            )
        else:
            role = "primary" if watched.primary else "secondary"
            expect(
                host == server if watched.primary else host in supply.secondaries,
                f"this host is a {role} of the UPS {label}, but the inventory does not declare "
                "that role",
                evidence=evidence,
                fix=f"correct {key} in the inventory, or the role in {file}",
            )
            expect(
                host in supply.feeds or host not in inventory.nodes,
                f"this host shuts down for the UPS {label} but is not powered by it, so cycling "
                "the outlets does not restart the host",
                evidence=evidence,
                fix=f"plug the host into that UPS, and add it to {key}.feeds in the inventory",
            )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_ups_server_is_reached_on_battery(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The switches and routers between a secondary host and its UPS server are on a UPS.

    Otherwise the last status that the secondary receives is "on mains", and it runs until the
    battery is empty.

    Notes: Only the devices declared in ``power.network`` are checked.
    """
    _running_ups_monitor(host, host_boot_facts)
    site = SiteUpsUnits.of(inventory, host_boot_facts)
    guest = inventory.guests.get(host)
    near = {host, *inventory.guests_of(host), *((guest.node,) if guest else ())}
    servers = sorted({site.server_of(label) for label in site.obeyed[host]} - near)
    devices = inventory.power.network if inventory.power is not None else ()
    if not servers or not devices:
        pytest.skip(
            "the UPS server is on the same machine, or the inventory's power.network "
            "lists no device"
        )
    unpowered = [device for device in devices if site.declared_feed(device) is None]
    expect(
        not unpowered,
        f"no UPS powers {', '.join(unpowered)}, so this host would not learn of an outage from "
        f"{', '.join(servers)}, and would run until the battery is empty",
        evidence=("inventory: power.network", host_boot_facts[host].ups_and_wake_on_lan.source),
        fix=f"plug {', '.join(unpowered)} into a UPS and add it to that supply's feeds in "
        "the inventory; if a "
        "device is not between this host and the UPS server, remove it from power.network",
    )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_wake_on_lan_reaches_its_hosts(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Wake-on-LAN is enabled on every machine that this host wakes after a power failure.

    The NIC must show ``Wake-on: g``. A host that runs wolnut must also be on a UPS, because wolnut
    forgets which machines to wake when it restarts.

    Notes: Looks for wolnut's config.yaml in a ``wolnut`` directory under /etc, /opt, /srv or a home
    directory, and for MAC addresses in scripts that call wakeonlan or etherwake. Also fails if
    wolnut's ``restore_delay_sec`` expires before a machine has shut down. Not checked: the firmware
    setting, and whether Wake-on-LAN stays enabled after the shutdown.
    """
    wakers, source = (
        _ups_software_facts(host, host_boot_facts).wake_scripts,
        host_boot_facts[host].ups_and_wake_on_lan.source,
    )
    if not wakers:
        pytest.skip(f"this host wakes no machine after a power failure ({source})")
    site = SiteUpsUnits.of(inventory, host_boot_facts)
    evidence = tuple(f"ssh {host}: {it.file}" for it in wakers)
    node = inventory.guests[host].node if host in inventory.guests else host
    expect(
        inventory.power is None
        or site.feed(node) is not None
        or not any("wolnut" in it.file for it in wakers),
        f"no UPS powers {node}, so wolnut restarts after an outage and forgets which machines to "
        "wake",
        evidence=(*evidence, "inventory: power.supplies"),
        fix=f"plug {node} into a UPS, and add it to that supply's feeds in the inventory",
    )
    woken, unverified, untimed = _wake_on_lan_targets(host, site), [], []
    for name in sorted({*woken.values()} & {*inventory.nodes} - {host}):
        power, stop = (
            value_of(boot_facts(host_boot_facts, name).ups_and_wake_on_lan),
            node_shutdown_time(site, name),
        )
        for waker in wakers if power.monitor is not None else ():
            if waker.looks_after_s is None or name not in map(woken.get, waker.targets):
                continue
            if stop.value is None:
                untimed.append(stop)
                continue
            expect(
                stop.value < waker.looks_after_s,
                f"wolnut checks its clients {waker.looks_after_s:g} s after mains power returns, "
                f"but {name} takes {stop.value:.0f} s to shut down: if it still responds then, it "
                "is never woken",
                evidence=(f"ssh {host}: {waker.file}", stop.source),
                fix=f"set restore_delay_sec: {stop.value + 60:.0f} under wake_on in {waker.file}, "
                "and restart wolnut",
                touches=(name,),
            )
        cards = power.nics
        if not cards:
            unverified.append(name)
            continue
        aimed_at = [it for it in cards if it.mac in woken] or cards
        expect(
            any("g" in it.wake_on for it in aimed_at),
            f"this host could not wake {name}: Wake-on-LAN is not enabled on its NIC",
            evidence=(*evidence, f"ssh {name}: ethtool"),
            fix=f"on {name}, turn on Wake-on-LAN (mode g) for {aimed_at[0].name}, now and at boot",
            touches=(name,),
        )
    if unverified:
        raise Unproven(f"ssh {unverified[0]}: ethtool is missing, or reports Wake-on for no NIC")
    if untimed:
        value_of(untimed[0])
    if not all(woken.values()):  # an unknown target may be a node whose NICs were not read
        for name in (it for it in inventory.nodes if inventory.ssh_of(it) is not None):
            value_of(boot_facts(host_boot_facts, name).nics)
            value_of(host_boot_facts[name].ups_and_wake_on_lan)
