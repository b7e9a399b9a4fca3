"""The options of ``verify --twin`` that try a change."""

from pathlib import Path
from typing import Any

import click

from blackstart.copies.twin.change.model import TwinChangeCommand
from blackstart.errors import UsageError
lazy from blackstart.copies.twin.change import sandbox
lazy from blackstart.predict.upgrades.registry import OciImageReference

OPTIONS = (
    click.option(
        "--change-script",
        metavar="FILE",
        type=click.Path(exists=True, dir_okay=False, path_type=Path),
        help="With --twin: run this script as root in the copy, then compare, reboot and compare.",
    ),
    click.option(
        "--change-command",
        metavar="COMMAND",
        help=(
            "Like --change-script, but run this shell command, such as 'ansible-playbook "
            "site.yml', on this computer, where it can reach only the copy."
        ),
    ),
    click.option(
        "--change-port",
        metavar="PORT",
        type=click.IntRange(1, 65535),
        multiple=True,
        help="Let --change-command reach this new TCP port of the copy. Can be repeated.",
    ),
    click.option(
        "--change-timeout",
        metavar="SECONDS",
        type=click.IntRange(min=1),
        help="Stop a change that runs longer. Default: 1800, or 5400 without KVM.",
    ),
    click.option(
        "--download-packages",
        is_flag=True,
        help="For a change: download what the copy's apt requests from the host's sources.",
    ),
    click.option(
        "--download-image",
        metavar="IMAGE",
        multiple=True,
        help="For a change: download this image into the copy's Docker. Can be repeated.",
    ),
)
_DETAILS = ("change_port", "change_timeout", "download_packages", "download_image")


def take_change(given: dict[str, Any], *, twin: bool, upgrade: bool) -> TwinChangeCommand | None:
    """Remove a change's options from a command's arguments.

    Raises ``UsageError``, and ``Refusal`` if this computer cannot isolate the command.
    """
    script, command = given.pop("change_script", None), given.pop("change_command", None)
    details = {name: given.pop(name, None) for name in _DETAILS}
    if script is None and command is None:
        if stray := next((name for name, value in details.items() if value), None):
            option = f"--{stray.replace('_', '-')}"
            raise UsageError(f"{option} needs a change; add --change-script or --change-command")
        return None
    option = "--change-script" if script else "--change-command"
    if script and command is not None:
        raise UsageError("give --change-script or --change-command, not both")
    if not twin:
        raise UsageError(f"{option} needs a twin; add --twin")
    if upgrade:
        raise UsageError(f"give {option} or --before upgrade, not both")
    if not (script.read_bytes() if script else command).strip():
        raise UsageError(f"{option}: {script or 'the command'} is empty")
    if script and details["change_port"]:
        raise UsageError("--change-port is for --change-command; a script runs in the twin")
    change = TwinChangeCommand(
        script=script,
        command=command or "",
        ports=details["change_port"] or (),
        packages=bool(details["download_packages"]),
        images=details["download_image"] or (),
        timeout_s=details["change_timeout"],
    )
    _check_before_boot(change)
    return change


def _check_before_boot(change: TwinChangeCommand) -> None:
    for image in change.images:
        try:
            OciImageReference.parse(image)
        except ValueError as error:
            raise UsageError(f"--download-image: {error}; write NAME[:TAG]") from None
    if change.command:
        sandbox.require_support()
