"""What a container sees at its volumes: in real mount namespaces, and on shares that fail."""

import json
import subprocess
import sys
from contextlib import ExitStack

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.agent.directories import volume_paths
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    HostState,
    MountedFilesystemState,
    ServiceDirectoryState,
)

RESTART = "docker restart player"
READ = """
import json, sys, types
from blackstart.observe.hoststate.agent import data, disks, processes
pid, volumes, earlier, timeout_s = json.load(sys.stdin)
data.read_kernel_exports = dict
print(json.dumps(data.read_directories(types.SimpleNamespace(
    owners={"container player": [processes.HostProcess(pid, 1, "cat", "", "id")]},
    container_of=lambda _: {"volumes": volumes, "disposable": []},
    configured={},
    disks=disks.FilesystemDeviceIndex({}, []),
    request={"paths": {"container player": earlier}, "exclude_paths": []},
    timeout_s=timeout_s,
))))
"""
MOUNT = "mount -t ramfs share /srv/host/films && echo film >/srv/host/films/1.mkv"
SOCKET = f"{sys.executable} -c \"import socket; socket.socket(1).bind('/srv/host/api.sock')\""


class Host:
    """A mount namespace with an empty /srv, in which each container is another one."""

    def __init__(self, stack):
        self._stack, self._earlier = stack, {}
        pid = self._spawn(["unshare", "-rm"], "mount -t tmpfs srv /srv; mkdir -p /srv/host/films")
        self._enter = ["nsenter", f"--target={pid}", "-U", "-m", "--preserve-credentials"]

    def _spawn(self, prefix, script):
        command = [*prefix, "sh", "-ec", f"{script}; echo; exec env -i cat"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        process = self._stack.enter_context(subprocess.Popen(command, cwd="/", **pipes))
        assert process.stdout.readline(), script
        return process.pid

    def run(self, script):
        subprocess.run([*self._enter, "sh", "-ec", script], check=True)

    def start(self, source, target="/srv/volume", then="true"):
        create = f"if [ -d {source} ]; then mkdir -p {target}; else touch {target}; fi"
        script = f"{create}; mount --rbind {source} {target}; {then}"
        self._container = self._spawn([*self._enter, "unshare", "-m"], script), {target: source}

    def read(self, timeout_s=30):
        request = json.dumps([*self._container, self._earlier, timeout_s])
        command = [*self._enter, sys.executable, "-c", READ]
        found = json.loads(subprocess.check_output(command, input=request, text=True, timeout=120))
        self._earlier = self._earlier or {it["role"]: it["path"] for it in found.values()}
        return state(directories={key: ServiceDirectoryState(**it) for key, it in found.items()})


def state(**parts):
    return HostState(**{key: Observed(source="test", value=it) for key, it in parts.items()})


def require_mount(script, what):
    command = ["sh", "-c", 'unshare -rm sh -ec "$0"', script]
    if subprocess.run(command, check=False, capture_output=True).returncode:
        pytest.skip(f"needs {what} in a user namespace")


@pytest.fixture
def host():
    require_mount(f"mount -t tmpfs srv /srv; test -e {__file__}", "a private /srv")
    with ExitStack() as stack:
        yield Host(stack)


@pytest.mark.extended
@pytest.mark.parametrize(
    "volume",
    [("/srv/host/films",), ("/srv/host",), ("/srv/host/films", "/srv/cache")],
    ids=["the share", "its parent", "named like a cache"],
)
def test_container_started_before_its_volume_was_mounted_is_reported_until_restarted(host, volume):
    host.run(MOUNT)
    host.start(*volume)
    before = host.read()
    host.run("umount /srv/host/films")
    host.start(*volume)
    host.run(MOUNT)
    (loss,) = compare(before, host.read()).lost
    assert loss.text.startswith("container player: ")
    assert "started before /srv/host/films was mounted" in loss.text
    assert loss.fix == RESTART
    host.start(*volume)
    assert compare(before, host.read()).lost == ()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("volume", "reason"),
    [
        (("/srv/host/api.sock",), "replaced the socket"),
        (("/srv/host/api.sock", "/srv/tmp.sock"), "replaced the socket"),
        (("/srv/host",), "replaced /srv/host"),
    ],
)
def test_container_with_a_stale_bind_mounted_socket_is_reported_until_restarted(
    host, volume, reason
):
    host.run(SOCKET)
    host.start(*volume)
    before = host.read()
    host.run(f"rm -r /srv/host; mkdir /srv/host; {SOCKET}")
    (loss,) = compare(before, host.read()).lost
    assert reason in loss.text
    assert loss.fix == RESTART
    host.start(*volume)
    assert compare(before, host.read()).lost == ()


@pytest.mark.extended
def test_emptied_cache_volume_of_a_container_is_not_a_regression(host):
    host.run(MOUNT)
    host.start("/srv/host/films", "/srv/cache")
    before = host.read()
    host.run("rm /srv/host/films/*")
    assert compare(before, host.read()).lost == ()


@pytest.mark.extended
def test_hung_container_mount_is_reported_as_a_regression_without_hanging_the_scan(host):
    hang = "exec 3<>/dev/fuse; mount -i -t fuse.sshfs -o fd=3,rootmode=40000,user_id=0,group_id=0 x"
    require_mount(f"{hang} /srv", "FUSE")
    host.run(MOUNT)
    host.start("/srv/host/films")
    before = host.read()
    host.start("/srv/host/films", then=f"{hang} /srv/volume")
    (loss,) = compare(before, host.read(timeout_s=1)).lost
    assert "a read hangs" in loss.text


def test_volume_scan_skips_mounts_nested_in_a_network_share_or_the_host_root_volume():
    mounts = parse_mountinfo(
        f"1 1 0:1 / {path} rw - nfs4 nas:/ rw"
        for path in ("/data/nas", "/data/nas/child", "/rootfs/mnt/nas")
    )
    found = volume_paths({"/data": "/mnt", "/rootfs": "/"}, mounts, {})
    assert [it["source"] for it in found] == ["/mnt", "/mnt/nas"]


def share(**fields):
    usual = {"kind": "directory", "file_system": "nfs nas:/media", "is_remote": True}
    place = {"role": "volume /films", "path": "/films", "source": "/mnt/nas/films"}
    return state(
        directories={
            "d": ServiceDirectoryState(owner="container player", **place | usual | fields)
        },
        mounts={"/mnt/nas": MountedFilesystemState(source="nas:/media", type="nfs4")},
    )


@pytest.mark.parametrize("before", [{"files": 9}, {"uncounted": "denied"}])
@pytest.mark.parametrize(
    ("after", "fix"),
    [
        (
            {"error": "stale file handle", "detached": True},
            f"{RESTART}  # to prevent this, bind the parent directory /mnt with rslave, "
            "or restart the container whenever /mnt/nas is mounted again",
        ),
        (
            {"error": "stale file handle"},
            "with container player stopped, unmount /mnt/nas (lazily, if it is busy) "
            "and mount it again",
        ),
        ({"file_system": "ext4", "is_remote": False}, RESTART),
    ],
    ids=["stale in the container", "stale on the host too", "the folder beneath"],
)
def test_stale_network_share_gets_a_suggested_fix_even_if_root_could_never_list_it(
    before, after, fix
):
    assert compare(share(**before), share(**before)).lost == ()
    assert [it.fix for it in compare(share(**before), share(**after)).lost] == [fix]


def test_network_share_that_now_gives_permission_denied_is_reported_as_a_regression():
    (loss,) = compare(share(files=9), share(uncounted="denied")).lost
    assert "permission denied" in loss.text
