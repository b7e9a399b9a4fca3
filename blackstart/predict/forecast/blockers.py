"""Applies the findings of checks to a forecast: a guest that cannot start does not come back."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import PurePosixPath

from blackstart.model.hypervisors.guest_volumes import volumes_opened_at_start
from blackstart.model.outages.boot_graph import BootGraph, BootGraphPartKind
from blackstart.model.results.finding import Finding, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.predict.graph.builder import BootGraphInputs

START_CHECKS = frozenset(
    {
        # Proxmox VE
        "every_store_of_the_guest_is_usable",
        "every_volume_is_on_its_store",
        "guest_boots_from_a_disk_that_it_has",
        "guest_has_its_bridges",
        "guest_is_not_locked",
        "guest_runs_once_it_is_started",
        "host_paths_of_the_guest_are_there",
        "mapped_devices_are_there",
        "pinned_machine_is_known",
        "uefi_guest_has_its_efi_disk",
        # libvirt
        "hooks_of_domains_can_run",
        "images_are_there",
        "needs_of_domains_are_there",
        "needs_of_domains_come_back",
        "networks_and_pools_start_before_their_domains",
        # Incus
        "incus_starts_at_boot",
        "instances_have_their_device_sources",
        "instances_have_their_networks",
        "instances_have_their_storage_pools",
    }
)
"""The checks whose failure keeps a guest from booting. The boot graph itself covers autostart."""
MOUNT_CHECKS = frozenset(
    {
        "what_is_mounted_comes_back",
        "declared_type_is_the_real_one",
        "mount_options_are_valid",
        "required_device_is_there",
    }
)
"""The checks whose items are mount points that would be missing after a boot."""


def blocked_guests(findings: Iterable[Finding], given: BootGraphInputs) -> dict[str, str]:
    """Return the reason why each guest would not start, by name."""
    guests = given.inventory.guests
    reasons: dict[str, str] = {}
    for finding in findings:
        if finding.own or (finding.verdict, finding.severity) != (Verdict.FAIL, Severity.CRITICAL):
            continue
        if finding.check in START_CHECKS:
            names = (finding.target,) if finding.target in guests else finding.touches
            for name in guests.keys() & names:
                reasons.setdefault(name, f"the check {finding.check} failed")
        elif finding.check in MOUNT_CHECKS:
            for mount in finding.items:
                for name in _guests_stored_below(mount, finding.target, given):
                    reasons.setdefault(name, f"it needs {mount}, which would not be mounted")
    return reasons


def _guests_stored_below(mount: str, node: str, given: BootGraphInputs) -> Iterator[str]:
    """Yield the node's guests that open a volume or a path below a mount point."""
    directories = {storage.name: storage.path for storage in given.stores.value or ()}
    for name, facts in given.facts.guests.items():
        paths = (
            directories.get(volume.store) if volume.store else volume.volid
            for volume in volumes_opened_at_start(facts.config.value or {})
        )
        if facts.node.value == node and any(
            PurePosixPath(path).is_relative_to(mount) for path in paths if path
        ):
            yield name


def with_blocked_guests(graph: BootGraph, reasons: Mapping[str, str]) -> BootGraph:
    """Return a boot graph in which these guests are never started."""
    parts = tuple(
        part.model_copy(update={"never": reasons[part.label]})
        if part.kind is BootGraphPartKind.START and part.label in reasons and not part.never
        else part
        for part in graph.parts
    )
    # ``model_copy`` would keep the cached indexes of the old parts.
    return BootGraph(
        site=graph.site, parts=parts, links=graph.links, unknown=graph.unknown, etcd=graph.etcd
    )
