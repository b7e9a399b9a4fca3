"""What counts as a loss, and whose fault it is."""

from types import SimpleNamespace

import pytest

from blackstart.copies.twin.blame import examiner as causes
from blackstart.copies.twin.loss import CONTAINERS, MODULES, MOUNTS, NETWORK, PORTS, UNITS
from blackstart.model.hosts.units import mount_unit
from blackstart.observe.hoststate.losses.logs import best_line
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ContainerState,
    KernelModule,
    KernelModules,
    ListeningPort,
    MountedFilesystemState,
)
from tests.support.copies import twin_host
from tests.support.copies import twin_states as host
from tests.support.copies.twin_losses import NFS, Twin, losses
from tests.support.copies.twin_states import DEAD, FAILED, RUNNING, snapshot


def keys(found):
    return [loss.key for loss in found]


def test_comparison_reports_nothing_when_the_twins_state_equals_the_hosts():
    assert losses() == []


def test_comparison_reports_a_failed_unit_and_its_closed_port_as_one_regression():
    (loss,) = losses(units={**host.UNITS, "nginx.service": FAILED}, listeners={})
    assert (loss.key, loss.final) == ((UNITS, "nginx.service"), True)
    assert loss.evidence == (
        "as a result: port 80/tcp (nginx) no longer listens",
        "if it is intended, add to `tolerate:` the path 'hosts/nas/units/nginx.service'",
    )


def test_comparison_marks_all_regressions_as_pending_while_the_twin_is_still_booting():
    found = losses(units={**host.UNITS, "nginx.service": DEAD}, state="starting", mounts={})
    assert {loss.pending for loss in found} == {True}


def test_comparison_reports_the_missing_port_of_a_server_started_from_a_login_session():
    game = ListeningPort(program="python3", unit="session-4.scope")
    assert keys(losses(snapshot(listeners={**host.LISTENERS, "8130/tcp": game}))) == [
        (PORTS, "8130/tcp")
    ]


def test_comparison_reports_a_missing_container_and_its_published_port_as_one_regression():
    wiki = ContainerState(name="wiki", image="web", image_id="1", status="running")
    proxy = ListeningPort(program="docker-proxy", unit="docker.service")
    before = snapshot(containers={"wiki": wiki}, listeners={**host.LISTENERS, "8111/tcp": proxy})
    assert keys(losses(before)) == [(CONTAINERS, "wiki")]
    assert keys(losses(snapshot(podman={"wiki": ""}))) == [(CONTAINERS, "wiki")]


def test_comparison_reports_missing_addresses_routes_and_mounts_on_a_host_without_systemd():
    before = snapshot(
        units=None,
        addresses={
            "192.0.2.10/24": AddressInterfaceInfo(name="eth0"),
            "192.0.2.53/24": AddressInterfaceInfo(name="lo"),
        },
        mounts={**host.MOUNTS, "/srv": MountedFilesystemState(source="/dev/vdb", type="xfs")},
    )
    found = losses(
        before,
        units=None,
        routes={},
        mounts={"/": MountedFilesystemState(source="/dev/vda1", type="ext4", writable=False)},
    )
    assert keys(found) == [
        (MOUNTS, "/"),
        (MOUNTS, "/srv"),
        (NETWORK, "lo/192.0.2.53/24"),
        (NETWORK, "eth0/default via 192.0.2.1"),
    ]
    assert {loss.lack for loss in found} == {None}


@pytest.mark.parametrize(
    "before",
    [
        snapshot(mounts=NFS),
        snapshot(addresses={"100.64.0.7/32": AddressInterfaceInfo(name="tailscale0", kind="tun")}),
        snapshot(addresses={"192.0.2.11/24": AddressInterfaceInfo(name="wlan0")}),
        snapshot(mounts=None),
        snapshot(state="starting"),
    ],
)
def test_twin_comparison_is_unproven_for_missing_nfs_vpn_or_wifi_or_an_incomplete_baseline(before):
    (loss,) = losses(before)
    assert loss.lack is not None


def test_comparison_reports_a_kernel_module_only_when_it_is_unavailable_in_the_twin():
    loaded = {"zfs": KernelModule(foreign=True), "coretemp": KernelModule()}
    before = snapshot(modules=KernelModules(loaded=loaded, available=("zfs", "coretemp")))
    twin = KernelModules(available=("coretemp",), wanted=("coretemp",))
    assert keys(losses(before, modules=twin)) == [(MODULES, "zfs")]


@pytest.mark.parametrize(
    ("path", "unit"), [("/", "-.mount"), ("/srv/my-data/ä", r"srv-my\x2ddata-\xc3\xa4.mount")]
)
def test_mount_unit_name_is_escaped_from_the_path_as_systemd_does(path, unit):
    assert mount_unit(path) == unit


def explain(tmp_path, journals, *, kvm=True, changed=(), kernel_image=None, **more):
    plan = SimpleNamespace(
        kernel=kernel_image, emulator=SimpleNamespace(kvm=kvm), memory_mib=32, host=twin_host.host()
    )
    cache = SimpleNamespace(changed=lambda: changed)
    machine = SimpleNamespace(plan=plan, cache=cache, network=twin_host.link())
    before = snapshot(units=dict.fromkeys(journals, RUNNING), listeners={}, mounts=NFS)
    found = losses(before, units=dict.fromkeys(journals, FAILED), mounts=NFS)
    return causes.TwinFailureDiagnoser(machine, before).explain(
        found, Twin(tmp_path, journals, **more), "nas"
    )


def test_cause_of_a_failed_unit_is_the_programs_error_line_rather_than_a_systemd_message(tmp_path):
    journal = [
        "systemd[1]: Starting app.service - App...",
        "python[7]: Traceback (most recent call last):",
        "python[7]:     raise JSONDecodeError(error)",
        "python[7]: json.decoder.JSONDecodeError: Expecting value\x1b[2J",
        "systemd[1]: app.service: Failed with result 'exit-code'.",
    ]
    (loss,) = explain(tmp_path, {"app.service": journal * 3})
    assert loss.cause == "“python: json.decoder.JSONDecodeError: Expecting value”"
    assert (len(loss.evidence), loss.lack) == (len(journal) + 1, None)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("line", "options", "reason"),
    [
        ("curl: Could not resolve host: example.org", {}, None),
        ("cannot open /mnt/media/db: No such file or directory", {}, None),
        ("Error: cannot open /dev/ttyUSB0", {}, None),
        ("AVX2 is enabled; Cannot allocate memory", {}, None),
        ("killed", {"shown": "Result=oom-kill\n"}, "memory"),
        ("start operation timed out. Terminating.", {"kvm": False}, "too slow"),
        ("start operation timed out. Terminating.", {}, None),
        ("Error: database disk image is malformed", {"changed": [1]}, "changed disk blocks"),
        ("Error: database disk image is malformed", {}, None),
        (
            "failed",
            {"changed": [1], "kernel": "EXT4-fs error (device vda1)"},
            "changed disk blocks",
        ),
        ("Failed to find module 'i2c-dev'", {"kernel_image": "generic"}, "generic kernel"),
        ("Failed to find module 'i2c-dev'", {}, None),
        ("cannot open /mnt/media2/db: No such file or directory", {}, None),
        ("bind() to 0.0.0.0:80 failed (98: Address already in use)", {"changed": [1]}, None),
    ],
)
def test_failed_unit_is_unproven_only_when_a_twin_limitation_explains_the_failure(
    tmp_path, line, options, reason
):
    (loss,) = explain(tmp_path, {"app.service": [f"app[7]: {line}"]}, **options)
    assert reason in loss.lack.reason if reason else loss.lack is None


@pytest.mark.parametrize(
    ("device", "kvm", "lack"),
    [("vdb1", False, causes.SLOW), ("vdb1", True, None), ("vdc1", False, None)],
)
def test_device_timeout_is_blamed_on_emulation_only_without_kvm_and_if_the_real_device_exists(
    device, kvm, lack
):
    described = twin_host.host(block_devices=frozenset({"/dev/vdb1"}))
    plan = SimpleNamespace(
        kernel=None, emulator=SimpleNamespace(kvm=kvm), memory_mib=64, host=described
    )
    console = f"[ TIME ] Timed out waiting for device dev-{device}.device - /dev/{device}.\n"
    examiner = causes.TwinFailureDiagnoser(SimpleNamespace(plan=plan), snapshot())
    assert examiner.lack_of_machine(console) == lack


@pytest.mark.parametrize(
    ("console", "reason"),
    [
        ("Timed out waiting for device dev-x.device - /dev/disk/by-id/ata-1.", "another name"),
        ("ALERT!  /dev/disk/by-id/ata-1 does not exist.  Dropping to a shell!", "another name"),
        ("Timed out waiting for device dev-x.device - /dev/disk/by-id/ata-gone.", None),
        ("AVX2 version of gcm_enc/dec engaged.\nKernel panic - not syncing: VFS", None),
        ("Kernel panic - not syncing: Attempted to kill init! exitcode=0x00000004", "processor"),
    ],
)
def test_console_error_is_a_twin_limitation_only_for_a_renamed_disk_or_an_unsupported_cpu(
    console, reason
):
    described = twin_host.host(block_devices=frozenset({"/dev/disk/by-id/ata-1"}))
    plan = SimpleNamespace(emulator=SimpleNamespace(kvm=True), memory_mib=64, host=described)
    lack = causes.TwinFailureDiagnoser(SimpleNamespace(plan=plan), snapshot()).lack_of_machine(
        console
    )
    assert reason in lack.reason if reason else lack is None


def test_unit_is_unproven_when_it_requires_a_unit_that_lacks_hardware_in_the_twin(tmp_path):
    journals = {"app.service": ["systemd[1]: Dependency failed."], "bluetooth.service": []}
    found = explain(tmp_path, journals, shown="Requires=bluetooth.service sysinit.target\n")
    assert found[0].lack == causes.NO_HARDWARE


def test_failed_smartd_unit_is_classified_as_a_minor_twin_limitation(tmp_path):
    (loss,) = explain(tmp_path, {"smartmontools.service": ["smartd[3]: Unable to monitor"]})
    assert loss.lack.minor


def test_log_line_with_a_system_error_is_chosen_as_the_cause_over_an_earlier_warning():
    log = [
        "apachectl: AH00558: Could not reliably determine the server's name",
        "apachectl: (98)Address already in use: AH00072: could not bind to address",
    ]
    assert best_line(log) == log[1]


def test_boot_failure_cause_is_the_mount_error_on_the_console_or_else_the_last_console_line():
    errors = [
        "[FAILED] Failed to mount srv-cache.mount - /srv/cache.",
        "[DEPEND] Dependency failed for local-fs.target - Local File Systems.",
        "Cannot open access to console, the root account is locked.",
    ]
    assert causes.console_cause(errors, ["Press Enter to continue."]) == errors[0]
    assert causes.console_cause([], ["Loading", "GRUB"]) == "GRUB"
