"""The records of a hypervisor's guests, as the hypervisor sees them."""

from typing import Literal

from pydantic import Field

from blackstart.model.values.observed import Record

VIRTUAL_MACHINE = "virtual machine "
CONTAINER = "container "
"""With a guest's id, these two form its key, as in ``HostState.guests``."""


class GuestActivity(Record):
    """What a running guest has done since its start; ``None`` if it cannot be observed.

    Attributes:
        agent: Whether its guest agent is connected.
        frames: The number of frames that it has sent, without those that UEFI always sends.
        nic_driver: Whether a driver has enabled a NIC's offloading, which firmware never does.
        resumed: Whether it continued from saved memory, and so did not boot.
        addresses: The IPv4 addresses that a container has, or at which a machine answers ARP.
        ports: The TCP ports on which a container listens, or the usual ones that a VM has open.
    """

    agent: bool | None = None
    frames: int | None = None
    nic_driver: bool = False
    read_bytes: int | None = None
    written_bytes: int | None = None
    resumed: bool = False
    addresses: tuple[str, ...] | None = None
    ports: tuple[int, ...] | None = None


class GuestEvent(Record):
    """The latest thing that happened to a guest since an earlier state, with the log's ``text``.

    Only a request by the owner counts as ``stopped``; the host's shutdown does not. A guest has
    ``ended`` if it stopped by itself, and the hypervisor has logged that.
    """

    kind: Literal["starting", "started", "ended", "failed", "stopped", "moved"]
    text: str = ""
    age_s: int | None = None
    is_of_this_boot: bool = True


class RecognisedConsoleScreen(Record):
    """What was recognised on a screen. ``file`` is its picture on this computer, if one was kept.

    ``line`` has only the words that identify a failed boot.
    """

    line: str = ""
    has_login_prompt: bool = False
    file: str = ""


class GuestState(Record):
    """A virtual machine or container. ``manager`` is empty if only its process is known.

    Attributes:
        declared_as: Its name in the inventory.
        libvirt_uri: Its connection, if that uses a socket other than the default one.
        detail: The reason for a pause, or the lock of a stopped guest.
        node: The node that has it, if that is another one.
        is_followed: Whether this record was read on that other node; ``follow_error`` is the
            reason if that has failed.
        has_ha_error: Whether the HA manager has given up on it.
        missing_bridges: The bridges that it needs to start, and that its node lacks.
        disk_paths: The disks and bind mounts that a stopped guest needs to start.
        process: Distinguishes one start from the next.
        is_highly_available: Whether the HA manager keeps trying to start it.
        is_temporary: Whether it is a rehearsal's copy or an ephemeral instance, or declared off.
        has_login: Whether it is also compared as a host, over ssh.
        has_reader: Whether its inside is compared as that of a host, in any way.
        not_entered: Why its inside was not read; ``read_failed`` if that should have worked.
        logs: The logs of its units and containers that have lost something. They are not stored.
    """

    manager: Literal["", "proxmox", "libvirt", "incus"] = ""
    id: str
    is_vm: bool
    name: str = ""
    declared_as: str = ""
    uuid: str = ""
    libvirt_uri: str = ""
    status: Literal["running", "paused", "asleep", "stopped", "absent", "unknown"]
    detail: str = ""
    node: str = ""
    is_followed: bool = False
    follow_error: str = ""
    process: str = ""
    age_s: int | None = None
    autostart: bool | None = None
    is_highly_available: bool = False
    has_ha_error: bool = False
    missing_bridges: tuple[str, ...] = ()
    disk_paths: tuple[str, ...] = ()
    is_temporary: bool = False
    is_windows: bool = False
    activity: GuestActivity = Field(default_factory=GuestActivity)
    event: GuestEvent | None = None
    screen: RecognisedConsoleScreen | None = None
    has_login: bool = False
    has_reader: bool = False
    not_entered: str = ""
    read_failed: bool = False
    logs: dict[str, list[str]] = Field(default_factory=dict, exclude=True)

    @property
    def key(self) -> str:
        """Return its identity on one hypervisor, such as ``container 200``."""
        return (VIRTUAL_MACHINE if self.is_vm else CONTAINER) + self.id

    @property
    def process_key(self) -> str:
        """Return the key that a machine's ``-name`` option gives, which has no vmid or project."""
        name = self.id.rpartition("_")[2] if self.manager == "incus" else self.name
        return VIRTUAL_MACHINE + name if self.is_vm and name and self.process else self.key

    @property
    def label(self) -> str:
        """Return its name for messages, such as ``the container web (200)``."""
        name = self.declared_as or self.name or self.id
        noun = VIRTUAL_MACHINE if self.is_vm else CONTAINER
        label = f"the {noun}{name}" + ("" if name == self.id else f" ({self.id})")
        return f"{label} on {self.node}" if self.is_followed else label

    @property
    def runs_here(self) -> bool:
        """Return whether it runs on the host that was read."""
        return self.status == "running" and not self.node

    @property
    def is_seen_running(self) -> bool:
        """Return whether it runs on the host that was read, or on the node it was followed to."""
        return self.status == "running" and (self.is_followed or not self.node)


class HypervisorState(Record):
    """The guests that run on a host or ran there earlier, by key.

    Attributes:
        is_starting: Whether a service that starts guests at boot has not finished yet.
        errors: Why the guests of a manager could not be listed.
    """

    guests: dict[str, GuestState] = Field(default_factory=dict)
    uptime_s: int = 0
    is_starting: bool = False
    errors: dict[str, str] = Field(default_factory=dict)


def guest_of_process(key: str) -> GuestState:
    """Return the record of a running guest of which only the key is known."""
    is_vm = key.startswith(VIRTUAL_MACHINE)
    guest_id = key.removeprefix(VIRTUAL_MACHINE if is_vm else CONTAINER)
    return GuestState(id=guest_id, is_vm=is_vm, status="running")
