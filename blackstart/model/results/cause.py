"""Root causes that several findings share, such as an unreachable host or an inactive storage."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from blackstart.runtime.invocation import inventory_file, sudo_password_command


@dataclass(frozen=True, slots=True)
class FindingRootCause:
    """The root cause of findings. Findings whose causes have the same ``name`` are reported as one.

    ``name`` is the host, API or storage; ``problem`` is one sentence on what is wrong with it, and
    ``fix`` the remedy, if one is known. ``kind`` is a reason code for causes that code must
    recognise. One that ``timed_out`` may be gone when the machines are less busy.
    """

    name: str
    problem: str
    fix: str = ""
    kind: str = ""
    timed_out: bool = field(default=False, compare=False)


PROXMOX_API = "the Proxmox VE API"
"""The ``name`` of a cause that is a failure of that API."""
SSH_FAILED = "ssh-failed"
"""The ``kind`` of a cause that is a failed ssh connection or login."""
LOCKED_OUT = "locked-out"
"""The ``kind`` of a cause that is a host which refuses a login that worked before its boot."""
NO_QUORUM = "no-quorum"
"""The ``kind`` of a cause that keeps a cluster's guests from starting. It is reported first."""


def timeout_cause(source: str, host: str = "") -> FindingRootCause:
    """Return the cause for a fact that timed out; ``host`` defaults to that of its source."""
    method, _, rest = source.partition(":")[0].partition(" ")
    name = host or (rest if method == "ssh" else method)
    problem = f"{name} could not be read in time; it or this computer may be overloaded"
    return FindingRootCause(f"timeout on {name}", problem, timed_out=True)


def first_cause_if_all_known(causes: Iterable[FindingRootCause | None]) -> FindingRootCause | None:
    """Return the first of these causes, or ``None`` if there is none or any of them is ``None``."""
    found = list(causes)
    return found[0] if found and None not in found else None


def storage_not_active_cause(storage: str) -> FindingRootCause:
    """Return the cause for a storage that is enabled but not active."""
    return FindingRootCause(
        f"store {storage}",  # in the JSON of verify
        f"storage {storage} is not active",
        "run pvesm status on the node, then mount or import the device behind the storage",
    )


def offline_node_cause(node: str) -> FindingRootCause:
    """Return the cause for a node that its cluster reports as offline."""
    fix = f"switch {node} on; if it is running, look there: journalctl -b -n 50 -u corosync"
    return FindingRootCause(node, f"the other cluster nodes report {node} as offline", fix)


def needs_root_cause(host: str) -> FindingRootCause:
    """Return the cause for facts that cannot be read without root privileges."""
    problem = f"some facts on {host} can be read only by root"
    fix = "log in as root (`ssh: {user: root}`), or let the user run sudo"
    if inventory_file() is not None:
        fix += f"; if sudo needs a password, run: {sudo_password_command(host)}"
    return FindingRootCause(f"root on {host}", problem, fix)


def no_systemd_cause(host: str, container: str = "") -> FindingRootCause:
    """Return the cause for a host, often a container, whose boot is unknown without systemd."""
    name = f"boot of {host}"
    if container:
        what = (
            f"{host} is a container ({container}) and does not boot by itself: its host starts it"
        )
        return FindingRootCause(name, what, "verify that host instead: blackstart verify root@HOST")
    what = f"{host} does not run systemd, so blackstart cannot tell what it starts at boot"
    fix = (
        "a reboot drill with `reboot_command` shows what comes back; if it is a container, verify "
        "its host: blackstart verify root@HOST"
    )
    return FindingRootCause(name, what, fix)
