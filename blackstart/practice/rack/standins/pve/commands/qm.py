"""``qm``: QEMU guests of this node."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping

from .. import agent
from ..configchange import require_valid_values
from ..errors import BadParameters, PveCommandError
from ..guests import GuestId
from ..guestviews import guest_list_row
from ..node import FakeProxmoxNode
from ..restoring import restore
from ..runtime import STOPPED
from .guestcommand import Action, Options, parse_options, run, run_as_task, write_raw_output

EXEC_S = 30
"""Proxmox VE's own limit for a command in a guest."""
UNLIMITED_S = 24 * 3600
STDIN_BYTES = 2**20
_ROW = "{:>10} {:<20} {:<10} {:<10} {:>12} {:<10}"


def main(arguments: list[str]) -> int:
    """Entry point of ``qm``."""
    return run("qemu", "qm", OWN, arguments)


def _restore_vm(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    """Run ``qm create``, which the stand-in supports only for restoring a backup."""
    given = parse_options(options)
    archive, store = given.pop("archive", ""), given.pop("storage", "local")
    if not archive:
        raise PveCommandError("this stand-in creates no guest without a backup")
    require_valid_values("qemu", given)
    run_as_task(node, guest, "restore", restore(node, guest, archive, store, given))


def _query_agent(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    if options.changes != ["network-get-interfaces"]:
        raise PveCommandError(f"this stand-in's agent does not know {' '.join(options.changes)}")
    _print_json(agent.interfaces(node, guest))


def _exec_in_vm(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    """Run ``qm guest exec [--timeout SECONDS] [--pass-stdin 1] -- COMMAND``; always
    exits with 0.
    """
    words = []
    if "--" in options.changes:
        end = options.changes.index("--")
        options.changes, words = options.changes[:end], options.changes[end + 1 :]
    given = parse_options(options)
    timeout_s = int(given.pop("timeout", EXEC_S)) or UNLIMITED_S
    passed = given.pop("pass-stdin", "0") == "1"
    if given:
        raise PveCommandError(f"this stand-in does not know --{', --'.join(given)}")
    if not words:
        raise BadParameters({"extra-args": "No command given"})
    stdin = sys.stdin.buffer.read(STDIN_BYTES + 1) if passed else b""
    if len(stdin) > STDIN_BYTES:
        raise PveCommandError("'input-data' (STDIN) is limited to 1 MiB, aborting")
    answer = agent.execute(node, guest, words, timeout_s, stdin)
    if "exited" not in answer:
        print("timeout reached, returning pid", file=sys.stderr)
    _print_json(answer)


def _print_json(answer: object) -> None:
    write_raw_output(
        json.dumps(answer, indent=3, sort_keys=True, ensure_ascii=False) + "\n", sys.stdout
    )


def _list_vms(node: FakeProxmoxNode, _guest: GuestId, _options: Options) -> None:
    vitals = node.runtime.vitals()
    rows = [
        guest_list_row(guest, config, vitals.get(guest.vmid, STOPPED))
        for guest, config in node.guests.configs(node.name, "qemu")
    ]
    if rows:
        print(_ROW.format("VMID", "NAME", "STATUS", "MEM(MB)", "BOOTDISK(GB)", "PID"))
    for row in rows:
        memory_mib, disk_gib = row["maxmem"] // 2**20, f"{row['maxdisk'] / 2**30:.2f}"
        pid = row.get("pid") or 0
        print(_ROW.format(row["vmid"], row["name"], row["status"], memory_mib, disk_gib, pid))


OWN: Mapping[str, Action] = {
    "list": _list_vms,
    "create": _restore_vm,
    "guest cmd": _query_agent,
    "guest exec": _exec_in_vm,
}
