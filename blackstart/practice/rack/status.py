"""The state of the rack on this host."""

import subprocess
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import Any
from urllib.parse import urlencode

from blackstart.model.faults.drift_mark import MARK, print_marker_command
from blackstart.practice.rack import client, record, ssh
from blackstart.practice.rack.errors import RackError, RackPrerequisiteError
from blackstart.practice.rack.reachability import readiness_ports
from blackstart.practice.rack.record import RunningRackRecord
from blackstart.practice.rack.topology import TOPOLOGIES, RackGuest, RackMachine
from blackstart.runtime.failures import describe_failure
from blackstart.runtime.invocation import blackstart_command

DRIFT_S = 15.0
REPEATED = "cat /run/blackstart-rack/guests/*/repeated 2>/dev/null; true"
"""A shell command that prints a guest's name once for each time that its start was retried."""


@dataclass(frozen=True, slots=True)
class RackStatus:
    """The state of the rack, for ``blackstart rack status``.

    - ``machines``: empty if the controller does not answer.
    - ``drift``: the misconfiguration that an incident replay has applied, if any.
    - ``drift_unread``: why that could not be determined.
    - ``repeated``: for each guest, how often its start had to be retried.
    - ``silent``: the machines and guests that do not answer yet, while the rack is not ready.
    """

    record: RunningRackRecord | None
    machines: dict[str, dict[str, Any]]
    kvm: bool
    problem: str
    drift: str = ""
    drift_unread: str = ""
    repeated: Mapping[str, int] = field(default_factory=dict)
    silent: tuple[str, ...] = ()

    @property
    def healthy(self) -> bool:
        """Whether the rack is up and ready, every machine is on, and no drift is known to be
        applied.
        """
        if self.drift:
            return False
        on = [machine["power"] == "On" for machine in self.machines.values()]
        return self.record is not None and self.record.phase == "ready" and bool(on) and all(on)

    def as_json(self) -> dict[str, Any]:
        """Return the status as JSON data with stable keys."""
        entry = self.record
        return {
            "up": entry is not None and entry.is_controller_running,
            "healthy": self.healthy,
            "phase": entry.phase if entry else "down",
            "topology": entry.topology if entry else None,
            "clone": entry.clone if entry else None,
            "home": entry.home if entry else None,
            "saved": entry is not None and entry.home_directory().saved_state_marker.exists(),
            "kvm": self.kvm,
            "machines": self.machines,
            "problem": self.problem or None,
            "drift": self.drift or None,
            "drift_unread": self.drift_unread or None,
            "repeated_starts": dict(self.repeated),
            "silent": list(self.silent),
        }

    def as_text(self) -> str:
        """Format the status for the terminal."""
        if self.record is None:
            return "no rack is up"
        lines = [f"rack '{self.record.topology}' of {self.record.clone}: {self.record.phase}"]
        lines += [
            f"  {name:6} {machine['power']:3}  {machine['address']:12} {machine['bmc']}"
            for name, machine in self.machines.items()
        ]
        lines += [
            f"the emulator of {name} crashed, which cut its power ({machine['crashes']} so far)"
            for name, machine in self.machines.items()
            if machine.get("crashes")
        ]
        lines += [
            f"{name} failed to start and was started again ({count} so far)"
            for name, count in self.repeated.items()
        ]
        if self.silent:
            lines.append(f"no answer from {', '.join(self.silent)}")
        if self.drift:
            lines.append(
                f"the drift {self.drift} is applied; run: {blackstart_command('rack reset')}"
            )
        if self.drift_unread:
            lines.append(
                "could not read whether a deliberate misconfiguration is applied: "
                f"{self.drift_unread}"
            )
        return "\n".join([*lines, self.problem] if self.problem else lines)


def read_status() -> RackStatus:
    """Return the status from the run-time record and the controller, without raising for a broken
    rack.
    """
    entry = record.read()
    if entry is None:
        return RackStatus(None, {}, kvm=False, problem="")
    try:
        answer = client.call("GET", "/")
    except RackError as error:
        return RackStatus(entry, {}, kvm=entry.kvm, problem=str(error))
    machines = {
        machine.name: {
            **answer["machines"][machine.name],
            "address": str(machine.address),
            "bmc": f"https://{machine.bmc_address}/redfish/v1/",
        }
        for machine in TOPOLOGIES[entry.topology].machines
    }
    return RackStatus(entry, machines, kvm=bool(answer["kvm"]), problem="")


def add_machine_details(now: RackStatus) -> RackStatus:
    """Add what only the machines know to a status: the applied drift and retried guest starts."""
    with ThreadPoolExecutor(max_workers=1) as beside:
        starts = beside.submit(add_retried_starts, now)
        told = add_applied_drift(now)
    return replace(told, repeated=starts.result().repeated, silent=starts.result().silent)


def add_applied_drift(now: RackStatus) -> RackStatus:
    """Add to a status which misconfiguration an incident replay has applied, if any.

    The marker file is on the last machine, and is read only if the rack is ready and that machine
    is on. Takes at most 15 s, and does not raise for a broken rack.
    """
    entry = now.record
    if entry is None:
        return now
    keeper = TOPOLOGIES[entry.topology].machines[-1]
    power = now.machines.get(keeper.name, {}).get("power", "not known")
    if entry.phase != "ready" or power != "On":
        why = f"the rack is {entry.phase}, and the power state of {keeper.name} is {power}"
        return replace(now, drift_unread=why)
    try:
        done = ssh.run(
            entry.home_directory(), keeper.address, print_marker_command(MARK), timeout=DRIFT_S
        )
    except subprocess.TimeoutExpired:
        return replace(now, drift_unread=f"{keeper.name} gave no answer within {DRIFT_S:.0f} s")
    if done.returncode != 0:
        reason = describe_failure(done.returncode, done.stderr)
        return replace(now, drift_unread=f"{keeper.name}: {reason}")
    return replace(now, drift=done.stdout.strip())


def add_retried_starts(now: RackStatus) -> RackStatus:
    """Add to a status how often each guest's start was retried.

    If the rack is not ready, add the hosts that do not answer instead. Takes at most 15 s, and does
    not raise for a broken rack.
    """
    entry = now.record
    if entry is None or not now.machines:
        return now
    topology = TOPOLOGIES[entry.topology]
    if entry.phase != "ready":
        names = list(readiness_ports(topology))
        try:
            query = urlencode([("name", name) for name in names])
            opened = client.call("GET", f"/doors?{query}")["open"]
        except RackError:
            return now
        return replace(now, silent=tuple(name for name in names if name not in opened))

    def retried_units_of(machine: RackMachine) -> list[str]:
        try:
            done = ssh.run(entry.home_directory(), machine.address, REPEATED, timeout=DRIFT_S)
        except subprocess.TimeoutExpired:
            return []
        return done.stdout.split()

    hosts = [
        machine
        for machine in topology.machines
        if topology.guests_of(machine.name) and now.machines[machine.name]["power"] == "On"
    ]
    with ThreadPoolExecutor(max_workers=len(topology.machines)) as pool:
        return replace(now, repeated=Counter(chain(*pool.map(retried_units_of, hosts))))


def running_host(name: str) -> tuple[RunningRackRecord, RackMachine, RackGuest | None]:
    """Return the rack's record and the named machine, or the named guest with its machine.

    Raises `RackPrerequisiteError` if no rack is up or it has no such machine or guest.
    """
    entry = record.read()
    if entry is None or not entry.is_controller_running:
        raise RackPrerequisiteError("no rack is up", blackstart_command("rack up"))
    topology = TOPOLOGIES[entry.topology]
    for machine in topology.machines:
        if machine.name == name:
            return entry, machine, None
        for guest in topology.guests_of(machine.name):
            if guest.name == name:
                return entry, machine, guest
    known = [machine.name for machine in topology.machines]
    names = ", ".join([*known, *(guest.name for guest in topology.guests)])
    raise RackPrerequisiteError(
        f"the rack has no machine or guest '{name}'", f"name one of: {names}"
    )
