"""How one host reacts to a power failure: its UPS software, and the machines that it wakes."""

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Literal

from blackstart.model.values.ip_addresses import family
from blackstart.model.values.observed import Record, stored_keys

Action = Literal["force", "stop", "nothing", "unknown"]
"""The effect of a shutdown command or script: ``force`` runs ``upsmon -c fsd``, and ``stop`` shuts
this host down.
"""

HOOK_TIMEOUT_S = 90.0
"""systemd's default for how long shutdown hooks may run; distributions can compile in another."""

_SLEEP = re.compile(r"(\d+(?:\.\d+)?)([smhd]?)")
_SLEEP_UNITS_S = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}


def sleep_seconds(text: str) -> float | None:
    """Parse an argument of sleep(1) into seconds; return ``None`` if it is invalid."""
    match = _SLEEP.fullmatch(text)
    return float(match[1]) * _SLEEP_UNITS_S[match[2]] if match else None


def machine_meant(
    names: Collection[str], on: str, known: Iterable[tuple[str, Iterable[str]]]
) -> str | None:
    """Return the machine that the host ``on`` means by any of these names or addresses.

    A loopback address means ``on`` itself. ``known`` lists the machines with their addresses and
    aliases; the first match wins.
    """
    if any(it in ("localhost", "::1") or (family(it) and it.startswith("127.")) for it in names):
        return on
    return next((name for name, others in known if {name, *others} & {*names}), None)


class WatchedUps(Record):
    """A UPS whose failure makes the UPS monitor shut this host down.

    - ``server``: the machine that the monitor queries, as configured but without a port.
    - ``values``: the relevant readings from upsc(8) or apcaccess(8); empty if it did not answer.
    - ``commands``: its ``shutdown.*`` commands (``upscmd -l``); ``None`` if it did not answer.
    """

    name: str
    server: str
    primary: bool
    values: Mapping[str, str] = {}
    commands: tuple[str, ...] | None = None


class UpsBatteryTimer(Record):
    """A timer in ``file`` that starts when the UPS goes on battery, and then runs ``script``.

    ``after_s`` is ``None`` if it is unknown. ``cancelled`` is whether the return of mains power
    cancels the timer.
    """

    name: str
    after_s: float | None
    action: Action
    cancelled: bool
    file: str
    script: str = ""


class ShutdownHook(Record):
    """A script that systemd runs at the very end of a shutdown (systemd-shutdown(8)).

    Attributes:
        cuts: Whether it can command the UPS to cut its outlets.
        waits: Whether it honours ``POWEROFF_WAIT``.
        verbatim: Whether it extracts that setting from nut.conf with any quotes and comment.
        reads_mode: Whether it does nothing with ``MODE=none``, as since NUT 2.8.4.
        reboots_after_s: A fixed time for which it sleeps before it reboots.
    """

    path: str
    cuts: bool
    waits: bool = False
    verbatim: bool = False
    reads_mode: bool = False
    reboots_after_s: float | None = None


class UpsMisconfiguration(Record):
    """A setting that does not do what it appears to, and its fix."""

    problem: str
    fix: str


class UpsSoftwareConfig(Record):
    """The setup of NUT or apcupsd on a host, as configured in ``directory``.

    Attributes:
        running: Whether its monitor is running.
        settings: The timers and modes in nut.conf and upsmon.conf, or in apcupsd.conf.
        drivers: The settings of each UPS that is cabled to this host (ups.conf).
        shutdown_command: SHUTDOWNCMD, if set, with ``?`` for each word that might be a secret.
        shutdown_action: What that command does, after ``shutdown_delay_s`` seconds.
        flag: The file that signals a power failure to the shutdown hook, if one is configured.
        flag_set: Whether that file exists now.
        hooks: The shutdown hooks; ``None`` without systemd.
        wrapped: Whether upsmon is Debian's wrapper, which always succeeds while ``MODE=none``.
        stops_when_low: A rule in upssched.conf that shuts down at "battery low" without checking
        that the UPS is on battery.
        timer_defect: Why an ``ONBATT`` rule in that file never takes effect.
        supplies: The sum of the power values in the MONITOR lines.
        verbatim_wait: What a ``verbatim`` hook passes to sleep.
        hook_timeout_s: The time after which systemd kills the hooks.
    """

    program: Literal["nut", "apcupsd"]
    directory: str
    version: str = ""
    running: bool = False
    settings: Mapping[str, str] = {}
    watched: tuple[WatchedUps, ...] = ()
    drivers: Mapping[str, Mapping[str, str]] = {}
    shutdown_command: str = ""
    shutdown_action: Action = "unknown"
    shutdown_delay_s: float = 0.0
    flag: str = ""
    flag_set: bool = False
    hooks: tuple[ShutdownHook, ...] | None = ()
    wrapped: bool = False
    timers: tuple[UpsBatteryTimer, ...] = ()
    stops_when_low: str = ""
    timer_defect: UpsMisconfiguration | None = None
    supplies: int | None = None
    verbatim_wait: str = ""
    hook_timeout_s: float = HOOK_TIMEOUT_S

    @property
    def min_supplies(self) -> int:
        """MINSUPPLIES as upsmon reads it: text is 0, and a negative number is ignored."""
        match = re.match(r"[-+]?[0-9]+", self.settings.get("MINSUPPLIES", "1"))
        number = int(match[0]) if match else 0
        return 1 if number < 0 else number

    @property
    def ignores_poweroff_wait(self) -> bool:
        """Whether there are hooks and none of them reads POWEROFF_WAIT, as in NUT 2.7.4."""
        return bool(self.hooks) and not any(hook.waits for hook in self.hooks or ())

    @property
    def monitor_file(self) -> str:
        """The path of the monitor's configuration file."""
        return f"{self.directory}/{'upsmon' if self.program == 'nut' else 'apcupsd'}.conf"

    @property
    def cuts_without_a_flag(self) -> bool:
        """Whether ``MODE=none`` makes the hook treat every shutdown as a power failure."""
        blind = any(hook.cuts and not hook.reads_mode for hook in self.hooks or ())
        return blind and self.wrapped and self.settings.get("MODE") == "none"

    @property
    def cut_at_poweroff(self) -> str:
        """Why a plain poweroff or reboot would cut the outlets of a UPS; empty if it would not."""
        cabled = [name for name, it in self.drivers.items() if it.get("sdorder") != "-1"]
        if not cabled or not any(hook.cuts for hook in self.hooks or ()):
            return ""
        if self.cuts_without_a_flag:
            return f"{self.directory}/nut.conf has MODE=none while ups.conf names {cabled[0]}"
        stale = f"the power-failure flag {self.flag} still exists"
        return stale if self.flag_set else ""


class WakeOnLanScript(Record):
    """A program that wakes other hosts by Wake-on-LAN after a power failure: wolnut or a script.

    ``targets`` are the MAC addresses, names or IP addresses of those hosts. wolnut makes only one
    attempt, ``looks_after_s`` seconds after mains power returns.
    """

    file: str
    targets: tuple[str, ...]
    looks_after_s: float | None = None


class ApplianceUpsConfig(Record):
    """A Synology DSM or OPNsense system whose UPS support is enabled in ``file``.

    Both wrap NUT in their own scripts. ``cabled`` is whether it drives the UPS rather than being a
    client, ``cuts`` whether it commands the UPS to cut its outlets, and ``timer_s`` the time on
    battery after which it shuts down.
    """

    system: Literal["DSM", "OPNsense"]
    file: str
    cabled: bool
    cuts: bool
    timer_s: float | None = None


class WakeOnLanNic(Record):
    """A NIC and its ``Wake-on`` flags (ethtool(8)); ``g`` means the magic packet."""

    name: str
    mac: str
    wake_on: str


class HostPowerConfig(Record):
    """A host's UPS software and Wake-on-LAN setup; ``nics`` are read only if a monitor runs."""

    model_config = stored_keys(nics="cards", wake_scripts="wakers")

    software: tuple[UpsSoftwareConfig, ...] = ()
    wake_scripts: tuple[WakeOnLanScript, ...] = ()
    nics: tuple[WakeOnLanNic, ...] = ()
    appliance: ApplianceUpsConfig | None = None

    @property
    def monitor(self) -> UpsSoftwareConfig | None:
        """The running UPS software that would shut this host down, if there is any."""
        return next((it for it in self.software if it.running and it.watched), None)

    @property
    def cut_at_poweroff(self) -> str:
        """Why a plain poweroff or reboot would cut the outlets of a UPS; empty if it would not."""
        return next(filter(None, (it.cut_at_poweroff for it in self.software)), "")
