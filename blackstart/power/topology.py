"""Who hangs on which power, with every timer and time that decides a power history.

Each number has its source. One that was not seen, or that a UPS gives wrongly, is not ``known``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

from blackstart.model.cause import Cause
from blackstart.model.host_power import HOOK_TIMEOUT_S
from blackstart.model.observed import Observed, Record

Seconds = Observed[float]


class Supply(Record):
    """One UPS. ``host`` is the machine with its cable, driver and server."""

    host: str
    name: str
    runtime_s: Seconds
    """From the failure of the mains until the battery is empty."""
    low_s: Seconds
    """From "battery low" until it is empty."""
    poll_s: Seconds
    """Between two readings of its driver."""
    off_delay_s: Seconds
    """From the order to cut its outlets until it does."""
    on_delay_s: Seconds
    """From that order until the outlets are on again, at the earliest."""
    cycles_on_mains: Observed[bool]
    """Whether it still cuts and restores its outlets when the mains are back by then."""
    forced: bool = False
    """Whether its server orders a shutdown at present (``FSD``)."""
    waits_for_charge: bool = False
    """Whether it recharges before it switches its outlets on again (``battery.charge.restart``)."""


class Timer(Record):
    """Something that acts after ``after_s`` seconds on battery (upssched, TIMEOUT of apcupsd)."""

    after_s: Seconds
    action: Literal["force", "stop", "unknown"]
    """``force``: ``upsmon -c fsd``; ``stop``: a shutdown that the monitor knows nothing of."""
    cancelled: bool = True
    """Whether the return of the mains cancels it."""


class Monitor(Record):
    """The program that shuts a machine down for the UPS ``supply`` (a key of ``supplies``)."""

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
    """``SHUTDOWNEXIT no``."""
    stops: Observed[bool]
    """Whether its shutdown command really stops the machine."""
    runs_hook: Observed[bool]
    """Whether the flag is written and a hook acts on it at the end of a shutdown. On the host of a
    UPS the hook orders the cut."""
    reboots_after_s: float | None = None
    """POWEROFF_WAIT: the hook sleeps so long, then reboots the machine."""
    timers: tuple[Timer, ...] = ()
    hook_timeout_s: float = HOOK_TIMEOUT_S
    """systemd powers the machine off when its hooks have run so long."""
    ignores_poweroff_wait: bool = False
    """Its hook does not read that setting."""
    ignores_ups: bool = False
    """``MINSUPPLIES 0``: only a timer makes it shut down."""


class Machine(Record):
    """A node. ``supply`` feeds it; ``None``: the mains alone."""

    supply: str | None
    monitor: Monitor | None
    """``None``: it has none, or ``unread`` says why that is not known."""
    unread: str = ""
    because: Cause | None = None
    """Why the host could not be read, if that is the reason for ``unread``."""
    stop_s: Seconds
    """From its shutdown command until it is off, with its guests."""
    boot_s: Seconds
    """From its power until its monitor runs."""
    restore_policy: Observed[str]
    """``AlwaysOn``, ``LastState`` or ``AlwaysOff``."""
    mounts_from: tuple[str, ...] = ()
    """The machines whose shares it has mounted."""


class PowerSetup(Record):
    """A site's power. ``network``: the switches and routers between the machines, each with the
    supply that feeds it, or ``None``."""

    supplies: Mapping[str, Supply]
    machines: Mapping[str, Machine]
    network: Mapping[str, str | None] = {}
