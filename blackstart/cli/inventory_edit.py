"""``blackstart inventory allow`` and ``sudo-password``: change one setting of one host."""

import getpass
import os
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from blackstart.cli.inventory_file import change_file, load_host, locked_for_editing, parse_last_day
from blackstart.cli.options import INVENTORY
from blackstart.errors import BlackstartError, UsageError
from blackstart.loader.document import read_yaml
from blackstart.model.faults.parameters import ALL
from blackstart.model.faults.table import faults
from blackstart.model.site.consent_entry import AFTER_RESTART, PODS, Consent
from blackstart.model.site.consent_hint import allows_any_unit
from blackstart.model.site.document import did_you_mean, section
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.encodings import decode
from blackstart.runtime.directories import sudo_password_directory
from blackstart.runtime.permissions import DIRECTORY, private_directory, write_private
from blackstart.runtime.redaction import SHORTEST, register_secret
lazy from blackstart.connect.access import SUDO_S, fresh_sudo_login
lazy from blackstart.drivers.sudo import RootAccessMode

_LISTS = ("units", "exclude_units", "protocols")


@click.command()
@click.argument("host")
@click.argument("fault")
@click.option("--until", required=True, metavar="YYYY-MM-DD", help="The consent's last day.")
@click.option(
    "--units",
    multiple=True,
    metavar="UNIT",
    help="Add units or containers to the consent; separate them with commas, or repeat this.",
)
@click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="KEY=VALUE",
    help="Set another key of the consent, such as max_duration=5m; can be repeated.",
)
@INVENTORY
def allow(  # noqa: PLR0913, PLR0917
    host: str,
    fault: str,
    until: str,
    units: tuple[str, ...],
    settings: tuple[str, ...],
    inventory_file: str,
) -> None:
    """Allow FAULT on HOST until a date.

    This edits the inventory, and prints the change. An existing consent keeps every key that you do
    not give, and its lists gain the names that you give. If it has expired, those names replace its
    units or protocols. The rest of the file is not reformatted, and no other consent changes.

    \b
      blackstart inventory allow nas reboot --until 2030-12-31
      blackstart inventory allow web service-stop --until 2030-12-31 --units nginx,redis
    """
    file = Path(inventory_file)
    with locked_for_editing(file):
        inventory, place = load_host(file, host)
        if fault not in faults():
            raise UsageError(f"there is no fault '{fault}'; {did_you_mean(fault, faults())}")
        path = (*place, "may_break", fault)
        content = file.read_bytes()
        present = kept = section(read_yaml(decode(content)).data, *path)
        old = inventory.may_break(host).get(fault)
        if old and old.until < datetime.now(UTC).date():
            old, kept = None, {**present, "units": [], "protocols": []}
        keys: dict[str, Any] = {"until": parse_last_day(until)}
        typed: dict[str, Any] = {}
        for setting in (*(f"units={names}" for names in units), *settings):
            keys |= _parse_setting(setting, {**kept, **keys})
            typed |= _parse_setting(setting, typed)
        is_for_some = ALL not in typed.get("units", [ALL])
        if old and ALL in old.units and is_for_some and keys["until"] > str(old.until):
            raise UsageError(
                f"{file} was not changed: this would extend `units: {ALL}` beyond {old.until}; "
                f"keep that date, or add {ALL} to --units"
            )
        changes = {(*path, key): value for key, value in keys.items()} if present else {path: keys}
        consent = change_file(file, content, changes).may_break(host)[fault]
    if not present and allows_any_unit(fault, consent):
        click.echo("without --units, your own scenarios may break any unit")


def _parse_setting(setting: str, present: Mapping[str, Any]) -> dict[str, object]:
    """Return the new value of a consent's key. The inventory's loader validates it."""
    key, equals, text = setting.partition("=")
    known = [name for name in Consent.model_fields if name != "until"]
    if key not in known:
        raise UsageError(f"--set: there is no key '{key}' to set; {did_you_mean(key, known)}")
    if not equals:
        raise UsageError(f"--set: {key} needs a value; write {key}=VALUE")
    if key in (AFTER_RESTART, PODS):
        return {key: {"true": True, "false": False}.get(text, text)}
    if key not in _LISTS:
        return {key: text}
    old = present.get(key) or []
    names = [old] if isinstance(old, str) else old
    added = [name for name in dict.fromkeys(re.split(", *", text)) if name not in names]
    return {key: [*names, *added] if added else old}


@click.command("sudo-password")
@click.argument("host")
@INVENTORY
def sudo_password(host: str, inventory_file: str) -> None:
    """Store HOST's sudo password for unattended runs.

    The password is prompted for, or read from standard input, and tested on the host. It is saved
    in a file that only you can read, below ~/.local/state/blackstart, and the host's `ssh:` section
    gets a reference to that file. A host without its own section gets a copy of the site's.

    Exit code 0: stored, or not needed; 1: sudo refused; 2: usage error; 3: the login failed.
    """
    file = Path(inventory_file)
    inventory, place = load_host(file, host)
    if (password := _ask_for_password(inventory, host)) is None:
        click.echo(f"blackstart needs no sudo password on {host}; nothing was changed")
        return
    directory = sudo_password_directory()
    private_directory(directory)
    directory.chmod(DIRECTORY)
    address = (inventory.nodes.get(host) or inventory.guests[host]).address
    secret = directory / f"{host}.{inventory.site}@{address}"
    write_private(secret, f"{password}\n".encode())
    click.echo(f"sudo on {host} accepted the password")
    click.echo(f"saved it as plain text that only you and root can read, in {secret}")
    with locked_for_editing(file):
        content = file.read_bytes()
        data = read_yaml(decode(content)).data
        # A host's section replaces the site's, and inherits nothing from it.
        has_own = isinstance(section(data, *place).get("ssh"), dict)
        keys = {**({} if has_own else section(data, "ssh")), "sudo_password": f"file:{secret}"}
        change_file(file, content, {(*place, "ssh", key): value for key, value in keys.items()})


def _ask_for_password(inventory: Inventory, host: str) -> str | None:
    """Return a password that sudo on the host accepts, or ``None`` if it needs none."""
    with fresh_sudo_login(inventory, host) as login:
        if login is None:
            return None
        password, privilege = None, login.privilege(timeout_s=SUDO_S)
        if privilege is RootAccessMode.NEEDS_PASSWORD:
            try:
                prompt = f"[sudo] password for {login.user} on {host}: "
                password = getpass.getpass(prompt) if os.isatty(0) else input().rstrip("\r")
            except EOFError:
                raise UsageError("no password was given; nothing was changed") from None
            if len(password) < SHORTEST:
                raise UsageError(f"a stored password needs at least {SHORTEST} characters")
            register_secret(password)
            login.sudo.use_password(password)
            privilege = login.privilege(timeout_s=SUDO_S)
    if not privilege.uses_sudo and privilege is not RootAccessMode.ROOT:
        raise BlackstartError(f"{login.user} on {host} {privilege.value}; nothing was changed")
    return password
