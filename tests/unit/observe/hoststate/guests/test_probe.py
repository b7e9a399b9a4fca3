"""The probe reads a directory that has the files of a hypervisor, in the vendors' formats."""

import ast
import os
import shutil
import subprocess
import time

import pytest

from blackstart.observe.hoststate.guests.model import HypervisorState
from blackstart.observe.hoststate.guests.probe import incus
from blackstart.observe.hoststate.guests.probe.host import HypervisorProbeContext
from blackstart.observe.hoststate.guests.probe.main import read
from blackstart.observe.hoststate.guests.screenshots import read_screen
from blackstart.observe.hoststate.reading.agent_runner import agent_modules
from blackstart.observe.hoststate.reading.guest_reader import PROBE

VM, BOOT_S = "virtual machine 101", 1000


class Root:
    """A host that booted ``BOOT_S`` ago. Times are in seconds from that boot."""

    def __init__(self, path):
        self.path, self.outputs, self.boot = path, {}, int(time.time()) - BOOT_S
        self.write("proc/uptime", f"{BOOT_S}.0 0")
        self.process(1, "systemd", at=0)

    def write(self, name, text=""):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)

    def process(self, pid, *words, parent=1, at=400):
        ticks = at * os.sysconf("SC_CLK_TCK")
        self.write(f"proc/{pid}/stat", f"{pid} ({words[0]}) S {parent} {'0 ' * 17}{ticks} 0")
        self.write(f"proc/{pid}/cmdline", "\0".join(words) + "\0")

    def output(self, *command):
        return "".join(text for word, text in self.outputs.items() if word in command)

    def stamp(self, at, pattern):
        return time.strftime(pattern, time.gmtime(self.boot + at))

    def read(self, key=VM, manager=""):
        request = {
            "timeout_s": 60,
            "since": self.boot - 500,
            "expected": {key: {"manager": manager}},
        }
        return HypervisorState.model_validate(read(request, self.path))


@pytest.fixture
def root(tmp_path_factory, monkeypatch):
    root = Root(tmp_path_factory.mktemp("h"))
    monkeypatch.setattr(HypervisorProbeContext, "output", root.output)
    return root


@pytest.fixture
def pve(root):
    root.write("etc/pve/nodes/a/config")
    config = "name: nas\nnet0: virtio=BC:24:11:00:00:01\nonboot: 1\n\n[old]\nonboot: 0\n"
    root.write("etc/pve/qemu-server/101.conf", config)
    return root


def kind_of(guest):
    return guest.event and guest.event.kind


def test_hypervisor_probe_has_valid_python_3_9_syntax():
    for source in agent_modules(PROBE).values():
        ast.parse(source, feature_version=(3, 9))


@pytest.mark.parametrize(
    ("tasks", "kind"),
    [
        ([(20, "qmstart:101", "storage 'srv' is disabled")], "failed"),
        ([(20, "qmstart:101", "WARNINGS: 1")], "started"),
        ([(-99, "qmshutdown:101", "OK"), (-50, "stopall:", "OK")], "stopped"),
        ([(-49, "qmshutdown:101", "OK"), (-50, "stopall:", "OK")], None),
        ([(-99, "qmstop:101", "OK"), (20, "qmstart:101", "no quorum")], "failed"),
        ([(-900, "qmstop:101", "OK"), (20, "qmstop:1010", "OK")], None),
        ([(20, "qmshutdown:101", "VM quit/powerdown failed - got timeout")], None),
    ],
)
def test_proxmox_task_log_explains_a_stopped_guest(pve, tasks, kind):
    lines = (
        f"UPID:a:000000FB:0007B91C:{pve.boot + at:08X}:{task}:root@pam: "
        f"{pve.boot + at + 9:08X} {status}\n"
        for at, task, status in tasks
    )
    pve.write("var/log/pve/tasks/index", "".join(lines))
    guest = pve.read().guests[VM]
    assert (guest.status, guest.autostart, kind_of(guest)) == ("stopped", True, kind)


def test_status_of_an_active_proxmox_task_is_read_from_its_own_log(pve):
    began = f"{pve.boot + 20:08X}"
    upid = f"UPID:a:000000FB:0007B91C:{began}:qmstart:101:root@pam:"
    pve.write("var/log/pve/tasks/active", f"{upid} 0\n")
    assert kind_of(pve.read().guests[VM]) == "starting"
    pve.write(f"var/log/pve/tasks/{began[-1]}/{upid}", "kvm: no disk\nTASK ERROR: exit 1\n")
    assert pve.read().guests[VM].event.text == "task qmstart: exit 1 (kvm: no disk)"


def test_probe_reports_the_node_and_status_of_a_proxmox_guest_on_another_node(root):
    root.write("etc/pve/nodes/b/qemu-server/101.conf", "name: nas\n")
    root.write("etc/pve/.rrd", "pve-vm-9.0/101:201:nas:running:0:1798574111:1\n")
    guest = root.read().guests[VM]
    assert (guest.node, guest.status) == ("b", "running")


@pytest.mark.parametrize(("setting", "expected"), [("group a", True), ("state stopped", False)])
def test_proxmox_ha_resource_without_an_explicit_state_counts_as_ha_managed(pve, setting, expected):
    pve.write("etc/pve/ha/resources.cfg", f"vm: 101\n\t{setting}\n\nvm: 102\n\tstate ignored\n")
    assert pve.read().guests[VM].is_highly_available is expected


def test_hypervisor_probe_reports_an_error_when_etc_pve_is_not_mounted(root):
    (root.path / "etc/pve").mkdir(parents=True)
    assert root.read().errors == {"proxmox": "/etc/pve is not mounted"}


def test_proxmox_container_state_is_read_from_the_process_table(pve):
    pve.write("etc/pve/lxc/200.conf", "#blackstart-copy-web\nhostname: web\n")
    pve.process(7, "lxc-start", "-F", "-n", "200")
    pve.process(8, "init", parent=7, at=900)
    pve.write("proc/8/status", "NSpid:\t8\t1\n")
    listeners = ("00000000:0050", "0100007F:18EB", "00000000:9C40")
    pve.write("proc/8/net/tcp", "".join(f" 0: {own} 00000000:0000 0A 0\n" for own in listeners))
    pve.write("proc/8/net/route", "Iface\neth0 000200C0 00000000 0001 0 0 0 00FFFFFF\n")
    pve.write(
        "proc/8/net/fib_trie", "|-- 192.0.2.23\n /32 host LOCAL\n|-- 127.0.0.1\n /32 host LOCAL"
    )
    guest = pve.read().guests["container 200"]
    assert (guest.name, guest.age_s, guest.is_temporary) == ("web", 100, True)
    assert (guest.activity.ports, guest.activity.addresses) == ((80,), ("192.0.2.23",))


@pytest.mark.integration
@pytest.mark.skipif(not shutil.which("qemu-system-x86_64"), reason="needs QEMU")
def test_screen_of_a_proxmox_vm_with_an_empty_disk_reads_no_bootable_device(pve):
    pve.write("disk", "\0" * 2**20)
    pve.write("run/qemu-server/101.pid", "7\n")
    pve.process(7, "kvm", "-pidfile", "/var/run/qemu-server/101.pid")
    options = "-nodefaults -vga std -display none -m 32 -drive file=disk,format=raw,if=virtio"
    monitor = ("-qmp", "unix:run/qemu-server/101.qmp,server=on,wait=off")
    with subprocess.Popen(["qemu-system-x86_64", *options.split(), *monitor], cwd=pve.path) as qemu:
        try:
            line, deadline = "", time.monotonic() + 120
            while line != "No bootable device" and time.monotonic() < deadline:
                images = read({"timeout_s": 60, "screens": {"101": "proxmox"}}, pve.path)
                guest = pve.read().guests[VM]
                line = read_screen("a", guest, images.get(VM, "")).line
        finally:
            qemu.kill()
    assert line == "No bootable device"
    assert (guest.activity.read_bytes, guest.activity.agent) == (512, False)


def test_libvirt_vm_state_is_read_from_the_domain_status_file(root):
    root.write("etc/libvirt/qemu/101.xml")
    root.write(
        "run/libvirt/qemu/101.xml",
        "<domstatus state='running' pid='7'><domain><devices><interface><target dev='vnet0'/>"
        "<mac address='52:54:00:00:00:01'/></interface><channel><target state='connected' "
        "name='org.qemu.guest_agent.0'/></channel></devices></domain></domstatus>",
    )
    root.process(7, "qemu", "-machine", "pc,pflash0=libvirt-pflash0-format")
    root.write("sys/class/net/vnet0/statistics/rx_packets", "2\n")
    root.outputs["domstats"] = "Domain: '101'\n  block.0.rd.bytes=5\n  block.1.rd.bytes=6\n"
    activity = root.read().guests[VM].activity
    assert (activity.agent, activity.frames, activity.read_bytes) == (True, 0, 11)


@pytest.mark.parametrize(
    ("started", "ended", "reason", "kind"),
    [
        (-900, -200, "shutdown", "stopped"),
        (-900, -40, "shutdown", None),
        (-900, -200, "crashed", None),
        (-900, -200, "migrated", "moved"),
        (20, 40, "shutdown", "ended"),
        (20, 40, "destroyed", "stopped"),
        (20, 21, "failed", "failed"),
    ],
)
def test_libvirt_log_distinguishes_a_manual_guest_stop_from_a_host_shutdown(
    root, started, ended, reason, kind
):
    root.write("etc/libvirt/qemu/101.xml")
    log = root.stamp(started, "%F %T.100+0000: starting up libvirt version: 11.3.0\n")
    log += root.stamp(ended, f"%F %T.100+0000: shutting down, reason={reason}\n")
    root.write("var/log/libvirt/qemu/101.log", log)
    root.outputs["JOB_TYPE=stop"] = f"{root.boot - 50}.5 a systemd[1]: Stopped target\n"
    assert kind_of(root.read().guests[VM]) == kind


@pytest.mark.parametrize(
    ("power", "warned_at", "kind"),
    [("STOPPED", -900, "stopped"), ("RUNNING", -900, None), ("STOPPED", 20, "failed")],
)
def test_stopped_incus_instance_is_classified_by_last_power_state_and_autostart_warnings(
    root, monkeypatch, power, warned_at, kind
):
    root.write("var/lib/incus/unix.socket")
    instance = {"name": "tv", "project": "media", "type": "container", "status": "Stopped"}
    instance |= {"location": "none", "ephemeral": False}
    instance["last_used_at"] = root.stamp(-800, "%FT%T.123456789Z")
    instance["expanded_config"] = {"volatile.last_state.power": power}
    warning = {"type": "Failed to autostart instance", "last_message": "Missing source path"}
    warning["entity_url"] = "/1.0/instances/tv?project=media"
    warning["last_seen_at"] = root.stamp(warned_at, "%FT%TZ")
    answers = {"/1.0/instances": [instance], "/1.0/warnings": [warning]}
    monkeypatch.setattr(incus, "_query", lambda _, path: answers[path.partition("?")[0]])
    assert kind_of(root.read("container media_tv", "incus").guests["container media_tv"]) == kind


def test_libvirt_failed_autostart_is_quoted_from_the_journal(root):
    root.write("etc/libvirt/qemu/101.xml")
    root.outputs["--boot"] = "Failed to autostart VM '101': Child process (LC_ALL=C hook) failed\n"
    assert root.read().guests[VM].event.text == "libvirt: Child process (hook) failed"


def test_incus_gets_no_request_while_its_daemon_is_off(root):
    root.write("var/lib/incus/unix.socket")
    root.write("run/systemd/system/unit")
    root.outputs["is-active"] = "inactive\n"
    assert root.read().errors == {"incus": "incus.service is not active"}


def test_probe_reports_the_ha_error_and_missing_bridges_of_a_stopped_guest(pve):
    nics = "net0: name=eth0,bridge=vmbr0,type=veth\nnet1: name=eth1,bridge=vmbr1,type=veth\n"
    pve.write("etc/pve/lxc/200.conf", nics)
    pve.write("sys/class/net/vmbr0/ifindex", "3")
    assert not pve.read("container 200").guests["container 200"].has_ha_error
    pve.write("etc/pve/ha/manager_status", '{"service_status": {"ct:200": {"state": "error"}}}')
    guest = pve.read("container 200").guests["container 200"]
    assert (guest.has_ha_error, guest.missing_bridges) == (True, ("vmbr1",))


def test_probe_reports_the_paths_of_the_disks_of_a_stopped_guest(pve):
    storages = "lvmthin: thin\n\tvgname pve\n\ndir: data\n\tcontent rootdir\n\tpath /srv/data\n"
    volumes = "rootfs: data:200/a.raw,size=1G\nmp0: /mnt/media,mp=/m\nmp1: thin:vm-200-disk-1\n"
    pve.write("etc/pve/storage.cfg", storages)
    pve.write("etc/pve/lxc/200.conf", f"{volumes}unused0: data:200/b.raw\n")
    guest = pve.read("container 200").guests["container 200"]
    assert guest.disk_paths == ("/srv/data/images/200/a.raw", "/mnt/media")


def test_probe_that_follows_a_guest_leaves_the_other_guests_of_the_node_alone(pve):
    pve.process(7, "lxc-start", "-F", "-n", "200")
    request = {"timeout_s": 60, "expected": {VM: {"manager": "proxmox"}}, "only_expected": True}
    assert [*read(request, pve.path)["guests"]] == [VM]
