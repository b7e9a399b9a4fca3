"""What one host does about a power failure: its UPS software, and the machines that it wakes."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Literal

from blackstart.model.families import family
from blackstart.model.observed import Record

Action = Literal["force", "stop", "nothing", "unknown"]
"""What a command or a script does. ``force``: ``upsmon -c fsd``; ``stop``: it shuts this host
down."""

HOOK_TIMEOUT_S = 90.0
"""systemd's default for how long shutdown hooks may run; distributions can compile in another."""

_SLEEP = re.compile(r"(\d+(?:\.\d+)?)([smhd]?)")
_SLEEP_UNITS_S = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}


def sleep_seconds(text: str) -> float | None:
    """An argument of sleep(1) in seconds; ``None`` if it is not one."""
    match = _SLEEP.fullmatch(text)
    return float(match[1]) * _SLEEP_UNITS_S[match[2]] if match else None


def machine_meant(
    names: Collection[str], on: str, known: Iterable[tuple[str, Iterable[str]]]
) -> str | None:
    """The machine that the host ``on`` means by one of these names or addresses.

    ``known`` has machines with their addresses and other names; the first that fits counts.
    """
    if any(it in ("localhost", "::1") or (family(it) and it.startswith("127.")) for it in names):
        return on
    return next((name for name, others in known if {name, *others} & {*names}), None)


class WatchedUps(Record):
    """A UPS for which the monitor shuts this host down.

    ``server`` is the machine that is asked, as written, without a port. ``values`` are those of
    upsc(8) or apcaccess(8) that matter here, empty without an answer. ``commands`` are its
    ``shutdown.*`` commands (``upscmd -l``), ``None`` without an answer.
    """

    name: str
    server: str
    primary: bool
    values: Mapping[str, str] = {}
    commands: tuple[str, ...] | None = None


class BatteryTimer(Record):
    """What ``file`` starts when the UPS goes on battery, and what ``script`` then does.

    ``after_s`` is ``None`` where it is not known. ``cancelled``: by the return of the mains.
    """

    name: str
    after_s: float | None
    action: Action
    cancelled: bool
    file: str
    script: str = ""


class ShutdownHook(Record):
    """A script that systemd runs at the very end of a shutdown (systemd-shutdown(8)).

    ``cuts``: it can order the UPS to cut its outlets. ``waits``: it obeys ``POWEROFF_WAIT``.
    ``verbatim``: it extracts that setting from nut.conf as text, with any quotes and comment.
    ``reads_mode``: it does nothing with ``MODE=none``, as from NUT 2.8.4 on.
    ``reboots_after_s``: it sleeps for a time of its own, then reboots.
    """

    path: str
    cuts: bool
    waits: bool = False
    verbatim: bool = False
    reads_mode: bool = False
    reboots_after_s: float | None = None


class Defect(Record):
    """A setting that does not do what it appears to, and its fix."""

    problem: str
    fix: str


class UpsSoftware(Record):
    """NUT or apcupsd, as it is set up in ``directory``.

    ``running``: its monitor runs. ``settings`` are the timers and modes of nut.conf and
    upsmon.conf, or of apcupsd.conf. ``drivers`` has the settings of each UPS that is cabled to this
    host (ups.conf).

    ``shutdown_command`` is SHUTDOWNCMD with ``?`` for each word that might be a secret, empty
    without one. ``shutdown_action`` is what it does, after ``shutdown_delay_s`` seconds.

    ``flag`` is the file that tells the hook of a power failure, empty without one; ``flag_set``: it
    is there now. ``hooks`` is ``None`` without systemd. ``wrapped``: upsmon is Debian's wrapper,
    which answers every question with yes while ``MODE=none``.

    ``stops_when_low`` names the rule of upssched.conf that shuts down at "battery low" without
    asking whether the UPS is on battery; empty without one. ``timer_defect`` says why a rule of
    that file for ``ONBATT`` never takes effect.

    ``supplies`` is the sum of the power values in the MONITOR lines. ``verbatim_wait`` is what a
    ``verbatim`` hook passes to sleep. systemd kills the hooks after ``hook_timeout_s``.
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
    timers: tuple[BatteryTimer, ...] = ()
    stops_when_low: str = ""
    timer_defect: Defect | None = None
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
        """The configuration of its monitor."""
        return f"{self.directory}/{'upsmon' if self.program == 'nut' else 'apcupsd'}.conf"

    @property
    def cuts_without_a_flag(self) -> bool:
        """Whether ``MODE=none`` makes the hook take every shutdown for a power failure."""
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


class Waker(Record):
    """wolnut's configuration, or a script that sends Wake-on-LAN packets after a power failure.

    ``targets`` are MAC addresses, and names or addresses of hosts. ``looks_after_s``: so long
    after the mains return, wolnut wakes those that do not answer, and is then done.
    """

    file: str
    targets: tuple[str, ...]
    looks_after_s: float | None = None


class Appliance(Record):
    """Synology's DSM or OPNsense with its UPS support switched on in ``file``.

    Both wrap NUT in scripts of their own. ``cabled``: it drives the UPS, and is no client.
    ``cuts``: it is set to order the cut of the outlets. ``timer_s``: it stops after so long on
    battery.
    """

    system: Literal["DSM", "OPNsense"]
    file: str
    cabled: bool
    cuts: bool
    timer_s: float | None = None


class WakeCard(Record):
    """A network card, and its ``Wake-on`` letters (ethtool(8)); ``g`` is the magic packet."""

    name: str
    mac: str
    wake_on: str


class HostPower(Record):
    """All of it; empty on a host without UPS software. ``cards`` are read beside a monitor only."""

    software: tuple[UpsSoftware, ...] = ()
    wakers: tuple[Waker, ...] = ()
    cards: tuple[WakeCard, ...] = ()
    appliance: Appliance | None = None

    @property
    def monitor(self) -> UpsSoftware | None:
        """The software that runs, and shuts this host down for a UPS."""
        return next((it for it in self.software if it.running and it.watched), None)

    @property
    def cut_at_poweroff(self) -> str:
        """Why a plain poweroff or reboot would cut the outlets of a UPS; empty if it would not."""
        return next(filter(None, (it.cut_at_poweroff for it in self.software)), "")
