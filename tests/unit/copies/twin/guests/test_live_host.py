"""What is read from a live hypervisor about its guests."""

import json
import re
from ipaddress import IPv4Interface
from types import SimpleNamespace

import pytest

from blackstart.copies.twin.guests import answers, images, survey
from blackstart.copies.twin.guests.answers import LiveVmAddress
from blackstart.drivers import sections
from blackstart.drivers.sections import ScriptSectionOutput, ShellScriptFile
from blackstart.model.site.compare_options import Comparing
from tests.support.common.shell_parser import commands
from tests.unit.copies.twin.guests.definitions import MAC, libvirt_vm

READ_ONLY = re.compile(
    r"(\[|:|continue|echo|exit|printf|read|grep|tail|lsblk|command -v)( .*)?"
    r"|sed -n?E (\$hide|s/[^/]*/[^/]*/p) \S+|systemctl is-active .*"
    r"|pvesm path \S+|virsh -c \S+ vol-path .*|qemu-img info -U .*"
    r"|(timeout 10 )?bash -c for it; do \(exec 3<>\S+ && echo \S+\) & done; wait .*"
)


@pytest.mark.parametrize("module", [survey, images, answers], ids=lambda it: it.__name__)
def test_scripts_for_the_live_hypervisor_run_only_read_only_commands(module):
    found = commands("".join(ShellScriptFile(module.__file__).parts.values()))
    assert [it.words for it in found if not READ_ONLY.fullmatch(" ".join(it.words))] == []
    assert {file for it in found for file in it.written} <= {"/dev/null"}


def read(monkeypatch, neighbour_state, opened, declared="192.0.2.20", **options):
    scripts = []
    lines = {
        "addresses": [json.dumps([{"addr_info": [{"local": "192.0.2.10", "prefixlen": 25}]}])],
        "neighbours": [
            json.dumps([{"dst": "192.0.2.20", "lladdr": MAC, "state": [neighbour_state]}])
        ],
        "connect": opened,
    }

    def run(_runner, _host, wanted, **_):
        scripts.extend(it.line for it in wanted)
        return {it.name: ScriptSectionOutput(tuple(lines.get(it.name, ()))) for it in wanted}

    monkeypatch.setattr(answers, "sections", SimpleNamespace(**{**vars(sections), "run": run}))
    found = answers.read(None, "hv", [libvirt_vm()], {MAC: declared}, Comparing(**options))
    return found["web"].presences, "".join(scripts)


def test_guest_scan_records_the_address_and_ports_that_respond_on_the_live_hypervisor(
    monkeypatch,
):
    presences, _ = read(monkeypatch, "REACHABLE", ["192.0.2.20/80"])
    assert presences == (LiveVmAddress(MAC, IPv4Interface("192.0.2.20/25"), (80,), "192.0.2.10"),)


def test_guest_scan_omits_a_declared_address_that_is_unreachable_on_the_live_hypervisor(
    monkeypatch,
):
    assert read(monkeypatch, "FAILED", [])[0] == ()


@pytest.mark.parametrize("address", ["0.0.0.0", "192.0.2.10"])
def test_guest_scan_ignores_an_address_at_which_the_hypervisor_itself_responds(
    monkeypatch, address
):
    presences, scripts = read(monkeypatch, "REACHABLE", [f"{address}/22"], declared=address)
    assert [str(it.address.ip) for it in presences] == ["192.0.2.20"]
    assert f"{address}/" not in scripts


def test_guest_scan_does_not_connect_to_an_excluded_port(monkeypatch):
    _, scripts = read(monkeypatch, "REACHABLE", [], exclude_ports=[445])
    assert "192.0.2.20/80" in scripts
    assert "/445" not in scripts


def test_guest_scan_connects_to_no_guest_port_when_requests_are_disabled(monkeypatch):
    assert "192.0.2.20/" not in read(monkeypatch, "REACHABLE", [], requests=False)[1]


def test_guest_scan_tries_an_address_found_only_in_the_local_arp_table(monkeypatch, tmp_path):
    (table := tmp_path / "arp").write_text(
        "IP address  HW type  Flags  HW address  Mask  Device\n"
        f"192.0.2.77  0x1  0x2  {MAC}  *  eth0\n"
        "192.0.2.78  0x1  0x2  52:54:00:00:00:78  *  eth0\n"
    )
    monkeypatch.setattr(answers, "ARP_TABLE", table)
    presences, scripts = read(monkeypatch, "FAILED", [])
    assert ("192.0.2.77/80" in scripts, "192.0.2.78/" in scripts) == (True, False)
    assert presences == ()  # the hypervisor has not confirmed it
