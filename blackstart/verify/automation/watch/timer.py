"""Create the systemd service and timer that start the nightly watch of a site."""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from blackstart.errors import UsageError
from blackstart.linux.systemd import escape_specifiers, quote_argument, quote_unit_word
from blackstart.verify.automation import systemd

_DIRECTORY_KEY = "WorkingDirectory="
_INHERITED_VARIABLES = ("BLACKSTART_STATE", "BLACKSTART_SLOWNESS", "BLACKSTART_SUDO")


def watch_unit(site: str) -> str:
    """Return the name of a site's watch units, without a suffix."""
    return f"blackstart-watch@{site}"


def format_watch_service(site: str, directory: Path, command: Sequence[str]) -> str:
    """Return the text of the watch's systemd service file.

    The exit codes for NO-GO and UNPROVEN count as success. Otherwise a watch that checks its own
    machine would report its own failed unit the next night. Raises ``UsageError`` for a path with a
    line break.
    """
    variables = [f"{it}={os.environ[it]}" for it in _INHERITED_VARIABLES if os.environ.get(it)]
    for text in (str(directory), *command, *variables):
        if not text.isprintable():
            raise UsageError(f"a systemd unit cannot contain the control character in {text!r}")
    environment = "".join(f"Environment={quote_unit_word(variable)}\n" for variable in variables)
    program, *arguments = command
    return f"""\
# Written by blackstart watch enable. To remove it: blackstart watch disable
[Unit]
Description=Nightly verify of the site {site}
After=network-online.target
Wants=network-online.target

[Service]
Type=oneshot
{_DIRECTORY_KEY}{escape_specifiers(str(directory))}
{environment}ExecStart={quote_unit_word(program)} {" ".join(map(quote_argument, arguments))}
SuccessExitStatus=1 3
"""


def install_watch_timer(site: str, calendar: str, command: Sequence[str]) -> None:
    """Install or replace the timer that runs ``command`` in the current directory."""
    service = format_watch_service(site, Path.cwd(), command)
    timer = systemd.format_timer(f"Timer for the nightly verify of the site {site}", calendar)
    if systemd.is_installed(watch_unit(site)):
        systemd.remove_timer(watch_unit(site))
    systemd.install_timer(watch_unit(site), service, timer)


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
