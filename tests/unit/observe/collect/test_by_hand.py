"""What somebody did by hand, as the real script reads it: Podman, iSCSI, logins, routing."""

import socket
from pathlib import Path

import pytest

from blackstart.model.hosts.manual_changes import IscsiSession, ManuallyStartedProcess
from blackstart.model.hosts.podman import PodmanContainer
from blackstart.observe.collect.host.manual_changes import parse_leftover_programs
from blackstart.observe.collect.host.network import read_ssh_addresses
from tests.support.common.files import write
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool

TARGET = "iqn.2005-10.test.lab:data"
RESTART = "podman-restart.service"


def podman(top: Path, *, root_has_run_it: bool = True) -> tuple[PodmanContainer, ...]:
    """Root has a container, and so has the user with the number 1000."""
    for name in ("bin/podman", "lib/systemd/system/x", "lib/systemd/user/x"):
        write(top, f"usr/{name}")
    write(top, "run/user/1000/libpod/alive")
    if root_has_run_it:
        write(top, "run/libpod/alive")
    write(top, "etc/x")
    tools = top / "tools"
    tools.mkdir(exist_ok=True)
    tool(tools, "getent", f"echo 'ann:x:1000:1000:Ann:{top}/home:/bin/sh'")
    tool(tools, "id", "echo 0")
    tool(tools, "runuser", 'shift 3; exec "$@"')
    tool(
        tools,
        "podman",
        """who=${XDG_RUNTIME_DIR##*/}
case $1 in ps) echo 0a1b ;; inspect) echo "web${who:+-$who}|always|false|false|||" ;; esac""",
    )
    places = {name: top / name for name in ("usr", "run", "etc", "var")}
    return asked("podman", tools=tools, **places).podman.value or ()


def test_podman_that_has_not_run_since_the_boot_is_not_queried(tmp_path: Path) -> None:
    assert 0 not in [it.owner for it in podman(tmp_path, root_has_run_it=False)]


def test_containers_of_podman_with_what_starts_them(tmp_path: Path) -> None:
    root, user = podman(tmp_path)
    assert (root.name, root.owner, root.lingers, root.started_again) == ("web", 0, True, ())
    assert (user.name, user.owner, user.lingers, user.by) == ("web-1000", 1000, False, "")
    for place in ("etc/systemd/system", "home/.config/systemd/user"):
        wants = tmp_path / place / "default.target.wants"
        wants.mkdir(parents=True)
        (wants / RESTART).symlink_to("/usr/lib/systemd/x")
    write(tmp_path, "var/lib/systemd/linger/ann")
    write(tmp_path, f"usr/lib/systemd/user/{RESTART}", "start --filter should-start-on-boot=true")
    own = write(
        tmp_path, "etc/systemd/system/web.service", "[Service]\nExecStart=podman start web\n"
    )
    root, user = podman(tmp_path)
    assert (root.started_again, tmp_path / root.by.lstrip("/")) == (("always",), own)
    assert (user.lingers, user.started_again) == (True, ("always", "unless-stopped"))


def test_iscsi_sessions_with_all_that_is_on_their_disks(tmp_path: Path) -> None:
    session = tmp_path / "sys/class/iscsi_session/session1"
    write(session, "targetname", f"{TARGET}\n")
    (session / "device/target2:0:0/2:0:0:1/block/sdb").mkdir(parents=True)
    (tmp_path / "sys/block/sdb/sdb1/holders/dm-3").mkdir(parents=True)
    write(tmp_path, "sys/block/dm-3/dm/name", "san-data\n")
    record = f"etc/iscsi/nodes/{TARGET}/192.0.2.20,3260,1/default"
    write(tmp_path, record, "# BEGIN RECORD 2.1.8\nnode.name = x\nnode.startup = manual\n")
    found = asked("iscsi", sys=tmp_path / "sys", etc=tmp_path / "etc", var=tmp_path).iscsi.value
    disks = ("/dev/sdb", "/dev/mapper/san-data")
    assert found == (IscsiSession(target=TARGET, startup="manual", disks=disks),)


@pytest.mark.parametrize(
    ("state", "service", "left"),
    [("closing", "sshd", True), ("active", "sshd", False), ("closing", "crond", False)],
)
def test_programs_that_outlived_their_login(
    tmp_path: Path, state: str, service: str, left: bool
) -> None:
    scope = "sys/fs/cgroup/user.slice/user-1000.slice/session-7.scope/cgroup.procs"
    write(tmp_path, scope, "812\n813\n")
    write(tmp_path, "run/systemd/sessions/7", f"UID=1000\nSTATE={state}\nSERVICE={service}\n")
    write(tmp_path, "etc/cron.d/more", "@reboot root /opt/start\n")
    tools = tmp_path / "tools"
    tools.mkdir()
    tool(
        tools,
        "ss",
        """echo 'LISTEN 0 50 *:25565 *:* users:(("java",pid=813,fd=9))'
echo 'LISTEN 0 50 127.0.0.1:9 0.0.0.0:* users:(("java",pid=813,fd=8))'
echo 'LISTEN 0 64 [::]:2049 [::]:*'""",
    )
    places = {name: tmp_path / name for name in ("sys", "run", "etc", "var")}
    found = asked("by_hand", tools=tools, **places).manual_processes.value
    assert found is not None
    assert found.left == (
        (ManuallyStartedProcess(name="java", address="*:25565", pid=813),) if left else ()
    )
    assert found.restarters == (("/etc/cron.d/more",) if left else ())


def test_what_ss_says_otherwise_is_not_understood() -> None:
    with pytest.raises(ValueError, match="State"):
        parse_leftover_programs(("left 1", "State Recv-Q"))


@pytest.mark.parametrize(
    ("line", "name"), [("root=/dev/nfs systemd.hostname=a1 quiet", "a1"), ("quiet", "old")]
)
def test_a_name_on_the_kernels_command_line_comes_first(
    tmp_path: Path, line: str, name: str
) -> None:
    write(tmp_path, "proc/cmdline", f"{line}\n")
    write(tmp_path, "etc/hostname", "old\n")
    places = {name: tmp_path / name for name in ("proc", "etc")}
    assert asked("early", "files", **places).configured_hostname.value == name


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("on", "files", "routing"),
    [
        ("0", {}, "off"),
        ("1", {}, "by hand"),
        ("1", {"etc/sysctl.conf": "#net.ipv4.ip_forward=1\n"}, "by hand"),
        ("1", {"etc/sysctl.d/9.conf": "net.ipv4.ip_forward=1\n"}, "written"),
        ("1", {"etc/wireguard/wg0.conf": "PostUp = sysctl -w net.ipv4.ip_forward=1\n"}, "written"),
        ("1", {"etc/systemd/network/1.network": "[Network]\nIPForward=yes\n"}, "written"),
        ("1", {"etc/sysctl.d/9.conf": "net.ipv4.ip_forward = 0\n"}, "by hand"),
        ("1", {"etc/sysctl.d/9.conf": "net.ipv6.conf.all.forwarding=1\n"}, "by hand"),
        ("1", {"run/docker.pid": "1"}, "written"),
    ],
)
def test_whether_routing_is_written(
    tmp_path: Path, on: str, files: dict[str, str], routing: str
) -> None:
    written = {"proc/sys/net/ipv4/ip_forward": f"{on}\n", "etc/hosts": "", **files}
    for name, text in written.items():
        write(tmp_path, name, text)
    names = ("proc", "etc", "run", "var", "usr", "root")
    places = {name: tmp_path / name for name in names}
    assert asked("routing", "hooks", **places).ip_forwarding.value == routing


def test_addresses_of_sshd_without_their_ports() -> None:
    words = ("10.8.0.1", "192.0.2.11:2222", "[2001:db8::1]:22", "2001:db8::22", "::", "a1.lab.test")
    rows = tuple((number, f"ListenAddress {word}") for number, word in enumerate(words, 1))
    found = [line.text for line in read_ssh_addresses({"/etc/ssh/sshd_config": rows})]
    plain = ["10.8.0.1", "192.0.2.11", "2001:db8::1", "2001:db8::22", "::", "a1.lab.test"]
    assert found == plain


def test_a_docker_of_a_user(tmp_path: Path) -> None:
    write(tmp_path, "etc/passwd", "root:x:0:0::/root:/bin/sh\nann:x:1000:1000::/home/ann:/bin/sh\n")
    write(tmp_path, "run/user/1000/x")
    with socket.socket(socket.AF_UNIX) as served:
        served.bind(str(tmp_path / "run/user/1000/docker.sock"))
    places = {name: tmp_path / name for name in ("run", "etc", "var")}
    assert asked("rootless", **places).rootless_docker_lingers.value == {1000: False}
    write(tmp_path, "var/lib/systemd/linger/ann")
    assert asked("rootless", **places).rootless_docker_lingers.value == {1000: True}
