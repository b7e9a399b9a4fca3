"""Fixes that add a drop-in to a systemd unit.

A service that is ordered after a mount still starts if the disk is absent, and then sees an empty
directory. A retry does not help after an exit status that is listed in
``RestartPreventExitStatus=``; the drop-in clears that list only for ``ssh.service``.
"""

from collections.abc import Collection

from blackstart.model.repairs.files import create_file_commands, unique_name
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.repairs.units import is_needed_for_login, is_ordinary, restart_units
from blackstart.model.results.fixes import DAEMON_RELOAD_COMMAND, Fix, chain

_DELETE_DROP_IN = "Delete the new files in /etc/systemd/system, and run `systemctl daemon-reload`."
RETRY_START = FixKind(
    "retry-start",
    Proof.CASE,
    assumes="The service is safe to start again and again, and no monitor relies on its failed "
    "state, which it will never reach.",
    undo=_DELETE_DROP_IN,
)
START_AFTER = FixKind(
    "start-after",
    Proof.CASE,
    assumes="The service may wait for the other unit at each boot, and may start it earlier than "
    "a timer or path unit would.",
    undo=_DELETE_DROP_IN,
)
FREE_BIND = FixKind(
    "free-bind",
    Proof.CASE,
    assumes="The socket should listen even while the host does not have its address.",
    undo=_DELETE_DROP_IN,
)
FIRST_TRIGGER = FixKind(
    "first-trigger",
    Proof.CASE,
    assumes="The job is safe to run now, and should repeat after every boot on its own.",
    undo=_DELETE_DROP_IN,
    starts=True,
)


def drop_in_path(kind: FixKind, unit: str, *lines: str) -> str:
    """Return the file that ``add_drop_in`` creates. It is read after override.conf."""
    return f"/etc/systemd/system/{unit}.d/{unique_name(f'zz-{kind.name}', *lines)}"


def add_drop_in(kind: FixKind, unit: str, *lines: str) -> Fix:
    """Return a fix that adds settings to a unit, in a new file that is named after its kind."""
    file = drop_in_path(kind, unit, *lines)
    return kind.fix(*create_file_commands(file, *lines), DAEMON_RELOAD_COMMAND)


def retry_settings(service: str, policy: str) -> tuple[str, ...]:
    """Return the settings that retry a start, and keep each restart of the current policy."""
    restart = "always" if policy in ("always", "on-success") else "on-failure"
    # Debian excludes the status of sshd's failed bind. Other services may exclude a fatal error.
    any_status = ("RestartPreventExitStatus=",) if service == "ssh.service" else ()
    return (
        *("[Unit]", "StartLimitIntervalSec=0"),
        *("[Service]", f"Restart={restart}", *any_status, "RestartSec=10"),
    )


def retry_start(service: str, *, policy: str = "", is_daemon: bool = False) -> Fix:
    """Return the fix that makes a service repeat its start until that succeeds.

    Args:
        service: The unit's name.
        policy: Its current ``Restart=``. If that is unknown, the result is advice.
        is_daemon: Whether it is known to keep running, and nothing reacts to its start or its
            failure. A job would repeat its work.
    """
    if policy and is_daemon and is_ordinary(service):
        return add_drop_in(RETRY_START, service, *retry_settings(service, policy))
    return Fix.advice(
        f"if {service} is safe to repeat, and nothing relies on its failure, give it "
        "Restart=on-failure, RestartSec=10 and StartLimitIntervalSec=0 in a drop-in"
    )


def can_delay(unit: str, predecessors: Collection[str]) -> bool:
    """Return whether a unit can wait for a provider without a cycle, and without delaying logins.

    ``predecessors`` are all units for which the provider waits, directly or not.
    """
    is_essential = is_needed_for_login(unit) or not is_ordinary(unit)
    return unit.endswith(".service") and unit not in predecessors and not is_essential


def order_settings(*providers: str) -> tuple[str, ...]:
    """Return the settings that wait for units. With ``Requires=``, their failure would spread."""
    names = " ".join(dict.fromkeys(providers))
    return "[Unit]", f"Wants={names}", f"After={names}"


def start_after(unit: str, *providers: str, predecessors: Collection[str] | None) -> Fix:
    """Return the fix that orders a service after other units, such as network-online.target.

    ``predecessors`` are all units for which the providers wait, or ``None`` if they are unknown.
    """
    if predecessors is not None and can_delay(unit, predecessors):
        return add_drop_in(START_AFTER, unit, *order_settings(*providers))
    return Fix.advice(
        f"give {unit} Wants= and After= for {', '.join(dict.fromkeys(providers))} in a drop-in, "
        "unless that creates an ordering cycle or delays your login"
    )


def start_timer_at_boot(timer: str, interval: str) -> Fix:
    """Return the fix that gives a timer its first trigger, one ``interval`` after each boot.

    A shorter delay would run the job more often than before, and loop a job that reboots the host.
    """
    fix = add_drop_in(FIRST_TRIGGER, timer, "[Timer]", f"OnBootSec={interval}")
    # A timer that has elapsed plans its next run only when it starts.
    return chain(fix, restart_units(timer)).with_note("the job may run at once")


def free_bind(socket: str) -> Fix:
    """Return the fix that lets a socket unit bind to an address before that exists."""
    return add_drop_in(FREE_BIND, socket, "[Socket]", "FreeBind=yes")
