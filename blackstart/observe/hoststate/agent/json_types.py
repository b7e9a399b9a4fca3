"""The types of the JSON that the controller sends to the agent, and that its workers return.

mypy does not reject a misspelled key in ``get``, so use a subscript for a required key.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict

from blackstart.linux.dns_zones import ZoneRecord
from blackstart.observe.hoststate.agent.jobs import Json


class Question(TypedDict, total=False):
    """A request to one listener. ``ServiceProbeRequest`` describes the keys."""

    id: str
    protocol: str
    endpoint: str
    owner: str
    port: int
    address: str
    listens_on: Sequence[str]
    container: bool
    tls: bool
    name: str
    path: str
    fields: Sequence[str]
    upstreams: Sequence[str]
    roots: Sequence[str]
    guarded: bool
    rate_limited: bool
    lan: bool
    lease_file: str
    lease_end: int
    dynamic_zone: str
    manager: str
    side_address: str
    outside: bool
    network: str
    is_entry_point: bool
    is_published: bool
    via: str
    exposed_on: str
    wants_addresses: bool  # never stored: a client's lookup needs them, not their digest


class PodContainer(TypedDict):
    """The keys of a ``ContainerRecord`` that the API server provides."""

    engine: str
    id: str
    name: str
    image: str
    addresses: dict[str, str]
    volumes: dict[str, str]
    disposable: Sequence[str]
    logs: str


class EntryPoint(TypedDict, total=False):
    """A ``PodNetworkEndpoint``. ``shared`` is added to each of its questions."""

    endpoint: str
    owner: str
    address: str
    port: int
    target: str
    shared: Question
    questions: list[Question]
    upstreams: Sequence[str]


class ClientsRequest(TypedDict):
    """What the tests of a host's clients need. ``earlier`` is the baseline's report."""

    earlier: Json | None
    without_dns: list[str]
    names: Sequence[str]
    networks: list[str]
    routes: list[str]
    refused: dict[str, tuple[str, ...]]


class OptionalTopics(TypedDict, total=False):
    """The keys that are sent only to read clients, or to a Kubernetes node."""

    clients: ClientsRequest
    pods: dict[str, PodContainer]
    entry_points: list[EntryPoint]
    unrequested_routes: dict[str, str]


class AgentRequest(OptionalTopics):
    """The input of one read. The first three keys are the options of ``compare:``.

    Attributes:
        containers: The stable key of each running Docker container, by its name.
        indirect: Whether the controller cannot reach the host's ports itself.
        activated: The paths and ``:PORT`` of the sockets that start a service.
        questions: The baseline's questions by id, which replace those that would be chosen now.
        hold: The questions and database servers that must get no request.
        refused: The questions that a server refused earlier, and ``answered`` those it answered.
        paths: The baseline's directories by owner and role; ``volumes`` are their sources.
        groups: The baseline's group ids, by owner and name.
    """

    requests: bool
    exclude_ports: Sequence[int]
    exclude_paths: Sequence[str]
    timeout_s: float
    containers: dict[str, str]
    addresses: list[str]
    uplinks: Sequence[str]
    side_addresses: list[str]
    indirect: bool
    activated: list[str]
    triggered: dict[str, str]
    questions: dict[str, Question] | None
    hold: list[str]
    refused: list[str]
    answered: list[str]
    paths: dict[str, dict[str, str]]
    volumes: dict[str, list[str]]
    mount_points: list[str]
    baseline_at: int
    watch_writes: bool
    groups: dict[str, dict[str, int]]
    omit_unsaved: bool


class Share(TypedDict):
    """An SMB share or NFS export. ``access`` is ``ro`` or ``rw``, if the kernel exports it."""

    path: str
    access: str


class ServiceConfiguration(TypedDict, total=False):
    """What the files of a service that listens say, or why reading them has ``failed``.

    ``questions`` are by listener. ``dormant`` has the reason not to read each of some ``roots``.
    """

    questions: dict[str, list[Question]]
    shares: dict[str, Share]
    roots: list[str]
    dormant: dict[str, str]
    forwarders: list[str]
    maas_records: list[ZoneRecord]
    gaps: dict[str, str]
    failed: str
