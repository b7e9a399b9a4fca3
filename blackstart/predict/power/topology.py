"""The power setup of a site: which UPS feeds which machine, and all relevant timers.

Each value records its source. A value that could not be read, or is implausible, is not ``known``.
"""

from collections.abc import Mapping
from typing import Literal

from blackstart.model.hosts.power import HOOK_TIMEOUT_S
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed, Record

Seconds = Observed[float]


class UpsUnit(Record):
    """One UPS. ``host`` is the machine that has its data cable and runs its driver and server."""

    host: str
    name: str
    runtime_s: Seconds
    """Seconds from the failure of mains power until the battery is empty."""
    low_s: Seconds
    """Seconds from "battery low" until the battery is empty."""
    poll_s: Seconds
    """The polling interval of the UPS driver."""
    off_delay_s: Seconds
    """Seconds from the command to cut the outlets until they go off."""
    on_delay_s: Seconds
    """The minimum number of seconds from that command until the outlets are on again."""
    cycles_on_mains: Observed[bool]
    """Whether the UPS still cycles its outlets if mains power has returned by then."""
    forced: bool = False
    """Whether the UPS server currently signals a forced shutdown (``FSD``)."""
    waits_for_charge: bool = False
    """Whether the UPS recharges before it switches its outlets on (``battery.charge.restart``)."""


class OnBatteryTimer(Record):
    """A timer that fires after ``after_s`` seconds on battery (upssched, or apcupsd's TIMEOUT)."""

    after_s: Seconds
    action: Literal["force", "stop", "unknown"]
    """``force`` runs ``upsmon -c fsd``; ``stop`` shuts the machine down without the monitor."""
    cancelled: bool = True
    """Whether the return of mains power cancels the timer."""


class UpsMonitor(Record):
    """The UPS monitor that shuts a machine down. ``supply`` is a key of ``PowerSetup.supplies``."""

    supply: str
    primary: bool
    program: Literal["nut", "apcupsd"] = "nut"
    version: str = ""
    poll_s: Seconds
    """POLLFREQ."""
    alert_poll_s: Seconds
    """POLLFREQALERT."""
    host_sync_s: Seconds
    final_delay_s: Seconds
    dead_time_s: Seconds
    stays_logged_in: bool = False
    """Whether upsmon stays logged in during the shutdown (``SHUTDOWNEXIT no``)."""
    stops: Observed[bool]
    """Whether the shutdown command actually powers the machine off."""
    runs_hook: Observed[bool]
    """Whether the power-down flag is written and a shutdown hook acts on it. On the UPS's host,
    that hook tells the UPS to cut its outlets.
    """
    reboots_after_s: float | None = None
    """POWEROFF_WAIT: the seconds that the hook sleeps before it reboots the machine."""
    timers: tuple[OnBatteryTimer, ...] = ()
    hook_timeout_s: float = HOOK_TIMEOUT_S
    """The time after which systemd kills the shutdown hooks and powers the machine off."""
    ignores_poweroff_wait: bool = False
    """Whether the installed hook ignores POWEROFF_WAIT."""
    ignores_ups: bool = False
    """Whether ``MINSUPPLIES`` is 0, so that only a timer shuts the machine down."""


class PoweredMachine(Record):
    """A node and its UPS monitor. ``supply`` is the UPS that feeds it, or ``None`` for no UPS."""

    supply: str | None
    monitor: UpsMonitor | None
    """``None`` if the node has no UPS monitor, or if ``unread`` says why it is unknown."""
    unread: str = ""
    because: FindingRootCause | None = None
    """Why the host could not be read, if that is the reason for ``unread``."""
    stop_s: Seconds
    """Seconds from the shutdown command until the node is off, including its guests."""
    boot_s: Seconds
    """Seconds from power-on until the UPS monitor runs."""
    restore_policy: Observed[str]
    """``AlwaysOn``, ``LastState`` or ``AlwaysOff``."""
    mounts_from: tuple[str, ...] = ()
    """The machines whose file shares this node mounts."""


class PowerSetup(Record):
    """The UPS units, machines and network devices of a site.

    ``network`` maps each switch or router between the machines to its UPS, or to ``None``.
    """

    supplies: Mapping[str, UpsUnit]
    machines: Mapping[str, PoweredMachine]
    network: Mapping[str, str | None] = {}
