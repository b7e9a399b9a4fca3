"""A hypervisor's reader enters each guest that nobody else reads, several at a time."""

import json
import threading

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate import remote
from blackstart.observe.hoststate.guests.model import GuestActivity
from blackstart.observe.hoststate.guests.reader import AT_ONCE, HypervisorReader
from blackstart.observe.hoststate.guests.scope import GuestInspectionScope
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
        if command == remote.COMMAND:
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
    assert node.commands == [remote.COMMAND]
