"""A hypervisor's reader enters each guest that nobody else reads, several at a time."""

import json
import re
import threading
from contextlib import suppress

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.guest_shell import MAX_READ_S
from blackstart.errors import Rejected
from blackstart.observe.hoststate.guests import slow_reads
from blackstart.observe.hoststate.guests.model import GuestActivity
from blackstart.observe.hoststate.guests.scope import GuestInspectionScope
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.guest_reader import (
    AT_ONCE,
    HypervisorReader,
    guest_runner,
)
from blackstart.pace import longer_timeouts
from tests.support.sites.guests_without_ssh import site
from tests.support.states.host_states import state
from tests.support.states.hypervisor_states import BOOTED, container, vm


class Node:
    """Reports these guests, in each of which every command prints ``Linux``."""

    def __init__(self, *guests, together=1):
        self.guests = {guest.key: guest.model_dump() for guest in guests}
        self.commands, self.threads = [], set()
        self._barrier = threading.Barrier(together, timeout=60)

    def run(self, host, command, *, timeout_s, stdin=None):
        self.commands.append(command)
        if command == agent_runner.COMMAND:
            return CommandResult(0, "@@report " + json.dumps({"guests": self.guests}), "")
        self.threads.add(threading.get_ident())
        self._barrier.wait()
        return CommandResult(0, "Linux\n", "blackstart-exit-status:0\n")

    def read(self, inventory, enters_declared=True):
        reader = HypervisorReader(self, GuestInspectionScope(inventory, "a", enters_declared))
        return reader.add_guests(state(guests=tuple(self.guests)))


def test_hypervisor_probe_is_not_run_on_a_host_without_guests():
    node = Node()
    node.read(site())
    assert node.commands == []


def test_containers_are_read_in_parallel_up_to_the_limit():
    node = Node(*(container(id=str(101 + n)) for n in range(2 * AT_ONCE)), together=AT_ONCE)
    assert node.read(site()).guest_states.keys() == node.guests.keys()
    assert len(node.threads) == AT_ONCE


@pytest.mark.parametrize(
    ("guest", "options", "enters_declared"),
    [
        (container(), {"compare": {"enter_guests": False}}, True),
        (container(id="101"), {"ssh": True}, True),
        (container(id="101"), {}, False),
        (container(activity=GuestActivity(addresses=("192.0.2.2",))), {}, True),
        (container(is_temporary=True), {}, True),
        (vm(), {"kind": "qemu"}, True),
        (vm(BOOTED | {"agent": True}, is_windows=True), {"kind": "qemu"}, True),
    ],
    ids=["forbidden", "ssh", "own reader", "also a node", "copy", "no agent", "Windows"],
)
def test_excluded_guest_is_recorded_without_running_a_command_inside_it(
    guest, options, enters_declared
):
    node = Node(guest)
    assert guest.key in node.read(site(**options), enters_declared).hypervisor.value.guests
    assert node.commands == [agent_runner.COMMAND]


def test_no_read_in_a_virtual_machine_may_last_for_hours():
    node = Node()
    with longer_timeouts({"a": 8}), suppress(Rejected):
        guest_runner(node, "a", vm()).run("100", "true", timeout_s=1400)
    timeout_s = int(re.search(r"--timeout (\d+)", node.commands[0])[1])
    assert MAX_READ_S <= timeout_s < MAX_READ_S + 60


def test_guest_is_named_while_its_read_is_slow(monkeypatch):
    monkeypatch.setattr(slow_reads, "SLOW_READ_S", 0.0)
    lines = []
    is_reported = threading.Event()

    def progress(line):
        lines.append(line)
        is_reported.set()

    class SlowNode(Node):
        def run(self, host, command, **options):
            assert command == agent_runner.COMMAND or is_reported.wait(30)
            return super().run(host, command, **options)

    guest = container()
    node = SlowNode(guest)
    reader = HypervisorReader(node, GuestInspectionScope(site(), "a", True))
    reader.add_guests(state(guests=(guest.key,)), progress=progress)
    (line,) = lines
    assert guest.label in line
