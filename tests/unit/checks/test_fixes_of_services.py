"""Fixes for containers, modules and masks fit the state in which they are printed."""

import json
import re

import pytest

from blackstart.errors import Found
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.fixes import is_repair
from tests.support.checks.check_runner import call
from tests.support.checks.host_boots import answers, ask, checks, saying
from tests.support.checks.look_files import _host
from tests.support.invariants.drill_evidence import seen, site


def fix(check: str, facts: HostBootFacts) -> str:
    with pytest.raises(Found) as caught:
        call(checks()[check], {"host": "a1", "host_boot_facts": {"a1": facts}, "inventory": site()})
    return caught.value.fix


@pytest.mark.parametrize(
    ("compose", "removed", "command"),
    [
        ("2.29.1", False, "add restart: unless-stopped to the Compose file"),
        ("", False, "a job, which Docker would repeat endlessly"),
        ("", True, "instead of --rm"),
    ],
)
def test_restart_policy_fix_depends_on_how_the_container_was_created(
    compose: str, command: str, *, removed: bool
) -> None:
    record = ["/app", "running", "no", compose and "app", *[None] * 14, compose, removed]
    facts = saying("docker", "active", "", json.dumps(record))
    assert fix("containers_start_with_the_engine", facts).endswith(command)


@pytest.mark.parametrize(
    ("file", "words"),
    [("updates/dkms/zfs", "have DKMS build"), ("extra/nvidia/nvidia", "the package with nvidia")],
)
def test_missing_kernel_module_fix_names_dkms_or_the_package(file: str, words: str) -> None:
    facts = saying("built_modules", f"/lib/modules/6.1/modules.dep:{file}.ko")
    assert words in fix("next_kernel_has_the_modules_in_use", facts)


@pytest.mark.parametrize(
    ("links", "right"), [((), "pass"), (("file /etc/libvirt/qemu/autostart/a.xml",), "fail")]
)
def test_masked_unit_check_fails_for_libvirtd_only_on_a_host_with_autostart_guests(
    links: tuple[str, ...], right: str
) -> None:
    masked = saying("unit_files", *answers()["unit_files"].lines, "libvirtd.service masked")
    facts = saying("files", *links).model_copy(update={"unit_file_states": masked.unit_file_states})
    assert ask("no_needed_unit_is_masked", facts, host="nas").verdict == right


@pytest.mark.parametrize("sub", ["running", "exited"])
def test_unit_without_an_install_section_is_not_added_to_the_boot(sub):
    facts = _host({"systemd": f"a.service {sub} static FragmentPath=/etc/systemd/system/a.service"})
    assert fix("what_runs_is_enabled", facts).data.command_line == "systemctl cat a.service"


@pytest.mark.parametrize(
    ("check", "fact", "value"),
    [
        ("routing_is_written", "ip_forwarding", "unwritten"),
        ("firewall_lets_the_same_in", "unsaved_firewalld_openings", ("--add-port=80/tcp",)),
        ("no_stopped_service_takes_a_port", "unit_file_states", {"lighttpd.service": "enabled"}),
    ],
)
def test_change_that_depends_on_unread_configuration_is_advice(check, fact, value):
    facts = _host({"systemd": "nginx.service running enabled"})
    assert not is_repair(fix(check, facts.model_copy(update={fact: seen(value, "test")})))


@pytest.mark.parametrize(
    ("state", "has_link", "expected"),
    [("disabled", True, True), ("disabled", False, False), ("masked", True, False)],
)
def test_wait_online_is_enabled_only_if_it_can_finish(state, has_link, expected):
    units = "systemd-networkd.service running enabled\n"
    units += "app.service running enabled After=network-online.target"
    facts = _host({"systemd": units})
    nic = facts.nics.value[0].model_copy(update={"up": has_link, "addresses": ("192.0.2.10",)})
    config = facts.ifupdown_interfaces.value[0].model_copy(update={"name": nic.name, "auto": True})
    config = config.model_copy(update={"by": "systemd-networkd.service"})
    shipped = config.model_copy(update={"name": "host0", "file": "/usr/lib/80-host0.network"})
    values = {
        "nics": (nic,),
        "ifupdown_interfaces": (),
        "networkd_and_nm_interfaces": (config, shipped),
        "unit_file_states": {"systemd-networkd-wait-online.service": state},
    }
    facts = facts.model_copy(update={name: seen(value, "test") for name, value in values.items()})
    assert is_repair(fix("services_wait_for_the_network", facts)) is expected


IFUPDOWN, NETWORKD, NM = "networking.service", "systemd-networkd.service", "NetworkManager.service"
HOTPLUG = {"by": IFUPDOWN, "late": True}


@pytest.mark.parametrize(
    ("uplink", "other", "expected"),
    [
        (HOTPLUG, None, "fix: systemctl enable ifupdown-wait-online.service"),
        (HOTPLUG, {"by": NETWORKD}, "fix: systemctl enable ifupdown-wait-online.service"),
        ({"by": NETWORKD}, {"by": NM}, "fix: systemctl enable systemd-networkd-wait-online"),
        ({"by": NM}, {"by": NETWORKD}, "fix: systemctl enable NetworkManager-wait-online"),
        (HOTPLUG, HOTPLUG, "inspect: .*# add the line: auto eth0"),
        ({"by": NETWORKD, "late": True}, None, "inspect: remove RequiredForOnline=no"),
        (None, None, "inspect: enable the wait-online unit of the service that configures"),
    ],
)
def test_fix_waits_for_the_manager_of_the_uplink(uplink, other, expected):
    units = "".join(f"{unit} running enabled\n" for unit in (IFUPDOWN, NETWORKD, NM))
    units += "network-online.target active static ActiveEnterTimestampMonotonic=9120334"
    facts = _host({"systemd": units, "file /etc/fstab": "nas:/media /mnt nfs nofail 0 0"})
    addresses = {"eth0": str(site().nodes["a1"].address), "eth1": "198.51.100.10"}
    nics = [
        facts.nics.value[0].model_copy(update={"name": name, "up": True, "addresses": (address,)})
        for name, address in addresses.items()
    ]
    configs = [
        facts.ifupdown_interfaces.value[0].model_copy(update={"name": name, "auto": True, **fields})
        for name, fields in zip(addresses, (uplink, other), strict=True)
        if fields
    ]
    values = {
        "nics": tuple(nics),
        "ifupdown_interfaces": tuple(config for config in configs if config.by == IFUPDOWN),
        "networkd_and_nm_interfaces": tuple(config for config in configs if config.by != IFUPDOWN),
    }
    facts = facts.model_copy(update={name: seen(value, "test") for name, value in values.items()})
    assert re.match(expected, fix_lines(fix("network_mounts_wait_for_the_network", facts), "")[0])
