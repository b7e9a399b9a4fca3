"""Starting guests in a hypervisor's twin, and the verdict that results from it."""

import re
from contextlib import nullcontext
from dataclasses import replace
from datetime import date
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from blackstart.copies.twin.findings import summary
from blackstart.copies.twin.guests import answers, images, survey, trials
from blackstart.copies.twin.guests.images import DiskImageLayer
from blackstart.copies.twin.guests.survey import DiscoveredVms
from blackstart.copies.twin.judge import no_login
from blackstart.copies.twin.loss import BOOTS, COMPLETE, GUESTS, RESEMBLES
from blackstart.drivers import sections
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import Unproven
from blackstart.model.site.inventory import Acceptance
from blackstart.model.values.observed import Observed
from tests.support.copies.scripted_twin import (
    HEALTHY,
    ScriptedTwin,
    checks,
    run,  # noqa: F401
)
from tests.support.copies.twin_decision import decision
from tests.unit.copies.twin.guests.definitions import disk, domain, libvirt_vm

# ruff: noqa: F811
WEB = libvirt_vm()


def with_guests(*names):
    return HEALTHY.model_copy(update={"guests": Observed(source="test", value=names)})


class Libvirt(ScriptedTwin):
    """A twin whose libvirt has the domain ``web``. It answers the scripts of ``starts.sh``."""

    def __init__(self, start_error=None, autostart=True, starts_at_boot=True, needs_quorum=False):
        super().__init__(lambda _: with_guests())
        self.start_error, self.autostart = start_error, autostart
        self.starts_at_boot, self.needs_quorum = starts_at_boot, needs_quorum
        self.is_parked = self.is_running = self.has_quorum = False

    def power_on(self, plan, cache):
        self.is_parked = False
        super().power_on(plan, cache)
        return nullcontext(Mock(wraps=self, plan=plan, cache=cache, network=self, overlays=[]))

    def restart(self):
        super().restart()
        assert not (self.is_parked and self.is_running), "the shutdown waits for a parked guest"
        self.is_running = self.is_parked and self.autostart and self.starts_at_boot
        self.has_quorum = False

    def answer(self, script):
        lines = ()
        if "corosync-quorumtool" in script:
            lines, self.has_quorum = ("quorate",) * self.has_quorum, True
        elif "dumpxml" in script:
            lines = (domain(),)
        elif "define /dev/stdin" in script:
            self.is_parked = True
        elif "start --domain" in script:
            error = "no quorum" if self.needs_quorum and not self.has_quorum else self.start_error
            self.is_running = error is None
            return ScriptSectionOutput(error=error)
        elif "destroy" in script:
            self.is_running = False
        else:
            lines = ("runs web",) if self.is_running else ("autostart web",) * self.autostart
        return ScriptSectionOutput(lines)


@pytest.fixture
def verify(run, monkeypatch):
    """Run a trial of a host with the guest ``web``, whose own twin has ``inner`` losses."""

    def verify(twin, vm=WEB, inner=(), **facts):
        def boot(_node, disks, _live):
            if isinstance(inner, Exception):
                raise inner
            assert disks.vm is vm
            return inner

        def answer(_runner, _host, wanted, **_):
            return {it.name: twin.answer(it.line) for it in wanted}

        monkeypatch.setattr(survey, "read", lambda *_: DiscoveredVms([vm], **facts))
        monkeypatch.setattr(
            images, "resolve", lambda *_: {vm.drives[0]: (DiskImageLayer("/a", "raw", 1, 1),)}
        )
        monkeypatch.setattr(answers, "read", lambda *_: {"web": answers.LiveVmProbeResults()})
        monkeypatch.setattr(trials, "_boot", boot)
        scripted = {**vars(sections), "run": answer}
        monkeypatch.setattr(
            "blackstart.copies.twin.guests.starts.sections", SimpleNamespace(**scripted)
        )
        return run(twin, with_guests("virtual machine web"), boot_guests=trials.boot_guests)

    return verify


def failure(found):
    assert decision(found) == "no-go"
    (finding,) = (it for it in found if it.verdict == "fail")
    assert finding.check == GUESTS
    return finding


def test_hypervisor_passes_verification_when_its_guest_starts_and_boots(verify):
    result, found = verify(Libvirt())
    assert decision(found) == "go"
    assert GUESTS in checks(found, "pass")
    assert summary(result).endswith("virtual machines with a twin of their own: web")


def test_guest_that_libvirt_cannot_start_is_no_go_with_libvirts_error(verify):
    result, found = verify(Libvirt("exit 1: error: Cannot get interface MTU on 'br9'"))
    assert re.search(r"web does not start.*MTU on 'br9'", failure(found).problem)
    assert result.booted_guests == []


def test_running_guest_without_autostart_is_no_go_with_the_command_that_fixes_it(verify):
    _, found = verify(Libvirt(autostart=False))
    assert failure(found).fix.endswith("virsh -c qemu:///system autostart web")


def test_hypervisor_is_no_go_when_its_guest_starts_manually_but_not_at_boot(verify):
    _, found = verify(Libvirt(starts_at_boot=False))
    assert "after a clean reboot, the virtual machine web does not" in failure(found).problem


def test_hypervisor_is_no_go_and_names_the_guest_when_the_guest_starts_but_does_not_boot(verify):
    _, found = verify(Libvirt(), inner=[no_login(BOOTS, "the boot loader hangs")])
    assert failure(found).problem == "in the virtual machine web, the boot loader hangs"


def test_guest_whose_twin_cannot_run_is_unproven_and_a_risk_acceptance_naming_it_applies(verify):
    _, found = verify(Libvirt(), inner=Unproven("its machine type is microvm"))
    assert decision(found) == "unproven"
    assert GUESTS not in checks(found, "pass")
    entry = Acceptance(check=COMPLETE, target="nas", item="web", reason="known", until=date.max)
    assert all(it.verdict == "pass" or it.accepted_by([entry], date.min) for it in found)


def test_guest_with_a_remote_disk_is_unproven_when_it_cannot_start(verify):
    remote = replace(WEB, obstacle="its disk is remote", has_remote_disk=True)
    _, found = verify(Libvirt("exit 1: error connecting"), remote)
    assert (decision(found), checks(found, "fail")) == ("unproven", [])


def test_hypervisor_is_unproven_when_its_guest_is_managed_by_the_ha_manager(verify):
    _, found = verify(Libvirt(), highly_available=frozenset({"web"}))
    assert decision(found) == "unproven"
    assert any("HA manager" in it.problem for it in found if it.verdict == "unproven")


def test_twin_of_a_cluster_node_is_given_quorum_and_the_summary_reports_that(verify):
    result, found = verify(Libvirt(needs_quorum=True), is_clustered=True)
    assert decision(found) == "go"
    assert "given quorum" in summary(result)


def test_hypervisor_is_go_with_a_warning_when_its_guest_has_a_passthrough_device(verify):
    _, found = verify(Libvirt(), libvirt_vm(disk() + "<hostdev type='pci'/>"))
    assert (decision(found), checks(found, "unproven")) == ("go", [RESEMBLES])


def test_guest_restored_only_by_libvirt_guests_fails_after_a_power_cut_but_not_after_a_reboot(
    verify,
):
    _, found = verify(Libvirt(autostart=False), restored=frozenset({"web"}))
    (finding,) = (it for it in found if it.verdict == "fail")
    assert finding.problem.startswith("after a power cut, but not after a clean reboot")


def test_guest_is_unproven_if_it_has_a_pending_setting_that_the_twin_cannot_test(verify):
    _, found = verify(Libvirt(), replace(WEB, pending=("<cpu>",)))
    assert decision(found) == "unproven"
    assert any("web gets new settings at its next start (<cpu>)" in it.problem for it in found)
