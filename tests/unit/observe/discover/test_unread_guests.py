"""``discover`` warns on the terminal and in the file when it could not read all guests."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from blackstart.cli import discover as command
from blackstart.drivers.libvirt.driver import LibvirtDriver
from blackstart.drivers.sections import run, shell_section
from blackstart.model.hypervisors.incus_guests import NOT_RUNNING
from blackstart.model.values.observed import Observed
from blackstart.observe.discover.hosts import DiscoveredHosts
from tests.support.sites.discovered_domains import KVM, found, virsh

SLOW = Observed(source="ssh", error="no answer within 50 s")


@pytest.fixture
def discover(monkeypatch):
    def invoke(kinds, **fields):
        hosts = DiscoveredHosts((replace(found("kvm1", KVM, kinds=kinds), **fields),))
        monkeypatch.setattr(command, "hosts_to_read", lambda *_: (("kvm1",), ()))
        monkeypatch.setattr(command, "read_hosts", lambda *_, **__: hosts)
        return CliRunner().invoke(command.discover, ["--host", KVM], catch_exceptions=False)

    return invoke


@pytest.mark.parametrize(
    ("kinds", "fields", "remedy"),
    [
        ("libvirt", {"domains": SLOW}, "systemctl status libvirtd"),
        ("incus", {"domains": Observed(source="ssh", error=NOT_RUNNING)}, "start incus.service"),
        ("proxmox", {"cluster": SLOW}, "pvesh get /cluster/resources"),
        ("libvirt\nincus", {"domains": Observed(source="ssh", value=())}, "add them by hand"),
    ],
)
def test_failure_to_list_guests_is_reported_with_a_fix(discover, kinds, fields, remedy):
    result = discover(kinds, **fields)
    for text in (result.stderr, result.stdout):
        assert "guests of kvm1 were not listed" in text
        assert remedy in text


def test_listed_guest_that_cannot_be_read_is_reported(discover, tmp_path):
    host = virsh(tmp_path, {"domiflist.error": "error: timed out"})
    result = discover("libvirt", domains=LibvirtDriver().discover_guests(host, "kvm1"))
    for text in (result.stderr, result.stdout):
        assert "the guest web of kvm1 could not be read" in text


def test_complete_guest_list_gives_no_warning(discover, tmp_path):
    result = discover("libvirt", domains=LibvirtDriver().discover_guests(virsh(tmp_path), "kvm1"))
    assert "may be missing" not in result.stderr + result.stdout


@pytest.mark.extended
@pytest.mark.parametrize(("patience", "error"), [(1, "no answer within 1 s"), (30, None)])
def test_timeout_multiplier_lets_a_slow_discovery_command_finish(tmp_path, patience, error):
    section = shell_section("slow", 1, "sleep 1.5")
    answers = run(virsh(tmp_path), "kvm1", [section], timeout_s=20, patience=patience)
    assert answers["slow"].error == error
