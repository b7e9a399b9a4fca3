"""The owner of a cgroup, in Python and in the script that chooses the victim of an OOM kill."""

import pytest

from blackstart import ServiceTarget, oom_kill
from blackstart.drills.faults.service_processes import read_processes
from blackstart.linux.cgroups import locate
from tests.support.hosts.fake_proc import FakeHost

ID, WEB = "ab" * 32, "system.slice/web.service"
GUESTS = [
    "/lxc/101/ns",
    "/lxc.payload.shop",
    r"/machine.slice/machine-lxc\x2d7\x2dshop.scope/libvirt",
    "/machine.slice/systemd-nspawn@shop.service/payload",
    f"/{WEB}/payload",
]
OWNERS = {
    f"/{WEB}": ("systemd", "web.service"),
    f"/{WEB}/workers": ("systemd", "web.service"),
    "/system.slice/system-db.slice/db@1.service": ("systemd", "db@1.service"),
    "/system.slice/incus.service": ("systemd", "incus.service"),
    f"/system.slice/docker-{ID}.scope/{WEB}": ("docker", ID[:12]),
    f"/docker/{ID}": ("docker", ID[:12]),
    f"/machine.slice/libpod-{ID}.scope/container/{WEB}": ("podman", "-"),
    f"/{WEB}/libpod-payload-{ID}": ("podman", "web.service"),
    f"/user.slice/user-1.slice/user@1.service/user.slice/docker-{ID}.scope": (
        "user",
        "user@1.service",
    ),
    f"/kubepods.slice/docker-{ID}.scope": ("pod", "-"),
    f"/lxc/101/ns/system.slice/docker-{ID}.scope": ("guest", "-"),
    "/": ("", "-"),
    **{f"{guest}/{WEB}": ("guest", "-") for guest in GUESTS},
}


@pytest.mark.parametrize("root", ["", "/lxc/7"])
def test_outermost_owner_decides(tmp_path, root):
    host = FakeHost(tmp_path)
    host.write("proc/1/cgroup", f"0::{root}/init.scope\n")
    for pid, cgroup in enumerate(OWNERS, 10):
        host.start(pid, "web")
        host.write(f"proc/{pid}/cgroup", f"0::{root}{cgroup}\n")
    processes = zip(OWNERS, read_processes(host.site, "a1").processes, strict=True)
    owners = {path: (locate(root + path, root).manager, item.service) for path, item in processes}
    assert owners == OWNERS


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("guest", GUESTS)
def test_oom_victim_is_not_a_process_of_a_container_guest(tmp_path, guest):
    host = FakeHost(tmp_path)
    host.start(10, "web", mib=5)
    host.start(50, "shop", mib=300)
    host.write("proc/50/cgroup", f"0::{guest}/{WEB}\n")
    plan = oom_kill(ServiceTarget("a1", "web.service", "unit")).plan(host.site)
    assert "PID 10," in plan.state_before["victim"]


def test_oom_victim_of_a_podman_unit_is_in_its_container(tmp_path):
    host = FakeHost(tmp_path)
    host.start(10, "conmon", mib=9)
    host.start(11, "web", parent=10, mib=5)
    host.write("proc/11/cgroup", f"0::/machine.slice/libpod-{ID}.scope/container\n")
    plan = oom_kill(ServiceTarget("a1", "web.service", "unit")).plan(host.site)
    (change,) = plan.parameters["changes"]
    assert (change["pid"], change["cgroup"]) == (11, ID[:12])
