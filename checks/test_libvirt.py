"""Check that the guests of a libvirt host start with it.

Uses virsh over ssh on each node with ``api: libvirt``. Reads every domain, declared or not
(``dominfo``, ``domblklist``, ``dumpxml --inactive``), networks, pools, secrets, the headers of
qcow2 images, /sys, libvirt's hooks and logs, and ``bridge vlan show``. libvirt is not queried
before it has autostarted its guests, because a request to its socket would trigger that.
"""

from collections.abc import Mapping

import pytest

from blackstart.checking import Unproven, boot_facts, expect, value_of
from blackstart.facts import (
    BridgePortVlans,
    HostBootFacts,
    HypervisorAndBmcFacts,
    Inventory,
    LibvirtDomain,
    LibvirtDomainNic,
    LibvirtDomainRequirement,
    LibvirtFacts,
    LibvirtLogEvent,
    LibvirtLogEvents,
    LibvirtResource,
    SiteFacts,
)
from blackstart.helpers.boot import make_executable
from blackstart.helpers.findings import Fix, join_fixes, with_shell_comment
from blackstart.helpers.guests import (
    LIBVIRT_HOOKS_DIRECTORY,
    GuestCommands,
    LibvirtBootPredictor,
    files_run_by_hooks,
    find_declared_guest,
    guest_id_and_tool,
    libvirt_connection_of,
    safe_domain_name_or_uuid,
)
from blackstart.helpers.network import (
    format_libvirt_vlan_xml,
    format_vlan_ranges,
    vlans_lost_at_restart,
)
from blackstart.helpers.storage import is_network_fstype, mount_containing

pytestmark = pytest.mark.check

NAS_AFTER_POWER_LOSS = "2026-04-13-nas-mounts-after-power-loss"
SHUTDOWN_S = 900.0
"""A guest that stopped within this many seconds of its host's shutdown counts as stopped by it.

By default, libvirt-guests.service gives guests 5 minutes.
"""
MAX_LISTED_VLANS = 12
"""The most VLANs of one port that a fix lists individually."""
RESTORE_FIXES = {
    "program": "restore {} and make it executable",
    "socket": "start the program that listens on {}",
    "interface": "add {} to the host's network configuration and bring it up",
    "address": "assign the address {} to the host again",
    "pci": "check that the device is at {} and can be passed through (IOMMU, vfio-pci)",
    "usb": "plug in exactly one USB device that matches {}",
    "mdev": "create {} with mdevctl(8)",
    "secret": "define the secret {} and set its value",
    "filter": "define the filter {}",
    "machine": "use a QEMU version that supports {}",
    "path": "restore or mount {}",
}


def _libvirt_facts(hypervisor_and_bmc_facts: HypervisorAndBmcFacts, host: str) -> LibvirtFacts:
    if host not in hypervisor_and_bmc_facts.libvirt:
        raise Unproven(f"libvirt on {host} was not queried")
    return hypervisor_and_bmc_facts.libvirt[host]


def _domains_expected_to_run(
    facts: LibvirtFacts, inventory: Inventory, host: str
) -> list[LibvirtDomain]:
    """Return the domains that are declared as running, or are undeclared and running."""
    meant = {
        guest_id_and_tool(inventory, name).id: guest.running
        for name, guest in inventory.guests_of(host).items()
    }
    return [
        domain
        for domain in value_of(facts.domains)
        if meant.get(domain.name, meant.get(domain.uuid, domain.running))
    ]


def _inventory_guest_names(
    inventory: Inventory, host: str, domains: list[LibvirtDomain]
) -> tuple[str, ...]:
    """Return the inventory names of these domains, leaving out undeclared ones."""
    found = (find_declared_guest(inventory, host, it.name, it.uuid) for it in domains)
    return tuple(dict.fromkeys(name for name in found if name is not None))


def _virsh_edit_commands(inventory: Inventory, host: str, domains: list[LibvirtDomain]) -> str:
    """Return the ``virsh edit`` commands for these domains."""
    virsh = libvirt_connection_of(inventory, host).by_hand
    return "; ".join(
        dict.fromkeys(
            f"{virsh} edit {safe_domain_name_or_uuid(it.name, it.uuid)}" for it in domains
        )
    )


def _domain_resources(
    facts: LibvirtFacts, inventory: Inventory, host: str
) -> list[tuple[LibvirtDomain, LibvirtDomainRequirement]]:
    """Return ``(domain, resource)`` for every resource needed by a domain that should run."""
    wanted = {it.uuid: it for it in _domains_expected_to_run(facts, inventory, host)}
    return [(wanted[it.domain], it) for it in value_of(facts.needs) if it.domain in wanted]


@pytest.mark.claim(severity="critical", breaks="boot", incident=NAS_AFTER_POWER_LOSS)
def test_domains_start_with_their_host(
    libvirt_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Every libvirt domain that is running, or declared as running, has ``autostart``.

    libvirt-guests.service starts other domains only after a clean shutdown, and only if it is
    configured to.
    """
    facts = _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host)
    staying = [
        it for it in _domains_expected_to_run(facts, inventory, libvirt_host) if not it.autostart
    ]
    connection = libvirt_connection_of(inventory, libvirt_host)
    if staying and connection.is_truenas:
        raise Unproven(
            f"TrueNAS starts its guests without libvirt's autostart; check Start on Boot for "
            f"{', '.join(domain.name for domain in staying)}, or run test_node_reboot"
        )
    virsh = connection.by_hand
    fixes = [
        GuestCommands(
            "libvirt", safe_domain_name_or_uuid(domain.name, domain.uuid), virsh=virsh
        ).enable_autostart()
        if domain.persistent
        else Fix.advice(f"define the transient domain {domain.name} from its XML, with autostart")
        for domain in staying
    ]
    expect(
        not staying,
        f"{', '.join(it.name for it in staying)} would stay off after a reboot: no autostart",
        evidence=facts.domains.source,
        fix=join_fixes(fixes),
        touches=(libvirt_host, *_inventory_guest_names(inventory, libvirt_host, staying)),
    )


@pytest.mark.claim(
    severity="critical", breaks="boot", incident=NAS_AFTER_POWER_LOSS, harms=("cold-start",)
)
def test_images_are_on_the_host_itself(
    libvirt_host: str,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    facts: SiteFacts,
    inventory: Inventory,
) -> None:
    """No disk image or other file that a libvirt domain needs is on a network mount.

    libvirt tries to start each domain only once per boot, and the NAS may boot later.

    Notes: Applies to domains that are running or declared as running.
    """
    asked = _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host)
    wanted = {it.uuid: it for it in _domains_expected_to_run(asked, inventory, libvirt_host)}
    disks = [it for it in value_of(asked.disks) if it.device == "disk" and it.domain in wanted]
    if libvirt_host not in facts.hosts:
        raise Unproven(f"host {libvirt_host} was not inspected")
    mounts = facts.hosts[libvirt_host].mounts
    remote = []
    for disk in disks:
        mount = None if disk.kind == "network" else mount_containing(value_of(mounts), disk.path)
        if disk.kind == "network" or (mount is not None and is_network_fstype(mount.fstype)):
            source = mount.source if mount is not None else disk.kind
            remote.append((wanted[disk.domain], f"{disk.path} ({source})"))
    if asked.needs.known or not remote:
        description = {(it.domain, it.path) for it in disks}
        for domain, need in _domain_resources(asked, inventory, libvirt_host):
            mount = mount_containing(value_of(mounts), need.real)
            # The mount point itself exists even if its server is down.
            if (
                mount is None
                or need.real == mount.target
                or (need.domain, need.real) in description
            ):
                continue
            if is_network_fstype(mount.fstype):
                remote.append((domain, f"{need.real} ({mount.source})"))
    volumes = [f"{wanted[it.domain].name}: {it.path}" for it in disks if it.kind == "volume"]
    if volumes and not remote:
        raise Unproven(
            f"cannot tell whether these storage pool volumes are local: {', '.join(volumes)}"
        )
    names = dict.fromkeys(domain.name for domain, _ in remote)
    expect(
        not remote,
        f"guest {', '.join(names)} would start from "
        f"{', '.join(path for _, path in remote)}, and stay "
        "off if that network storage is not up yet",
        evidence=(asked.disks.source, mounts.source),
        fix="with the guest off, copy the image to a local disk and update its path "
        f"({_virsh_edit_commands(inventory, libvirt_host, [it for it, _ in remote])}); or start "
        "the guest from a systemd unit that waits for the mount",
        touches=(
            libvirt_host,
            *_inventory_guest_names(inventory, libvirt_host, [it for it, _ in remote]),
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_images_are_there(
    libvirt_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Every disk image or device of a libvirt domain exists, along with its whole backing chain.

    A running guest is unaffected when its image is deleted, but its next start fails.

    Notes: Applies to domains that are running or declared as running. Unproven if the login user
    cannot read an image. Not checked: parents of VMDK and QED images, and network disks (RBD, NBD,
    iSCSI).
    """
    asked = _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host)
    wanted = {it.uuid: it for it in _domains_expected_to_run(asked, inventory, libvirt_host)}
    disks = [it for it in value_of(asked.disks) if it.domain in wanted]
    gone = {(it.domain, it.path): it.path for it in disks if it.exists is False}
    unverified = [it.path for it in disks if it.exists is None]
    if asked.needs.known or not gone:
        parts = [it for _, it in _domain_resources(asked, inventory, libvirt_host) if it.of_drive]
        gone = {(it.domain, it.real): it.told for it in parts if it.exists is False} | gone
        unverified += [it.told for it in parts if it.exists is None and it.real not in unverified]
    if unverified and not gone:
        raise Unproven(f"the login user has no permission to inspect {', '.join(unverified)}")
    domains = list({uuid: wanted[uuid] for uuid, _ in gone}.values())
    expect(
        not gone,
        f"{', '.join(it.name for it in domains)} would not start without "
        f"{', '.join(gone.values())}",
        evidence=(asked.disks.source, asked.needs.source),
        fix="restore or mount what is missing, or remove the drive from the domain "
        f"({_virsh_edit_commands(inventory, libvirt_host, domains)})",
        touches=(libvirt_host, *_inventory_guest_names(inventory, libvirt_host, domains)),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_needs_of_domains_are_there(
    libvirt_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """The host has every resource, apart from disks, that a libvirt domain's definition refers to.

    This covers the kernel, firmware, emulator, machine type, shared directories, devices, bridges,
    secrets and filters.

    Notes: Applies to domains that are running or declared as running. Not checked: permissions and
    security labels, free memory and huge pages, CPU features, and damaged files.
    """
    asked = _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host)
    needs = _domain_resources(asked, inventory, libvirt_host)
    drives = {(it.domain, it.path) for it in value_of(asked.disks)}
    gone, unverified = [], []
    owners: dict[str, LibvirtDomain] = {}
    for domain, need in needs:
        if need.of_drive or (need.domain, need.real) in drives:
            continue
        if need.exists is None:
            unverified.append(f"{need.told} of {domain.name} {need.why}")
        elif not need.exists and (hooks := files_run_by_hooks(need.named_in, asked)):
            unverified.append(
                f"cannot tell whether the hook script {hooks[0]} provides {need.told} "
                f"for {domain.name}"
            )
        elif not need.exists:
            fix = RESTORE_FIXES[need.kind].format(need.name)
            gone.append((domain, f"{need.told} {need.why or 'is missing'}", fix))
        elif need.kind in ("pci", "usb", "mdev") and owners.setdefault(need.name, domain) != domain:
            other = owners[need.name].name
            gone.append(
                (domain, f"{other} also uses {need.told}", f"remove the device from {other}")
            )
    if unverified and not gone:
        raise Unproven("; ".join(unverified))
    virsh = libvirt_connection_of(inventory, libvirt_host).by_hand
    expect(
        not gone,
        "; ".join(f"{domain.name} would not start: {why}" for domain, why, _ in gone),
        evidence=asked.needs.source,
        fix="; ".join(
            f"{fix}, or change the domain: {virsh} edit "
            + safe_domain_name_or_uuid(it.name, it.uuid)
            for it, _, fix in gone
        ),
        touches=(
            libvirt_host,
            *_inventory_guest_names(inventory, libvirt_host, [it for it, _, _ in gone]),
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_needs_of_domains_come_back(
    libvirt_host: str,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    host_boot_facts: Mapping[str, HostBootFacts],
    inventory: Inventory,
) -> None:
    """Everything that a libvirt domain needs is available again when libvirt starts at boot.

    It must not be created or mounted by hand, kept in memory, or on a network mount that libvirt
    does not wait for.

    Notes: Applies to domains that are running or declared as running. Anything that a hook,
    tmpfiles.d, udev or an earlier unit creates passes.
    """
    _expect_resources_at_boot(
        libvirt_host, hypervisor_and_bmc_facts, host_boot_facts, inventory, certain=True
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_needs_of_domains_come_in_order(
    libvirt_host: str,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    host_boot_facts: Mapping[str, HostBootFacts],
    inventory: Inventory,
) -> None:
    """The start of a libvirt domain does not depend on a race during boot.

    Examples are a ``nofail`` disk or a script that libvirt does not wait for, and a disk or USB
    device that is identified by its number.
    """
    _expect_resources_at_boot(
        libvirt_host, hypervisor_and_bmc_facts, host_boot_facts, inventory, certain=False
    )


def _expect_resources_at_boot(
    host: str,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    host_boot_facts: Mapping[str, HostBootFacts],
    inventory: Inventory,
    *,
    certain: bool,
) -> None:
    asked, boot = _libvirt_facts(hypervisor_and_bmc_facts, host), boot_facts(host_boot_facts, host)
    next_boot = LibvirtBootPredictor(boot, asked, libvirt_connection_of(inventory, host))
    wrong, unverified = [], []
    for domain, need in _domain_resources(asked, inventory, host):
        try:
            trouble = None if need.exists is False else next_boot.trouble(need)
        except Unproven as error:
            unverified.append(error)
            continue
        if trouble is not None and trouble.certain == certain:
            wrong.append((domain, f"{need.told} {trouble.why}", trouble.fix))
    if unverified and not wrong:
        raise unverified[0]
    verb = "would" if certain else "may"
    expect(
        not wrong,
        "; ".join(f"{it.name} {verb} not start at boot: {why}" for it, why, _ in wrong),
        evidence=(asked.needs.source, boot.mounted.source, boot.nics.source, boot.units.source),
        fix=join_fixes(fix for _, _, fix in wrong),
        touches=(host, *_inventory_guest_names(inventory, host, [it for it, _, _ in wrong])),
    )


@pytest.mark.claim(severity="critical", breaks="boot", incident=NAS_AFTER_POWER_LOSS)
def test_networks_and_pools_start_before_their_domains(
    libvirt_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Every libvirt network and storage pool that a domain uses is active and has ``autostart``.

    Otherwise the domain fails to start.

    Notes: Applies to domains that are running or declared as running.
    """
    asked = _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host)
    wanted = {it.uuid: it for it in _domains_expected_to_run(asked, inventory, libvirt_host)}
    down = [
        (needed, users)
        for needed in value_of(asked.needed)
        if not (needed.defined and needed.autostart and needed.active)
        and (users := [wanted[uuid] for uuid in needed.domains if uuid in wanted])
    ]
    users = list({it.uuid: it for _, users in down for it in users}.values())
    expect(
        not down,
        f"{', '.join(it.name for it in users)} would not start: "
        + ", ".join(
            f"the {it.kind} {it.name} {_describe_network_or_pool_state(it)}" for it, _ in down
        ),
        evidence=asked.needed.source,
        fix="; ".join(_network_or_pool_advice(resource) for resource, _ in down),
        touches=(libvirt_host, *_inventory_guest_names(inventory, libvirt_host, users)),
    )


def _describe_network_or_pool_state(needed: LibvirtResource) -> str:
    if not needed.defined:
        return "is not defined"
    return "is not active" if needed.autostart else "has no autostart"


def _network_or_pool_advice(needed: LibvirtResource) -> str:
    """Say whether to define, start or autostart this libvirt network or pool."""
    steps = {"define": needed.defined, "start": needed.active, "autostart": needed.autostart}
    missing = " and ".join(step for step, is_done in steps.items() if not is_done)
    return f"{missing} the libvirt {needed.kind} {needed.name}"


@pytest.mark.claim(severity="critical", breaks="boot", incident=NAS_AFTER_POWER_LOSS)
def test_hooks_of_domains_can_run(
    libvirt_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """libvirt can execute every hook script that runs when a guest starts.

    libvirt silently skips a hook that is not executable, and starts no guest if an executable hook
    cannot be run (hooks(5)).

    Notes: Not checked: what the hooks do, and a missing hook that nothing refers to.
    """
    asked = _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host)
    wanted = _domains_expected_to_run(asked, inventory, libvirt_host)
    wrong = [it for it in value_of(asked.hooks) if it.state != "runs"] if wanted else []
    description = {
        "skipped": "hook {path} is not executable, so libvirt skips it",
        "missing": "hook {path} is a broken link, so libvirt skips it",
        "broken": "hook {path} cannot be executed (interpreter: {interpreter}), so no guest "
        "would start",
    }
    advice = {
        "missing": "restore the target of the link {path}, or remove the link",
        "broken": "put an existing interpreter in the first line of {path}",
    }
    fixes = (
        make_executable(hook.path).as_advice("unless the hook was turned off on purpose")
        if hook.state == "skipped"
        else Fix.advice(advice[hook.state].format(path=hook.path))
        for hook in wrong
    )
    restart = Fix.advice(
        "then restart the libvirt daemon, which looks for hooks only when it starts"
    )
    expect(
        not wrong,
        "; ".join(description[it.state].format(**it.model_dump()) for it in wrong),
        evidence=asked.hooks.source,
        fix=join_fixes([*fixes, restart]),
        touches=(libvirt_host, *_inventory_guest_names(inventory, libvirt_host, wanted)),
    )


@pytest.mark.claim(severity="critical", breaks="address", incident=NAS_AFTER_POWER_LOSS)
def test_guests_get_their_vlans_again(
    libvirt_host: str,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    host_boot_facts: Mapping[str, HostBootFacts],
    inventory: Inventory,
) -> None:
    """A guest on a VLAN-aware bridge gets the same VLANs after its next start.

    Each start creates a new bridge port, so VLANs that were set by hand with bridge(8) are lost.

    Notes: A working hook, a udev rule or a unit that sets VLANs also passes. Unproven if the VLANs
    differ and a libvirt network may set them.
    """
    boot, asked = (
        boot_facts(host_boot_facts, libvirt_host),
        _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host),
    )
    cards = value_of(boot.nics)
    bridges = {card.name: card for card in cards if card.vlan_aware}
    of_containers = {it.port: it for it in value_of(asked.nics) if it.port} if bridges else {}
    ports = [
        card
        for card in cards
        if card.master in bridges and (card.kind == "tun" or card.name in of_containers)
    ]
    if not ports:
        pytest.skip(f"no guest is on a VLAN-aware bridge ({boot.nics.source})")
    domains = {it.uuid: it for it in value_of(asked.domains)}
    passing = value_of(boot.bridge_port_vlans)
    # libvirt gives a VM's tap port the MAC address of the NIC, with fe as the first byte.
    written = {it.mac[2:]: it for it in value_of(asked.nics)}
    lost = []
    for port in ports:
        card = of_containers.get(port.name) or written.get(port.mac.lower()[2:])
        passes = passing.get(port.name)
        if card is None or card.domain not in domains or passes is None:
            continue
        vlans = vlans_lost_at_restart(passes, card, bridges[port.master].vlan_default)
        if vlans:
            lost.append((domains[card.domain], port.name, card, passes, format_vlan_ranges(vlans)))
    files = value_of(asked.vlan_scripts) if lost else ()
    if scripts := [
        *files_run_by_hooks(files, asked),
        *(it for it in files if not it.startswith(LIBVIRT_HOOKS_DIRECTORY)),
    ]:
        pytest.skip(f"the guests' VLANs are set by {', '.join(scripts)}")
    by_network = [card.network for _, _, card, _, _ in lost if card.network and not card.vlans]
    if by_network and len(by_network) == len(lost):
        raise Unproven(f"cannot tell whether the libvirt network {by_network[0]} sets VLANs")
    lost = [it for it in lost if not it[2].network or it[2].vlans]
    connection = libvirt_connection_of(inventory, libvirt_host)
    expect(
        not lost,
        "; ".join(
            f"{domain.name} loses VLAN {vlans} at its next start: it was set on {port} by hand"
            for domain, port, _, _, vlans in lost
        ),
        evidence=(boot.bridge_port_vlans.source, asked.nics.source),
        fix=join_fixes(
            _vlan_xml_fix(connection.by_hand, domain, card, passes)
            for domain, _, card, passes, _ in lost
        )
        + "; this needs libvirt 11 or later; with older versions, set the VLANs in "
        + f"{LIBVIRT_HOOKS_DIRECTORY}{connection.driver}",
        touches=(
            libvirt_host,
            *_inventory_guest_names(inventory, libvirt_host, [it for it, *_ in lost]),
        ),
    )


def _vlan_xml_fix(
    virsh: str, domain: LibvirtDomain, card: LibvirtDomainNic, passes: BridgePortVlans
) -> str:
    """Return instructions for adding a port's current VLANs to the domain's XML."""
    where = f"{virsh} edit {safe_domain_name_or_uuid(domain.name, domain.uuid)}"
    if len(passes.vlans) > MAX_LISTED_VLANS:
        return (
            f"{where}  # add <vlan trunk='yes'> with a <tag> for each VLAN to the interface "
            f"with MAC {card.mac}"
        )
    return f"{where}  # add {format_libvirt_vlan_xml(passes)} to the interface with MAC {card.mac}"


@pytest.mark.claim(severity="warning", breaks="boot", incident=NAS_AFTER_POWER_LOSS)
def test_guests_that_ran_run_again(
    libvirt_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """No guest is off that was running when its host went down, or that has crashed since.

    A guest that was shut down while its host stayed up is assumed to be off on purpose.
    """
    asked = _libvirt_facts(hypervisor_and_bmc_facts, libvirt_host)
    declared_off = {
        guest_id_and_tool(inventory, name).id
        for name, guest in inventory.guests_of(libvirt_host).items()
        if not guest.running
    }
    off = [
        it
        for it in value_of(asked.domains)
        if not it.running and declared_off.isdisjoint({it.name, it.uuid})
    ]
    ends = value_of(asked.ends)
    stopped = [(it, _unexpected_stop_reason(ends.guests.get(it.name), ends)) for it in off]
    stopped_unexpectedly = [(it, why) for it, why in stopped if why]
    unclear = [it.name for it, why in stopped if why is None]
    if unclear and not stopped_unexpectedly:
        text = (
            "the previous boot's journal was not kept, so it is unknown whether these guests "
            "were running then"
        )
        raise Unproven(f"{text}: {', '.join(unclear)}")
    names = [safe_domain_name_or_uuid(it.name, it.uuid) for it, _ in stopped_unexpectedly]
    virsh = libvirt_connection_of(inventory, libvirt_host).by_hand
    expect(
        not stopped_unexpectedly,
        "; ".join(f"{it.name} is off and {why}" for it, why in stopped_unexpectedly),
        evidence=(
            asked.ends.source,
            *(ends.guests[it.name].line for it, _ in stopped_unexpectedly),
        ),
        fix=with_shell_comment(
            join_fixes(GuestCommands("libvirt", name, virsh=virsh).start() for name in names),
            "or declare guests that should stay off with `running: false`",
        ),
        items=tuple(domain.name for domain, _ in stopped_unexpectedly),
        touches=(
            libvirt_host,
            *_inventory_guest_names(
                inventory, libvirt_host, [it for it, _ in stopped_unexpectedly]
            ),
        ),
    )


def _unexpected_stop_reason(end: LibvirtLogEvent | None, ends: LibvirtLogEvents) -> str | None:
    """Describe why a libvirt guest is off, if it stopped with its host or has crashed since.

    Returns "" if nothing is wrong: it was stopped on purpose or migrated, or its log has no start
    or stop. Returns ``None`` if the reason cannot be determined.
    """
    if end is None or end.reason == "migrated":
        return ""
    earlier = end.at < ends.booted_at
    if not end.reason:
        return "was running when its host went down" if earlier else ""
    if end.reason in ("crashed", "failed") and not earlier:
        return f"has {end.reason} since the boot ({end.line})"
    if not earlier:
        return ""
    if ends.before is None:
        return None
    return (
        f"was running until its host went down ({end.line})"
        if end.at > ends.before - SHUTDOWN_S
        else ""
    )
