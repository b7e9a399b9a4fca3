"""The decision about an upgrade, given apt's result and what the twin's boots lose."""

import socket
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.cli.verify_twin import take_twin_options
from blackstart.copies.twin import findings as usual
from blackstart.copies.twin.blame.decision import MissingTwinDependency
from blackstart.copies.twin.boot import TwinBootResult
from blackstart.copies.twin.emulator import OLDEST, QemuInstallation
from blackstart.copies.twin.loss import (
    BOOTS,
    COMPLETE,
    NO_HARDWARE,
    NO_NETWORK,
    RESEMBLES,
    UNITS,
    UPGRADE_BOOTS,
    UPGRADE_CLAIMS,
    UPGRADE_INSTALLS,
    UPGRADE_KEEPS,
    TwinRegression,
)
from blackstart.copies.twin.upgrade import findings
from blackstart.copies.twin.upgrade import trial as module
from blackstart.copies.twin.upgrade.install import AptInstallResult
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.errors import DriverError, Unproven, UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.model import OsVersion
from blackstart.predict.upgrades.job_log import UpgradeLogSummary
from blackstart.predict.upgrades.model import DebianPackage, PendingGuestUpgrade
from tests.support.copies import twin_host, twin_states
from tests.support.copies.twin_decision import decision
from tests.support.copies.twin_states import SITE

NGINX = TwinRegression(UNITS, "nginx.service", "nginx.service has failed", unit="nginx.service")
OFFLINE = replace(NGINX, lack=NO_NETWORK)
STUCK = TwinRegression(BOOTS, "no login", "the initrd stops in its shell", cause="ALERT! no root")
DISK = "/dev/disk/by-id/ata-1"
KERNEL = DebianPackage(
    name="linux-image-6.2.0-1-amd64",
    version="2",
    architecture="amd64",
    file="linux.deb",
    size=1,
    digest=f"sha256:{'0' * 64}",
    urls=("http://example.org/token/linux.deb",),
)
PENDING = PendingGuestUpgrade(guest="nas", packages=(KERNEL,))
EMULATED = QemuInstallation(("qemu",), OLDEST)
INSTALLED = AptInstallResult(UpgradeLogSummary(None, "", ()))


def failed(output, kernel_errors=""):
    return AptInstallResult(
        UpgradeLogSummary("app", output, ()), failed=True, kernel_errors=kernel_errors
    )


@pytest.fixture
def run(monkeypatch):
    """Return a function that upgrades a twin whose boots and installation are given."""

    def run(*boots, before=(), result=INSTALLED, upgrade=PENDING, kernels=(), **attributes):
        dropped = attributes.pop("dropped", ["192.0.2.53"])
        settings = SimpleNamespace(inventory=Inventory.model_validate(SITE))
        trial = module.TwinUpgradeTrial("nas", None, None, settings)
        outcomes = [TwinBootResult(tuple(it), STUCK not in it) for it in boots]

        network = twin_host.link("192.0.2.99")

        def install(*_):
            network.unanswered.update(dropped)
            if isinstance(result, Exception):
                raise result
            return result

        def reboot():
            trial.last = outcomes.pop(0)
            return trial.last

        now = twin_states.snapshot(
            system=OsVersion(kernel="6.1.0", boot_id="host", kernels=kernels)
        )
        monkeypatch.setattr(module.HostStateReader, "read", lambda _: now)
        monkeypatch.setattr(module.install, "plan", lambda _: upgrade)
        monkeypatch.setattr(module.install, "install", install)
        monkeypatch.setattr(module, "switch_release", lambda *_: None)
        monkeypatch.setattr(module, "codename", lambda _: "bookworm")
        plan = twin_host.plan(EMULATED, twin_host.host(block_devices=frozenset({DISK})))
        vars(trial).update(
            {
                "losses": [*before],
                "compared": {BOOTS, UNITS},
                "logged_in": True,
                "last": TwinBootResult(),
                "machine": SimpleNamespace(
                    plan=plan, network=network, cache=SimpleNamespace(changed=lambda: 1)
                ),
                "expected": SimpleNamespace(baseline=twin_states.baseline()),
                "reboot": reboot,
                "session": lambda: nullcontext(SimpleNamespace(slowness=1, runner=None)),
                **attributes,
            }
        )
        trial._try_change()
        assert not outcomes
        return trial

    return run


def all_findings(trial):
    return [*usual.findings(trial, "verify"), *findings.findings(trial, "verify")]


def verdicts(trial):
    return {it.check: it.verdict for it in findings.findings(trial, "verify")}


def problems(trial):
    return "\n".join(it.problem for it in all_findings(trial))


def test_successful_twin_upgrade_passes_and_reports_its_packages_kernel_and_prompts(run):
    trial = run(
        [], result=AptInstallResult(UpgradeLogSummary(None, "", ("replace /etc/app.conf?",)))
    )
    assert verdicts(trial) == dict.fromkeys(UPGRADE_CLAIMS, Verdict.PASS)
    assert [*findings.summary(trial)] == [
        "the twin of nas was upgraded (1 package); it booted kernel 6.1.0",
        "the upgrade of nas will ask: replace /etc/app.conf?",
    ]
    document = findings.document(trial)
    assert document["packages"] == [{"name": KERNEL.name, "old": None, "new": "2"}]
    assert "token" not in str(document)


def test_twin_that_does_not_boot_after_an_upgrade_is_no_go_for_upgrade_but_go_for_reboot(run):
    trial = run([STUCK], [STUCK], before=[OFFLINE])
    assert verdicts(trial) == {UPGRADE_INSTALLS: Verdict.PASS, UPGRADE_BOOTS: Verdict.FAIL}
    assert "after the upgrade, the initrd stops in its shell (ALERT! no root)" in problems(trial)
    found = all_findings(trial)
    accept = [{"check": COMPLETE, "target": "nas", "reason": "no NAS", "until": "2031-01-01"}]
    assert decision(found, "upgrade", accept=accept) == "no-go"
    assert decision(found, "reboot:nas", accept=accept) == "go"


@pytest.mark.parametrize(
    ("before", "boots", "verdict"),
    [
        ([], [[NGINX], [NGINX]], Verdict.FAIL),
        ([], [[NGINX], []], Verdict.UNPROVEN),
        ([], [[OFFLINE]], Verdict.UNPROVEN),
        ([], [[replace(NGINX, lack=replace(NO_HARDWARE, minor=True))]], Verdict.PASS),
        ([NGINX], [[NGINX]], Verdict.PASS),
        ([OFFLINE], [[OFFLINE]], Verdict.PASS),
        ([OFFLINE], [[NGINX]], Verdict.UNPROVEN),
        ([replace(NGINX, power_cut_only=True)], [[NGINX], [NGINX]], Verdict.FAIL),
        ([NGINX], [[NGINX, replace(NGINX, subject="cron.service")]] * 2, Verdict.FAIL),
    ],
)
def test_upgrade_fails_only_for_a_new_regression_that_two_boots_of_the_twin_confirm(
    run, before, boots, verdict
):
    trial = run(*boots, before=before)
    assert verdicts(trial) == dict.fromkeys(UPGRADE_CLAIMS, Verdict.PASS) | {UPGRADE_KEEPS: verdict}
    assert trial.losses[: len(before)] == before


@pytest.mark.parametrize(
    ("result", "before", "verdict"),
    [
        (failed("E: hook failed"), [NGINX], Verdict.FAIL),
        (failed("gzip: No space left on device"), [], Verdict.FAIL),
        (failed("Job for nginx.service failed"), [], Verdict.FAIL),
        (failed("Job for my-nginx.service failed"), [NGINX], Verdict.FAIL),
        (failed("Job for nginx.service failed"), [OFFLINE], Verdict.UNPROVEN),
        (failed('initscript nginx, action "start" failed'), [NGINX], Verdict.UNPROVEN),
        (failed("Job failed because a timeout was exceeded."), [], Verdict.UNPROVEN),
        (replace(failed("aborted"), output=("Network is unreachable",)), [], Verdict.UNPROVEN),
        (failed("curl: Could not resolve host: example.org"), [], Verdict.UNPROVEN),
        (failed(f"{DISK} does not exist"), [], Verdict.UNPROVEN),
        (failed(f"{DISK}0 does not exist"), [], Verdict.FAIL),
        (failed("cannot read file", "EXT4-fs error (device vda1)"), [], Verdict.UNPROVEN),
    ],
)
def test_failed_package_script_fails_the_upgrade_unless_a_twin_limitation_may_have_caused_it(
    run, result, before, verdict
):
    trial = run(result=result, before=before)
    assert verdicts(trial) == {UPGRADE_INSTALLS: verdict}
    assert f"the upgrade fails in app ({result.log.words})" in problems(trial)


@pytest.mark.parametrize(
    ("boots", "changes", "reason"),
    [
        ([], {"result": Unproven("app 2 cannot be fetched")}, "app 2 cannot be fetched"),
        ([], {"logged_in": False}, "was not tried"),
        ([], {"release": "trixie"}, "still runs bookworm, not trixie"),
        (
            [],
            {"release": "trixie", "upgrade": PendingGuestUpgrade(guest="nas")},
            "still runs bookworm",
        ),
        ([[]], {"kernel": object()}, "generic kernel"),
        ([[STUCK]], {"before": [replace(STUCK, lack=NO_NETWORK)]}, "also had this loss"),
        ([[STUCK]], {"before": [STUCK]}, "accepts no login"),
    ],
)
def test_upgrade_is_unproven_when_the_twin_could_not_install_it_or_show_its_effect(
    run, boots, changes, reason
):
    trial = run(*boots, **changes)
    assert decision([*findings.findings(trial, "verify")], "upgrade") == "unproven"
    assert reason in problems(trial)


def test_upgrade_fails_when_it_removes_a_manually_installed_package(run):
    trial = run([], result=replace(INSTALLED, removed_manual=("proxmox-ve",)))
    assert verdicts(trial)[UPGRADE_KEEPS] is Verdict.FAIL


def test_upgrade_fails_before_any_download_when_its_plan_removes_proxmox_ve(run):
    upgrade = PendingGuestUpgrade(guest="nas", packages=(KERNEL,), removed=("proxmox-ve",))
    trial = run(upgrade=upgrade, result=AssertionError("the packages were downloaded"))
    assert verdicts(trial) == {UPGRADE_INSTALLS: Verdict.FAIL}
    assert "would remove proxmox-ve" in problems(trial)


def test_upgrade_is_go_with_a_warning_when_the_twin_does_not_boot_the_new_kernel(run):
    found = all_findings(run([], kernels=("6.2.0",)))
    assert [(it.check, it.problem[:35]) for it in found if it.problem] == [
        (RESEMBLES, "the new kernel 6.2.0 was not booted")
    ]
    assert decision(found, "upgrade") == "go"


def test_upgrade_fails_when_the_new_kernel_lacks_the_driver_for_a_host_device(run, monkeypatch):
    raid, nic = {"pci:v1000bc01sc04": "megaraid_sas"}, {"pci:v8086bc02sc00": "igb"}
    replies = iter([raid | nic, nic])
    monkeypatch.setattr(module.devices, "supported", lambda *_: next(replies))
    trial = run([])
    assert verdicts(trial)[UPGRADE_KEEPS] is Verdict.FAIL
    assert "no driver for the host's megaraid_sas device" in problems(trial)
    assert "igb" not in problems(trial)


def test_upgrade_check_is_not_applicable_when_no_package_is_pending(run):
    (finding,) = findings.findings(run(upgrade=PendingGuestUpgrade(guest="nas")), "verify")
    assert finding.not_applicable == "no package is pending"


def test_upgrade_session_connects_to_the_twin_and_never_to_the_real_host(tmp_path):
    def connect(address, port, _timeout_s):
        attempts.append((address, port))
        raise ConnectionRefusedError

    attempts, known_hosts = [], tmp_path / "known_hosts"
    known_hosts.touch()
    with socket.create_server(("127.0.0.1", 0)) as host:
        host.setblocking(False)
        target = SshTarget("127.0.0.1", host.getsockname()[1], "root", None, known_hosts)
        trial = module.TwinUpgradeTrial("nas", target, None, None)
        trial.expected = SimpleNamespace(target=target, address=twin_host.ADDRESS, port=22)
        trial.machine = SimpleNamespace(
            network=SimpleNamespace(connect=connect),
            plan=twin_host.plan(EMULATED, twin_host.host()),
            has_stopped=bool,
        )
        with trial.session() as session, pytest.raises(DriverError):
            session.runner.run("nas", "true", timeout_s=30)
        with pytest.raises(BlockingIOError):
            host.accept()
    assert {*attempts} == {(twin_host.ADDRESS, 22)}


def options(*, upgrade, **given):
    defaults = dict.fromkeys(["twin", "shell", "twin_limit", "twin_cache"])
    return take_twin_options(defaults | given, upgrade=upgrade)


@pytest.mark.parametrize(
    ("twin", "upgrade", "release", "message"),
    [
        (False, True, "trixie", "needs --twin --before upgrade"),
        (True, False, "trixie", "needs --twin --before upgrade"),
        (True, True, "13", "codename"),
        (True, True, "a,b", "codename"),
    ],
)
def test_release_option_raises_a_usage_error_when_invalid_or_used_without_a_twin_upgrade(
    twin, upgrade, release, message
):
    with pytest.raises(UsageError, match=message):
        options(twin=twin, upgrade=upgrade, release=release)


def test_twin_arguments_for_a_rerun_include_the_release_option():
    given = options(twin=True, upgrade=True, release="trixie")
    assert given.arguments == ("--twin", "--release", "trixie")


def test_network_error_in_a_package_script_is_a_failure_if_twin_isolation_blocked_no_traffic(run):
    trial = run(result=failed("curl: Could not resolve host: example.org"), dropped=[])
    assert [it.lack for it in trial.losses] == [None]


def test_upgrade_fails_when_a_previously_unproven_service_now_fails_without_a_twin_limitation(run):
    earlier = replace(NGINX, lack=MissingTwinDependency("the twin cannot resolve nas"))
    assert verdicts(run([NGINX], [NGINX], before=[earlier]))[UPGRADE_KEEPS] == Verdict.FAIL


@pytest.mark.parametrize(
    ("upgrade", "given", "gib"), [(False, None, 4), (True, None, 16), (True, "2G", 2)]
)
def test_twin_disk_io_limit_defaults_to_16_gib_for_an_upgrade_and_4_gib_otherwise(
    upgrade, given, gib
):
    assert options(upgrade=upgrade, twin=True, twin_limit=given).limit == gib << 30
