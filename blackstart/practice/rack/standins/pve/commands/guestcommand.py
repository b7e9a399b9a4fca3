"""The common part of ``qm`` and ``pct``, which work on this node's own files."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Mapping
from typing import TextIO

from ..accounts import ROOT
from ..configchange import change_config, unlock
from ..configkeys import GuestKind
from ..errors import BadParameters, PveCommandError
from ..guests import GuestId
from ..node import FakeProxmoxNode, this_node
from ..power import Work, shutdown, start, stop, task_kind, vitals_of
from ..restoring import destroy
from ..tasks import OK

FAILED = 255
"""Exit code of Perl's ``die``, Proxmox VE's for every failure."""
WITH_OPTIONS = ("set", "create", "restore", "destroy", "exec", "guest cmd", "guest exec")
"""The subcommands that parse the arguments after the guest's id themselves."""
Options = argparse.Namespace
Action = Callable[[FakeProxmoxNode, GuestId, Options], None]


def run(kind: GuestKind, program: str, own: Mapping[str, Action], arguments: list[str]) -> int:
    """Run one command; a refusal is printed, exit code 255."""
    actions = {**COMMON, **own}
    if arguments[:1] == ["guest"]:  # its second word is a command too
        arguments = [" ".join(arguments[:2]), *arguments[2:]]
    if arguments[:1] and arguments[0] in WITH_OPTIONS:
        arguments, changes = arguments[:2], arguments[2:]
    else:
        changes = []
    parser = argparse.ArgumentParser(prog=program)
    commands = parser.add_subparsers(dest="command", required=True)
    for name in actions:
        _add_arguments(commands.add_parser(name), name)
    options = parser.parse_args(arguments)
    options.changes = changes
    node = this_node()
    guest = node.guests.guest_on_this_node(getattr(options, "vmid", 0), kind)
    try:
        actions[options.command](node, guest, options)
    except BadParameters as error:
        for name, text in error.errors.items():
            print(f"400 Parameter verification failed.\n{name}: {text.strip()}", file=sys.stderr)
        return FAILED
    except PveCommandError as error:
        print(error.text, file=sys.stderr)
        return FAILED
    return 0


def _add_arguments(parser: argparse.ArgumentParser, command: str) -> None:
    if command == "list":
        return
    parser.add_argument("vmid", type=int)
    if command in ("shutdown", "reboot"):
        parser.add_argument("--timeout", type=int)
    if command == "shutdown":
        parser.add_argument("--forceStop", dest="force", type=int, choices=(0, 1), default=0)


def run_as_task(node: FakeProxmoxNode, guest: GuestId, verb: str, work: Work) -> None:
    """Run ``work`` as a Proxmox VE task.

    Raises ``PveCommandError`` with its exit status if it fails.
    """
    kind = task_kind(guest, verb)
    status = node.tasks.run(kind, str(guest.vmid), ROOT, work, _print)
    if status.startswith("WARNINGS: "):
        _print(f"Task finished with {status.removeprefix('WARNINGS: ')} warning(s)!")
    elif status != OK:
        raise PveCommandError(status)


def _print(line: str) -> None:
    print(line, flush=True)


def write_raw_output(text: str, stream: TextIO) -> None:
    """Write a guest's output to a stream, byte for byte."""
    stream.flush()
    stream.buffer.write(text.encode(errors="surrogateescape"))


def _start_guest(node: FakeProxmoxNode, guest: GuestId, _options: Options) -> None:
    node.membership().require_quorum()
    run_as_task(node, guest, "start", start(node, guest))


def _stop_guest(node: FakeProxmoxNode, guest: GuestId, _options: Options) -> None:
    run_as_task(node, guest, "stop", stop(node, guest))


def _shut_down_guest(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    work = shutdown(node, guest, timeout_s=options.timeout, force=bool(options.force))
    run_as_task(node, guest, "shutdown", work)


def _reboot_guest(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    if not vitals_of(node, guest).running:
        raise PveCommandError(f"VM {guest.vmid} not running")
    run_as_task(node, guest, "shutdown", shutdown(node, guest, timeout_s=options.timeout))
    run_as_task(node, guest, "start", start(node, guest))


def _print_status(node: FakeProxmoxNode, guest: GuestId, _options: Options) -> None:
    node.guests.config(guest)
    print(f"status: {'running' if vitals_of(node, guest).running else 'stopped'}")


def _print_config(node: FakeProxmoxNode, guest: GuestId, _options: Options) -> None:
    config = node.guests.config(guest).with_pending_applied()
    for key in sorted(config.values):
        print(f"{key}: {config.values[key]}")


def parse_options(options: Options) -> dict[str, str]:
    """Parse ``--key value`` and ``--key=value`` options into a dictionary."""
    given: dict[str, str] = {}
    words = iter(options.changes)
    for word in words:
        key, equals, value = word.lstrip("-").partition("=")
        given[key] = value if equals else next(words, "")
    return given


def _set_options(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    given = parse_options(options)
    if not given:
        raise PveCommandError("no options specified")
    shown = " ".join(f"-{key} {value}" for key, value in given.items())
    print(f"update {guest.title}: {shown}", flush=True)
    delete = frozenset(given.pop("delete", "").replace(",", " ").split())
    change_config(node, guest, given, delete)


def _unlock_guest(node: FakeProxmoxNode, guest: GuestId, _options: Options) -> None:
    unlock(node, guest)


def _destroy_guest(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    unreferenced = parse_options(options).get("destroy-unreferenced-disks") == "1"
    run_as_task(node, guest, "destroy", destroy(node, guest, unreferenced=unreferenced))


COMMON: Mapping[str, Action] = {
    "destroy": _destroy_guest,
    "start": _start_guest,
    "stop": _stop_guest,
    "shutdown": _shut_down_guest,
    "reboot": _reboot_guest,
    "status": _print_status,
    "config": _print_config,
    "set": _set_options,
    "unlock": _unlock_guest,
}
