"""The ``GuestControl`` for Proxmox VE.

Pitfalls of this API:

- An empty list proves nothing: a token without the privilege gets one.
- ``cluster/resources`` shows a dead node's guests as ``running`` for about five minutes, so a
  status is trusted only from the node itself.
- A POST that returns 200 has only queued a task; the task's exit status is the result.
"""

import re
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal, Protocol

from blackstart.drivers.base import Clock
from blackstart.drivers.proxmox import responses
from blackstart.drivers.proxmox.access import ONE_CLUSTER, append_grant_command
from blackstart.drivers.proxmox.api import ProxmoxClientProtocol
from blackstart.drivers.proxmox.pvesh import prefetch, workers_for
from blackstart.drivers.time import wait_for
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.hypervisors.guest_tools import Kind
from blackstart.model.results.cause import offline_node_cause
from blackstart.model.site.inventory import Guest
from blackstart.model.snapshots.facts import GuestFacts, Observed, unknown_fact, unknown_record
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.model.values.observed import propagate_unknown
from blackstart.pace import paced

# --- Reading the facts of one guest from its node

RESOURCES = "cluster/resources"
# The error for a guest that is off or whose agent does not answer (qemu-server, Agent.pm,
# QMPClient.pm). It is a fact about the guest, not a failed request.
_AGENT_SILENT = re.compile(r"^500 .*(is not running|'guest-[a-z-]+' failed - got timeout)$")


class GuestReference(Protocol):
    """Anything that identifies a Proxmox VE guest by kind, vmid and declared node."""

    @property
    def kind(self) -> Kind | None:
        """Return whether the guest is a virtual machine (``qemu``) or a container (``lxc``)."""

    @property
    def vmid(self) -> int | None:
        """Return the guest's number, which is unique in the cluster."""

    @property
    def node(self) -> str:
        """Return the node to query if the cluster does not list the guest."""


@dataclass(frozen=True, slots=True)
class GuestLocation:
    """The node that a guest is on, and the guest's API path.

    ``seen`` is false if the cluster did not list the guest, so that the node is the declared one.
    """

    node: str
    path: str
    seen: bool


class _ClusterResources:
    """A snapshot of ``cluster/resources``: the state of each node and the node of each guest."""

    def __init__(self, api: ProxmoxClientProtocol) -> None:
        resources = responses.require_object_list(api.get(RESOURCES), RESOURCES)
        with responses.reject_malformed(RESOURCES):
            self.nodes = responses.parse_node_states(resources)
            self.places = responses.parse_guest_nodes(resources)


class ProxmoxGuestReader:
    """A reader of guest facts for one snapshot; it lists guests once and skips dead nodes."""

    def __init__(self, api: ProxmoxClientProtocol) -> None:
        self._api = api
        self._lock = threading.Lock()
        self._cluster: _ClusterResources | DriverError | None = None
        self._silent: dict[str, DriverError] = {}

    def locate(self, guest: GuestReference) -> GuestLocation:
        """Locate a guest: on the node that the cluster reports, or else on the declared one.

        Raises ``Unreachable`` if that node is offline, and any error of the request.
        """
        cluster = self._cached_cluster()
        shown = cluster.places.get((guest.kind or "", guest.vmid or 0))
        node = shown or guest.node
        state = cluster.nodes.get(node)
        if state == "offline":
            away = Unreachable(
                f"{node} is offline, so the cluster's data about its guests is out of date"
            )
            away.because = offline_node_cause(node)
            raise away
        if state is None:
            raise Rejected(
                f"{RESOURCES} does not list the node {node}: either the API token lacks "
                f"Sys.Audit on /nodes/{node}, or the node is not in the cluster that answered; "
                f"{ONE_CLUSTER}"
            )
        return GuestLocation(node, f"nodes/{node}/{guest.kind}/{guest.vmid}", shown is not None)

    def read(self, guest: GuestReference) -> GuestFacts:
        """Read the facts of one guest; an unreadable fact has an error."""
        try:
            place = self.locate(guest)
        except DriverError as error:
            return unknown_record(GuestFacts, f"api GET {RESOURCES}", error)
        inside = "agent/network-get-interfaces" if guest.kind == "qemu" else "interfaces"
        prefetch(self._api, *(f"{place.path}/{it}" for it in ("status/current", "config", inside)))
        status = self._fetch_fact(place, "status/current", _parse_status)
        config = self._fetch_fact(
            place, "config", lambda answer: responses.require_object(answer, "config")
        )
        booted, interfaces = self._boot_state_and_addresses(place, guest, status)
        return GuestFacts(
            node=self._node_fact(place, guest, status),
            status=status,
            onboot=_derive_fact(config, responses.starts_on_boot),
            config=_derive_fact(config, responses.redacted_config_strings),
            booted=booted,
            interfaces=interfaces,
        )

    def _cached_cluster(self) -> _ClusterResources:
        with self._lock:
            if self._cluster is None:
                try:
                    self._cluster = _ClusterResources(self._api)
                except DriverError as error:
                    self._cluster = error
            if isinstance(self._cluster, DriverError):
                raise self._cluster
            return self._cluster

    def _fetch_fact[T](
        self, place: GuestLocation, what: str, read: Callable[[Any], T]
    ) -> Observed[T]:
        path = f"{place.path}/{what}"
        source = f"api GET {path}"
        try:
            for subject in (place.node, place.path):
                if subject in self._silent:
                    raise self._silent[subject]
            answer = self._api.get(path)
            with responses.reject_malformed(what):
                return Observed(source=source, value=read(answer))
        except Unreachable as error:
            self._silent[place.node] = error
            return unknown_fact(source, error)
        except TimedOut as error:
            # one guest's hung QEMU monitor does not affect its node
            self._silent[place.path] = error
            return unknown_fact(source, error)
        except DriverError as error:
            why = append_grant_command(self._api, str(error))
            return Observed(source=source, error=why, because=error.cause_for(source))

    def _boot_state_and_addresses(
        self, place: GuestLocation, guest: GuestReference, status: Observed[str]
    ) -> tuple[Observed[bool], Observed[dict[str, tuple[str, ...]]]]:
        """Return whether a guest has booted, and its addresses, from its agent or init.

        Only GET is used, so that a read-only token suffices; the agent's ``ping`` is a POST.
        """
        if guest.kind == "qemu":
            seen = self._fetch_fact(
                place, "agent/network-get-interfaces", responses.parse_agent_interfaces
            )
            return _booted_from_agent(seen), seen
        seen = self._fetch_fact(place, "interfaces", responses.parse_container_interfaces)
        if status.value == "stopped":
            return Observed[bool](source=status.source, value=False), seen
        return _derive_fact(seen, lambda macs: any(macs.values())), seen

    def _node_fact(
        self, place: GuestLocation, guest: GuestReference, status: Observed[str]
    ) -> Observed[str]:
        if place.seen:
            return Observed[str](source=f"api GET {RESOURCES}", value=place.node)
        if status.known:
            return Observed[str](source=status.source, value=place.node)
        return Observed[str](
            source=f"api GET {RESOURCES}",
            error=f"the cluster does not list {guest.kind} {guest.vmid}: the guest does not exist, "
            "or the API token may not see it",
        )


def _parse_status(answer: object) -> str:
    status = responses.require_object(answer, "status/current").get("status")
    if status not in ("running", "stopped"):
        raise Rejected(f"status/current reports the unexpected status {status!r}")
    return str(status)


def _booted_from_agent(seen: Observed[dict[str, tuple[str, ...]]]) -> Observed[bool]:
    """Infer from the guest agent's response whether a guest has booted.

    It has if the agent answered, and has not if Proxmox VE reports the agent as unresponsive. After
    any other error, the result is unknown.
    """
    if seen.known:
        return Observed[bool](source=seen.source, value=True)
    if seen.error is not None and _AGENT_SILENT.match(seen.error):
        return Observed[bool](source=f"{seen.source}: {seen.error}", value=False)
    return propagate_unknown(seen)


def _derive_fact[T](seen: Observed[Any], read: Callable[[Any], T]) -> Observed[T]:
    if not seen.known:
        return propagate_unknown(seen)
    return Observed(source=seen.source, value=read(seen.value))


# --- Guest control

WORKERS = 4
OBSERVE_S = paced(30.0)
TASK_POLL_S = 0.5
TASKS_LOOKED_AT = 10

Act = Literal["start", "stop", "shutdown", "reboot"]


class ProxmoxGuestDriver:
    """The control of the declared guests of one Proxmox VE cluster. Thread-safe."""

    def __init__(
        self, api: ProxmoxClientProtocol, guests: Mapping[str, Guest], clock: Clock
    ) -> None:
        self._api = api
        self._guests = dict(guests)
        self._clock = clock

    def observe(self) -> Mapping[str, GuestFacts]:
        """Read the facts of every declared guest in parallel, within about 40 s."""
        reader = ProxmoxGuestReader(self._api)
        readings = gather(
            {name: partial(reader.read, guest) for name, guest in self._guests.items()},
            workers=workers_for(self._api, WORKERS),
            timeout_s=OBSERVE_S,
        )
        return {
            name: reading
            if isinstance(reading, GuestFacts)
            else unknown_record(GuestFacts, "api", reading)
            for name, reading in readings.items()
        }

    def status(self, guest: str) -> str:
        """Ask the guest's node whether it is ``running`` or ``stopped``. Raises ``DriverError``."""
        # Callers query the guests of a node one after another, so prefetch them all.
        node = self._declared_guest(guest).node
        near = (it for it in self._guests.values() if it.node == node)
        paths = (f"nodes/{node}/{it.kind}/{it.vmid}/status/current" for it in near)
        prefetch(self._api, RESOURCES, *paths)
        current = self._fetch_current_status(guest)
        with responses.reject_malformed(f"status/current of {guest}"):
            return str(current["status"])

    def start(self, guest: str, *, timeout_s: float) -> str:
        """Start a guest, wait up to ``timeout_s`` seconds, and return the task's exit status.

        Raises ``Rejected`` with the task's message if it fails, and ``TimedOut`` if it does not
        end. ``WARNINGS: N`` counts as success.
        """
        return self._run_guest_task(guest, "start", timeout_s)

    def stop(self, guest: str, *, timeout_s: float) -> str:
        """Stop a guest forcibly. Waits, returns and raises like ``start``."""
        return self._run_guest_task(guest, "stop", timeout_s)

    def shutdown(self, guest: str, *, timeout_s: float) -> str:
        """Shut a guest down gracefully. Waits, returns and raises like ``start``."""
        return self._run_guest_task(
            guest, "shutdown", timeout_s, timeout=max(int(timeout_s) - 2, 1)
        )

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Shut a guest down and start it again. Waits, returns and raises like ``start``.

        The node completes both steps even if the harness disappears meanwhile.
        """
        return self._run_guest_task(guest, "reboot", timeout_s, timeout=max(int(timeout_s) - 2, 1))

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Return a guest's uptime and memory use, from its node. Raises ``DriverError``."""
        return responses.parse_vitals(self._fetch_current_status(guest), guest)

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Return whether a ``startall`` task that began on the node since then has ended.

        The time is compared with the node's own clock. Raises ``DriverError``.
        """
        path = f"nodes/{node}/tasks"
        tasks = responses.require_object_list(
            self._api.get(path, typefilter="startall", source="all", limit=TASKS_LOOKED_AT), path
        )
        with responses.reject_malformed(path):
            return any(
                task.get("type") == "startall"
                and float(task.get("starttime", 0)) >= since_wall
                and "endtime" in task
                for task in tasks
            )

    def _declared_guest(self, name: str) -> Guest:
        try:
            return self._guests[name]
        except KeyError:
            raise Rejected(f"{name}: the inventory has no guest with this name") from None

    def _fetch_current_status(self, name: str) -> responses.Json:
        reader = ProxmoxGuestReader(self._api)
        path = f"{reader.locate(self._declared_guest(name)).path}/status/current"
        return responses.require_object(self._api.get(path), path)

    def _run_guest_task(self, name: str, act: Act, timeout_s: float, **fields: Any) -> str:
        deadline = self._clock.monotonic() + timeout_s
        place = ProxmoxGuestReader(self._api).locate(self._declared_guest(name))
        upid = str(self._api.post(f"{place.path}/status/{act}", **fields))
        exitstatus = wait_for(
            self._clock,
            lambda: self._exit_status(upid),
            bound_s=max(deadline - self._clock.monotonic(), 0.0),
            poll_s=TASK_POLL_S,
        )
        if exitstatus is None:
            raise TimedOut(f"{name}: the {act} task timed out after {timeout_s:.0f} s ({upid})")
        if not responses.is_task_success(exitstatus):
            raise Rejected(f"{name}: {act} failed: {exitstatus}")
        return exitstatus

    def _exit_status(self, upid: str) -> str | None:
        """Return a task's exit status, or ``None`` while it runs or its node is unreachable."""
        parts = upid.split(":")
        if len(parts) < 3 or parts[0] != "UPID":
            raise Rejected(f"Proxmox VE started no task: its response was {upid!r}")
        try:
            task = responses.require_object(
                self._api.get(f"nodes/{parts[1]}/tasks/{upid}/status"), upid
            )
        except Unreachable, TimedOut:
            return None  # the task continues while its node is briefly unreachable
        return str(task.get("exitstatus")) if task.get("status") == "stopped" else None
