"""What ``discover`` reads from the Proxmox VE API, before there is an inventory."""

from typing import Literal

from blackstart.model.snapshots.facts import GuestFacts
from blackstart.model.values.observed import Observed, Record


class DiscoveredNode(Record):
    """A discovered cluster node; ``address`` is the one that the cluster itself uses.

    ``fingerprint`` is the SHA-256 of its API certificate, as the API writes it. ``local`` marks the
    node that answered.
    """

    name: str
    address: str | None
    online: bool
    local: bool
    fingerprint: str | None


class DiscoveredGuest(Record):
    """A discovered guest, with the facts that its node reports about it."""

    vmid: int
    kind: Literal["qemu", "lxc"]
    name: str
    node: str
    facts: GuestFacts
    outside: dict[str, tuple[str, ...]] = {}  # noqa: RUF012 - pydantic copies it
    """The guest's addresses by MAC, as other hosts know them."""


class DiscoveredStorage(Record):
    """A discovered storage: its type, its location, and the nodes that may use it."""

    name: str
    kind: str
    place: str
    nodes: tuple[str, ...]
    enabled: bool


class DiscoveredBackupJob(Record):
    """A discovered backup job: its scope, schedule and storage; ``guests`` are vmids."""

    name: str
    covers: str
    schedule: str
    store: str
    enabled: bool
    guests: tuple[int, ...] = ()


class DiscoveredCluster(Record):
    """Everything discovered about a Proxmox VE cluster, or a standalone node, called ``name``.

    ``managed`` maps high-availability guests (``vm:100``) to their requested state. ``uncovered``
    are the vmids that no backup job covers, and ``templates`` those of templates. ``hidden`` are
    the paths that the token may not see, each with the command that grants access.
    """

    name: str
    version: str
    nodes: tuple[DiscoveredNode, ...]
    guests: tuple[DiscoveredGuest, ...]
    templates: tuple[int, ...]
    domain: Observed[str]
    stores: Observed[tuple[DiscoveredStorage, ...]]
    backup_jobs: Observed[tuple[DiscoveredBackupJob, ...]]
    uncovered: Observed[tuple[int, ...]]
    managed: Observed[dict[str, str]]
    hidden: Observed[dict[str, str]]
