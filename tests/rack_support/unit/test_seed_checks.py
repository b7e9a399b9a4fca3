"""What the seeds write, by the checks of a host's own boot: a healthy rack has no finding."""

from pathlib import Path

import pytest

from blackstart.model.hosts.boot import EmergencyShellFacts, HostBootFacts
from blackstart.model.hosts.network import Nic, ResolvedHostname
from blackstart.practice.rack import seed
from blackstart.practice.rack.seed.base import NIC
from blackstart.practice.rack.topology import PVE, RackMachine
from tests import programs
from tests.support.checks.host_boots import ask, but
from tests.support.common.privileges import may_mount
from tests.support.hosts.boot_script import asked
from tests.support.sites.rack_inventory import RACK

pytestmark = [may_mount, programs.needs("mkfs.ext4", "qemu-img")]

MACHINES = {machine.name: machine for machine in PVE.machines}
WRITTEN = (
    "fstab_is_understood",
    "network_mount_names_its_server_by_address",
    "network_mount_is_not_required",
    "network_mount_is_bounded",
    "disk_is_named_by_what_it_is",
    "own_name_is_an_address_of_its_own",
    "somebody_can_log_in_when_a_mount_fails",
    "no_network_change_is_staged",
    "interface_that_is_up_comes_up_again",
    "bridge_ports_exist",
    "bridge_ports_are_pinned",
    "vlans_are_as_written",
    "resolver_is_not_a_guest_of_its_own",
    "host_has_a_second_resolver",
)


@pytest.fixture(scope="module")
def composed(secrets: Path, tmp_path_factory: pytest.TempPathFactory) -> dict[str, HostBootFacts]:
    """What each machine would say of the files that its seed brings."""
    directory = tmp_path_factory.mktemp("seeds")
    found = {}
    for name, machine in MACHINES.items():
        seed.compose(PVE, machine, secrets, directory / name)
        read = asked("files", "crypt_keys", "staged", etc=directory / name / "root/etc")
        written = {
            field: getattr(read, field)
            for field in (
                *(
                    "fstab",
                    "malformed_fstab_lines",
                    "crypttab",
                    "hosts_file",
                    "ifupdown_interfaces",
                ),
                *("has_pending_network_config", "pinned_interface_names", "resolvers"),
            )
        }
        forced = (directory / name / "root/etc/systemd/system/emergency.service.d").is_dir()
        found[name] = but(
            nics=nics(machine),
            hostname_resolution=ResolvedHostname(name=name, addresses=(str(machine.address),)),
            # The image's root has no password.
            emergency_shell=EmergencyShellFacts(root_locked=True, forced=forced),
        ).model_copy(update=written)
    return found


def nics(machine: RackMachine) -> tuple[Nic, ...]:
    """The machine's card, and a hypervisor's bridge, which has the address."""
    address = (str(machine.address),)
    bridged = machine.role == "hypervisor"
    card = Nic(
        name=NIC,
        kind="",
        up=True,
        master="vmbr0" if bridged else "",
        addresses=() if bridged else address,
        errors=0,
        vlan_aware=False,
        vlan_id=None,
    )
    bridge = card.model_copy(update={"name": "vmbr0", "kind": "bridge", "addresses": address})
    return (card, bridge) if bridged else (card,)


@pytest.mark.parametrize("check", WRITTEN)
@pytest.mark.parametrize("name", MACHINES)
def test_generated_config_of_each_rack_host_passes_the_static_boot_checks(
    name: str, check: str, composed: dict[str, HostBootFacts]
) -> None:
    rack = RACK
    said = ask(check, composed[name], rack, host=name)
    bridged = MACHINES[name].role == "hypervisor"
    assert said.verdict == "pass" or (said.verdict == "n/a" and not bridged), said


def test_seeded_fstab_nic_names_and_resolvers_are_read_as_facts(
    composed: dict[str, HostBootFacts],
) -> None:
    for name, facts in composed.items():
        bridged = MACHINES[name].role == "hypervisor"
        assert len(facts.fstab.value or ()) == (4 if bridged else 1)
        assert facts.pinned_interface_names.value == (NIC,)
        assert len(facts.resolvers.value or ()) == 2
