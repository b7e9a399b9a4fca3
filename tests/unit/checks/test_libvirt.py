"""Guests of a libvirt host that would stay off with it: green, red, unproven."""

from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drivers.libvirt.domains import (
    ENDS,
    collect_domains,
    log_directory,
    parse_last_events,
)
from blackstart.drivers.sections import run
from blackstart.errors import Unproven
from blackstart.model.hypervisors.libvirt_guests import QEMU
from blackstart.model.snapshots.readiness import (
    LibvirtFacts,
)
from blackstart.model.values.observed import Observed, unknown_record
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.libvirt_cases import (
    AGAIN,
    BOOTED,
    IMAGES,
    OFF,
    OTHER,
    RED,
    THERE,
    VLANS,
    WENT_DOWN,
    boots,
    disk,
    domain,
    ended,
    given,
    guest_card,
    hook,
    inventory,
    need,
    network,
)
from tests.support.checks.proxmox_cases import (
    Given,
    assert_red,
    assert_table_is_whole,
)
from tests.support.hosts.local_runner import LocalRunner
from tests.support.sites.proxmox_site import readiness
from tests.support.vendors.fake_virsh import ANSWERS, Host

FILES = ("test_libvirt",)


@pytest.mark.parametrize(("name", "case", "told"), RED)
def test_libvirt_check_fails_for_a_guest_that_would_stay_off_after_a_host_reboot(
    name: str, case: Given, told: str
) -> None:
    assert_red(FILES, name, case, told)


def test_every_libvirt_check_has_a_failing_case() -> None:
    assert_table_is_whole(FILES, {name for name, _, _ in RED})


@pytest.mark.parametrize(
    "case",
    [
        given(),
        given(domain(), domain("old", OTHER, running=False, autostart=False)),
        given(domain(autostart=False), inventory=inventory(running=False)),
        given(disks=(disk("/mnt/nas/optional.iso", device="cdrom"),)),
        given(needs=(need(domain=OTHER, exists=False), need("/mnt/nas"))),
        given(disks=(disk("/mnt/nasty/box.qcow2"), disk("/dev/vg0/box", kind="block"))),
        given(disks=(disk(), disk("/old.iso", domain=OTHER, exists=False))),
        given(needed=(network(), network("lab", autostart=False, domains=(OTHER,)))),
        given(needed=(network("lab", autostart=False, domains=()),)),
        given(domain(running=False), inventory=inventory(running=False), hooks=(hook("broken"),)),
    ],
)
def test_libvirt_checks_pass_on_healthy_configurations(case: Given) -> None:
    for check in checks_in(*FILES).values():
        call(check, case)


@pytest.mark.parametrize(
    "case",
    [
        given(host_boot_facts=boots(100, untagged=100, default=100)),
        given(host_boot_facts=boots(default=0)),
        given(cards=(guest_card(100, untagged=100),), host_boot_facts=boots(100, untagged=100)),
        given(cards=(guest_card(100, untagged=100),)),  # written since it was started
        given(cards=(guest_card(1, 10, 20, untagged=1),), host_boot_facts=boots(1, 10, untagged=1)),
        given(cards=()),  # the port of something else, such as a VPN
        given(
            cards=(guest_card(port="vnet0"),),
            host_boot_facts=boots(1, untagged=1, of_container=True),
        ),
    ],
)
def test_libvirt_vlan_check_passes_when_vlans_are_persistent(case: Given) -> None:
    call(checks_in(*FILES)[VLANS], case)


@pytest.mark.parametrize(
    "case",
    [
        given(OFF, ends=ended("shutdown", WENT_DOWN - 9e5)),
        given(OFF, ends=ended("shutdown", BOOTED + 60)),
        given(OFF, ends=ended("migrated", WENT_DOWN - 60)),
        given(OFF, ends=ended("crashed", WENT_DOWN - 9e5)),
        given(OFF, ends=ended("", WENT_DOWN - 60), inventory=inventory(running=False)),
        given(domain("new", running=False), ends=ended("", WENT_DOWN - 60)),
        given(ends=ended("shutdown", WENT_DOWN - 60)),
    ],
)
def test_libvirt_restart_check_passes_a_guest_that_was_shut_down_deliberately(case: Given) -> None:
    call(checks_in(*FILES)[AGAIN], case)


def test_stopped_libvirt_guest_is_unproven_without_the_previous_boot_journal() -> None:
    case = given(OFF, ends=ended("shutdown", WENT_DOWN - 60, before=None))
    with pytest.raises(Unproven, match="whether these guests were running then: box"):
        call(checks_in(*FILES)[AGAIN], case)


def test_libvirt_vlan_check_is_skipped_for_hook_managed_or_plain_bridges() -> None:
    by_hand = boots(100, untagged=100)
    hooked = given(host_boot_facts=by_hand, scripts=("/etc/libvirt/hooks/qemu.d/vlans",))
    plain = given(host_boot_facts=boots(1, untagged=1, aware=False))
    for case, said in (
        (hooked, "VLANs are set by .*qemu.d/vlans"),
        (plain, "no guest is on a VLAN-aware"),
    ):
        with pytest.raises(pytest.skip.Exception, match=said):
            call(checks_in(*FILES)[VLANS], case)
    with pytest.raises(Unproven, match="whether the libvirt network lan sets VLANs"):
        call(
            checks_in(*FILES)[VLANS],
            given(host_boot_facts=by_hand, cards=(guest_card(network="lan"),)),
        )


def test_libvirt_vlan_check_is_unproven_when_guest_nics_are_unreadable() -> None:
    case = given(host_boot_facts=boots(1, 20, untagged=1, of_container=True))
    seen_there = case["hypervisor_and_bmc_facts"].libvirt["a1"]
    lost = Observed(source="virsh dumpxml", error="no answer")
    unread_cards = seen_there.model_copy(update={"nics": lost})
    case["hypervisor_and_bmc_facts"] = readiness(libvirt={"a1": unread_cards})
    with pytest.raises(Unproven, match="no answer"):
        call(checks_in(*FILES)[VLANS], case)


def test_libvirt_image_check_is_unproven_for_storage_pool_volumes() -> None:
    with pytest.raises(Unproven, match="storage pool volumes"):
        call(checks_in(*FILES)[IMAGES], given(disks=(disk("box", kind="volume"),)))


def test_libvirt_image_check_is_unproven_without_permission_to_see_the_file() -> None:
    with pytest.raises(Unproven, match="no permission to inspect /var/lib"):
        call(checks_in(*FILES)[THERE], given(disks=(disk(exists=None),)))


def test_libvirt_checks_are_unproven_when_domains_are_unreadable() -> None:
    nothing = unknown_record(LibvirtFacts, "virsh", "no answer")
    for domains in ({}, {"a1": nothing}):
        case = given(hypervisor_and_bmc_facts=readiness(libvirt=domains))
        for check in checks_in(*FILES).values():
            with pytest.raises(Unproven):
                call(check, case)


class TestLook:
    """What the checks are told, read from virsh."""

    def test_libvirt_disk_paths_are_collected_with_symlinks_resolved(self, tmp_path: Path) -> None:
        (tmp_path / "nas").mkdir()
        (tmp_path / "images").symlink_to(tmp_path / "nas")
        (tmp_path / "nas/my web.qcow2").touch()
        table = " Type Device Target Source\n-----\n"
        table += f" file   disk     vda      {tmp_path}/images/my web.qcow2\n"
        table += " file   cdrom    sda      -\n network disk vdb rbd/web\n\n"
        host = Host(tmp_path, ANSWERS | {"domblklist": table})
        facts = collect_domains(host, "kvm1")
        assert facts.domains.value == (domain("web"),)
        assert facts.disks.value == (
            disk(f"{tmp_path}/nas/my web.qcow2"),
            disk("rbd/web", kind="network", target="vdb"),
        )

    @pytest.mark.parametrize("broken", ["list", "dominfo", "domblklist"])
    def test_virsh_error_is_reported_rather_than_read_as_an_empty_list(
        self, tmp_path: Path, broken: str
    ) -> None:
        host = Host(tmp_path, ANSWERS)
        (tmp_path / f"{broken}.error").write_text("error: failed to connect to the hypervisor")
        facts = collect_domains(host, "kvm1")
        errors = [str(it.error) for it in (facts.domains, facts.disks) if not it.known]
        assert errors
        assert all("failed to connect" in error for error in errors)
        assert len(errors) == (2 if broken == "list" else 1)

    def test_missing_field_in_virsh_output_is_reported_as_an_error(self, tmp_path: Path) -> None:
        host = Host(tmp_path, ANSWERS | {"dominfo": "Id: 1\nUUID: x\n"})
        assert "the output of virsh has no field 'Name'" in str(
            collect_domains(host, "kvm1").domains.error
        )

    def test_vlan_tags_of_libvirt_nics_are_read_from_the_domain_xml(self, tmp_path: Path) -> None:
        """As virsh prints them; what is below <metadata> or a disk is no card."""
        xml = """\
<domain type='kvm' id='3'>
  <devices>
    <disk type='file' device='disk'>
      <target dev='vda' bus='virtio'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:aa:bb:cc'/>
      <source bridge='br0'/>
      <vlan trunk='yes'>
        <tag id='100' nativeMode='untagged'/>
        <tag id='10'/>
      </vlan>
      <model type='virtio'/>
    </interface>
    <interface type='network'>
      <mac address='52:54:00:aa:bb:cd'/>
      <source network='default'/>
    </interface>
  </devices>
</domain>
"""
        answers = ANSWERS | {"dumpxml": xml, "net-list": "", "pool-list": ""}
        facts = collect_domains(Host(tmp_path, answers), "kvm1")
        assert facts.nics.value == (
            guest_card(100, 10, untagged=100),
            guest_card(network="default").model_copy(update={"mac": "52:54:00:aa:bb:cd"}),
        )
        assert facts.vlan_scripts.known

    def test_last_start_or_shutdown_of_a_libvirt_guest_is_read_from_its_qemu_log(
        self, tmp_path: Path
    ) -> None:
        """As libvirt writes them, between those of QEMU."""
        (tmp_path / "my web.log").write_text(
            "2026-04-12 20:00:00.100+0000: starting up libvirt version: 9.0.0, qemu version: 7.2\n"
            "char device redirected to /dev/pts/1 (label charserial0)\n"
            "2026-04-12 21:40:00.500+0000: shutting down, reason=crashed\n"
        )
        (tmp_path / "new.log").write_text("2026-04-12 20:00:00.100+0000: starting up libvirt\n")
        (tmp_path / "empty.log").touch()
        asked = ENDS[QEMU]
        section = replace(asked, line=asked.line.replace(log_directory(QEMU), str(tmp_path)))
        answer = run(LocalRunner(), "here", [section], timeout_s=60)["guest_ends"]
        found = parse_last_events("log", answer).value
        assert found is not None
        assert {name: end.reason for name, end in found.guests.items()} == {
            "my web": "crashed",
            "new": "",
        }
        assert found.guests["my web"].at == 1776030000.5
        assert found.booted_at > 1e9
