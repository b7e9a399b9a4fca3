"""Checks whether a node can use the storages that hold a guest's volumes."""

from collections.abc import Iterable
from typing import Literal

from blackstart.model.hypervisors.guest_volumes import GuestVolume
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig, ProxmoxStorageState
from blackstart.model.repairs.proxmox import set_storage_option
from blackstart.model.results.fixes import Fix

FULL = 0.99
"""The usage from which a thin-provisioned image cannot grow, so its guest stops at a write."""

ProblemKind = Literal["missing", "disabled", "other-nodes", "content", "inactive", "full"]


class StorageProblem(str):
    """A message about an unusable storage, with a reason code.

    It is a ``str`` because checks join and print it. ``content`` is the content type that the
    storage does not accept, and ``allowed`` has the nodes or content types that it does.
    """

    kind: ProblemKind
    content: str
    allowed: tuple[str, ...]

    @classmethod
    def of(
        cls, kind: ProblemKind, message: str, content: str = "", allowed: tuple[str, ...] = ()
    ) -> StorageProblem:
        """Attach a reason code to a message."""
        problem = cls(message)
        problem.kind, problem.content, problem.allowed = kind, content, allowed
        return problem


def find_storage_problem(
    item: GuestVolume,
    node: str,
    definitions: Iterable[ProxmoxStorageConfig],
    states: Iterable[ProxmoxStorageState],
) -> StorageProblem | None:
    """Return why the node could not open this volume when the guest starts; ``None`` if it could.

    The tests run in the same order as in PVE::Storage: exists, enabled, this node, content type,
    active.
    """
    name = item.store
    declared = next((store for store in definitions if store.name == name), None)
    if declared is None:
        return StorageProblem.of("missing", f"storage {name} does not exist")
    state = next((store for store in states if store.name == name), None)
    return _configuration_problem(item, node, declared) or _runtime_problem(
        item, node, declared, state
    )


def is_storage_inactive(
    item: GuestVolume,
    node: str,
    definitions: Iterable[ProxmoxStorageConfig],
    states: Iterable[ProxmoxStorageState],
) -> bool:
    """Return whether a volume's storage is configured correctly, but not active on the node."""
    declared = next((store for store in definitions if store.name == item.store), None)
    state = next((store for store in states if store.name == item.store), None)
    allowed = declared is not None and _configuration_problem(item, node, declared) is None
    return allowed and (state is None or not state.active)


def _configuration_problem(
    item: GuestVolume, node: str, declared: ProxmoxStorageConfig
) -> StorageProblem | None:
    if declared.disabled:
        return StorageProblem.of("disabled", f"storage {declared.name} is disabled")
    if declared.nodes and node not in declared.nodes:
        message = f"storage {declared.name} is restricted to {', '.join(declared.nodes)}"
        return StorageProblem.of("other-nodes", message, allowed=declared.nodes)
    # Proxmox VE checks the content type only of images and ISOs (check_volume_storage_type,
    # mountpoint_mount).
    asked = not item.is_subvolume and item.content != "snippets"
    if declared.content and asked and item.content not in declared.content:
        message = f"storage {declared.name} does not allow the content type {item.content}"
        return StorageProblem.of("content", message, item.content, declared.content)
    return None


def _runtime_problem(
    item: GuestVolume, node: str, declared: ProxmoxStorageConfig, state: ProxmoxStorageState | None
) -> StorageProblem | None:
    if state is None or not state.active:
        return StorageProblem.of("inactive", f"storage {declared.name} is not active on {node}")
    grows = (declared.grows or item.is_subvolume) and not item.is_read
    if grows and state.share_used >= FULL:
        message = f"storage {declared.name} is full on {node} ({state.share_used:.0%})"
        return StorageProblem.of("full", message)
    return None


def allow_content_advice(storage: str, allowed: Iterable[str], content: str) -> Fix:
    """Return advice for a volume whose content type its storage does not allow."""
    fix = set_storage_option(storage, "content", *allowed, content)
    return fix.as_advice(f"move the volume, or if {storage} may hold {content}")


def storage_problem_fix(problem: str, storage: str | None, node: str) -> str:
    """Return advice for a ``StorageProblem``. A storage's restrictions may be deliberate."""
    if not isinstance(problem, StorageProblem):
        problem = StorageProblem.of("inactive", problem)
    name = str(storage)
    return {
        "disabled": set_storage_option(name, "disable", "0").as_advice(
            f"unless {name} is disabled on purpose"
        ),
        "other-nodes": set_storage_option(name, "nodes", *problem.allowed, node).as_advice(
            f"move the guest, or if {node} has its volumes on {name}"
        ),
        "content": allow_content_advice(name, problem.allowed, problem.content),
        "missing": f"add the storage {storage} again, or point the guest at another storage",
        "full": f"free up space on {storage}; to see its largest volumes: pvesm list {storage}",
        "inactive": (
            f"on {node}, run pvesm status, then mount or import the device behind {storage}"
        ),
    }[problem.kind]
