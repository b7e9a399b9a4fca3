"""Change values in an inventory file, under a lock, and print the difference."""

import os
import re
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, date, datetime
from pathlib import Path
lazy import difflib

import click

from blackstart.cli.site import require_site
from blackstart.errors import InventoryError, UsageError
from blackstart.loader.edit import Keys, UnsupportedLayoutError, format_flow, set_value
from blackstart.loader.inventory import load, parse
from blackstart.model.site.document import did_you_mean
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.encodings import decode
from blackstart.runtime.files import locked, replacing
from blackstart.runtime.shipped import PACKAGE

_CODECS = ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")


def parse_last_day(text: str) -> str:
    """Validate the value of ``--until``. Raises ``UsageError``."""
    try:
        day = date.fromisoformat(text)
    except ValueError:
        raise UsageError(f"--until: {text!r} is not a valid date; write YYYY-MM-DD") from None
    if day < (today := datetime.now(UTC).date()):
        raise UsageError(f"--until: {day} is in the past; today is {today} (UTC)")
    return day.isoformat()


def load_editable(file: Path) -> Inventory:
    """Return an inventory that may be edited. Raises ``UsageError``."""
    inventory = load(file)
    require_site(inventory)
    if file.is_relative_to(PACKAGE):
        raise UsageError(f"{file} is part of blackstart; copy it, and give the copy as --inventory")
    return inventory


def load_host(file: Path, host: str) -> tuple[Inventory, Keys]:
    """Return an inventory that may be edited, and the path of a host's entry in it."""
    inventory = load_editable(file)
    hosts = [*inventory.nodes, *inventory.guests]
    if host not in hosts:
        raise UsageError(f"{file} has no node or guest '{host}'; {did_you_mean(host, hosts)}")
    return inventory, ("nodes" if host in inventory.nodes else "guests", host)


def change_file(file: Path, content: bytes, changes: Mapping[Keys, object]) -> Inventory:
    """Set values in an inventory, print the difference, and return the new inventory."""
    old = new = decode(content)
    try:
        for path, value in changes.items():
            new = set_value(new, path, value)
        inventory = parse(new, "")
        if new != old:
            save_inventory(file, content, new)
    except InventoryError as error:
        problems = (re.sub(r"^:\d+: ", "", problem) for problem in error.problems)
        raise UsageError(f"{file} was not changed: {'; '.join(problems)}") from None
    except (UnsupportedLayoutError, OSError) as error:
        reason = error.strerror if isinstance(error, OSError) else "its layout is not supported"
        lines = "".join(
            f"\n  delete {'.'.join(path)}"
            if value is None
            else f"\n  {path[-1]}: {format_flow(value)}  # under {'.'.join(path[:-1])}"
            for path, value in changes.items()
        )
        raise UsageError(f"{file} was not changed ({reason}); set this by hand:{lines}") from None
    diff = list(difflib.unified_diff(old.splitlines(), new.splitlines(), n=0, lineterm=""))[2:]
    click.echo("\n".join([f"changed {file}:", *diff]) if diff else f"{file} already has this")
    return inventory


@contextmanager
def locked_for_editing(file: Path) -> Iterator[None]:
    """Make other editors of an inventory wait. Saving replaces the file, so lock its directory."""
    with ExitStack() as stack:
        with suppress(OSError):  # the loader reports a missing file, and saving detects a change
            stack.enter_context(locked(file.resolve(strict=True).parent))
        yield


def save_inventory(file: Path, old: bytes, text: str) -> None:
    """Replace the content ``old``, and keep the encoding, owner and mode. Raises ``OSError``."""
    codec = next(name for name in _CODECS if old.endswith(decode(old).encode(name)))
    new = old.removesuffix(decode(old).encode(codec)) + text.encode(codec)
    if not (file.stat().st_mode & 0o222 and os.access(file, os.W_OK)):
        raise PermissionError(0, "it is read-only")
    if file.read_bytes() != old:
        raise OSError(0, "another program has just changed it")
    try:
        with replacing(file.resolve(), 0o600) as stream:
            status = file.stat()
            os.fchown(stream.fileno(), status.st_uid, status.st_gid)
            shutil.copystat(file, stream.name)
            stream.write(new)
    except PermissionError:  # this user cannot create a file there with that owner and group
        with file.open("r+b") as stream:
            stream.seek(len(old))
            stream.write(b"\n" * (len(new) - len(old)))  # a full disk fails here, without harm
            stream.seek(0)
            stream.write(new)
            stream.truncate()
            os.fsync(stream.fileno())
