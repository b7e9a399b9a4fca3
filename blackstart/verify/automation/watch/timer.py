"""Create the systemd units that start the nightly watch of a site, and its poll for reboots."""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from blackstart.errors import UsageError
from blackstart.linux.systemd import escape_specifiers, quote_argument, quote_unit_word
from blackstart.verify.automation import systemd
lazy from blackstart.verify.automation.watch.reboots import TIMER_INTERVAL_S

_DIRECTORY_KEY = "WorkingDirectory="
_INHERITED_VARIABLES = ("BLACKSTART_STATE", "BLACKSTART_SLOWNESS", "BLACKSTART_SUDO")


def watch_unit(site: str) -> str:
    """Return the name of a site's watch units, without a suffix."""
    return f"blackstart-watch@{site}"


def poll_unit(site: str) -> str:
    """Return the name of the units that poll a site's hosts for reboots, without a suffix."""
    return f"blackstart-boots@{site}"


def format_watch_service(
    site: str, directory: Path, command: Sequence[str], *, is_poll: bool = False
) -> str:
    """Return the text of a systemd service file of the watch. The nightly run waits for a poll.

    The exit codes for NO-GO and UNPROVEN count as success. Otherwise a watch that checks its own
    machine would report its own failed unit the next night. Raises ``UsageError`` for a path with a
    line break.
    """
    variables = [f"{it}={os.environ[it]}" for it in _INHERITED_VARIABLES if os.environ.get(it)]
    for text in (str(directory), *command, *variables):
        if not text.isprintable():
            raise UsageError(f"a systemd unit cannot contain the control character in {text!r}")
    environment = "".join(f"Environment={quote_unit_word(variable)}\n" for variable in variables)
    job, after = "Nightly verify", f" {poll_unit(site)}.service"
    if is_poll:
        job, after = "Poll for reboots", ""
    return f"""\
# Written by blackstart watch enable. To remove it: blackstart watch disable
[Unit]
Description={job} of the site {site}
After=network-online.target{after}
Wants=network-online.target

[Service]
Type=oneshot
{_DIRECTORY_KEY}{escape_specifiers(str(directory))}
{environment}{systemd.format_start(command)}
SuccessExitStatus=1 3
"""


def format_poll_timer(site: str) -> str:
    """Return the text of the timer that repeats the poll, beginning soon after each boot."""
    return f"""\
[Unit]
Description=Timer for the poll for reboots of the site {site}

[Timer]
OnActiveSec={TIMER_INTERVAL_S}
OnUnitInactiveSec={TIMER_INTERVAL_S}
AccuracySec=10

[Install]
WantedBy=timers.target
"""


def install_watch_timers(
    site: str, calendar: str, command: Sequence[str], poll_command: Sequence[str]
) -> None:
    """Install or replace the timers that run these commands in the current directory."""
    poll_service = format_watch_service(site, Path.cwd(), poll_command, is_poll=True)
    service = format_watch_service(site, Path.cwd(), command)
    timer = systemd.format_timer(f"Timer for the nightly verify of the site {site}", calendar)
    remove_watch_timers(site)
    systemd.install_timer(watch_unit(site), service, timer)
    systemd.install_timer(poll_unit(site), poll_service, format_poll_timer(site))


def remove_watch_timers(site: str) -> None:
    """Remove those of a site's timers that are installed."""
    for unit in filter(systemd.is_installed, (poll_unit(site), watch_unit(site))):
        systemd.remove_timer(unit)


def find_site_of_timer(inventory_file: Path) -> str | None:
    """Return the site whose watch service uses this inventory file, without loading the file."""
    argument = f" {quote_argument(f'--inventory={inventory_file}')} "
    for file in systemd.unit_directory().glob(f"{watch_unit('*')}.service"):
        with suppress(OSError, UnicodeDecodeError):
            if argument in file.read_text():
                return file.stem.partition("@")[2]
    return None


def installed_directory(site: str) -> Path | None:
    """Return the working directory of a site's watch service, or ``None`` if there is none."""
    try:
        lines = systemd.unit_files(watch_unit(site))[0].read_text().splitlines()
    except OSError, UnicodeDecodeError:
        return None
    values = (it.removeprefix(_DIRECTORY_KEY) for it in lines if it.startswith(_DIRECTORY_KEY))
    return next((Path(it.replace("%%", "%")) for it in values), None)
