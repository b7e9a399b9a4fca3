"""Each kind of loss after an upgrade, beside the harmless difference that looks like it.

States are read from text as the script prints it; ``tests/machine`` runs the script itself.
"""

import subprocess
from pathlib import Path

import pytest

from blackstart.observe.hoststate.changes import HostStateChanges
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.subjects import SUBJECTS
from blackstart.predict.upgrades import read_rollback as way_back
from tests.support.hosts.read_only_commands import objections
from tests.support.states.upgrade_states import (
    FAILED,
    NOW,
    OLD,
    PARTS,
    STOPPED,
    WEB,
    YOUNG,
    container,
    loaded,
    modules,
    output,
    port,
    read_state,
    read_with,
    state,
    system,
    unit,
    units,
)

SECTIONS = [section for it in SUBJECTS if it.name in PARTS for section in it.sections]


def changes(before, after) -> HostStateChanges:
    return compare(state(**before), state(**{"system": system(boot="b"), **after}))


FIREWALL = unit("nftables.service", "active/exited")
MOUNT = unit("srv.mount", "active/mounted", "generated", RequiredBy="local-fs.target")
CARD = "device pci:v00008086d000015B8sv00001028sd000007A1bc02sc00i00"
NEXT_SERIES = "6.12.9-amd64"
LOSSES = {
    "web.service has failed": (units(WEB), units(FAILED)),
    "new.service has failed": ({}, units(unit("new.service", "failed"))),
    "postgresql@15-main.service has failed": (
        units(unit("postgresql@15-main.service")),
        units(unit("postgresql@15-main.service", "failed")),
    ),
    "web.service no longer runs": (units(WEB), {}),
    "wg-quick@wg0.service no longer": (units(unit("wg-quick@wg0.service", "active/exited")), {}),
    "its unit file is disabled": (units(unit("web.service", file="disabled")), {}),
    "its unit file is masked": (units(WEB), units(unit("web.service", "inactive", "masked"))),
    "nftables.service no longer runs": (
        units(FIREWALL),
        units(unit("nftables.service", "inactive")),
    ),
    "db@15.service no longer runs": (
        units(unit("db@15.service", file="enabled-runtime")),
        units(unit("db@17.service")),
    ),
    "srv.mount is no longer mounted": (units(MOUNT), {}),
    "in a loop (9 times)": (units(WEB), units(unit("web.service", since=YOUNG, NRestarts=9))),
    "in a loop (3 times)": (
        units(WEB),
        units(unit("web.service", "activating/auto-restart", NRestarts=3)),
    ),
    "not finished after 60 minutes": ({}, units(state="starting", since=OLD)),
    "emergency mode": ({}, units(state="maintenance")),
    "port 80/tcp no longer listens": (port("80/tcp", "::"), port("8080/tcp")),
    "port 80/tcp now listens on loopback only": (port("80/tcp"), port("80/tcp", "::1")),
    "5432/tcp (postgres)": (port("5432/tcp", "127.0.0.1", "postgres"), {}),
    "started by hand": (port("8000/tcp", program="python3", group="/u/session-4.scope"), {}),
    "port 53/udp": (port("53/udp"), port("53/tcp")),
    "port 51820/udp": (port("51820/udp"), {}),
    "module vxlan is missing": (loaded("vxlan"), modules()),
    "module zfs is missing": (loaded("zfs", "updates", taint="(POE)"), modules(kernel=NEXT_SERIES)),
    "no longer loaded at boot": (loaded("drbd"), modules("updates/drbd.ko", "wanted drbd")),
    "e1000e now has no driver": (modules(f"{CARD} e1000e"), modules(f"{CARD} ")),
    "container db is missing": (container(), {}),
    "container db no longer runs": (container(), container(status="exited")),
    "container db restarts in a loop": (container(), container(status="restarting", restarts=7)),
    "container db is unhealthy": (container(health="healthy"), container(health="unhealthy")),
    "installation of web is incomplete": ({}, {"packages": ["half-configured web 2"]}),
    "proxmox-ve has been removed": (
        {"packages": ["installed proxmox-ve 8"]},
        {"packages": ["config-files proxmox-ve 8", "installed web 1"]},
    ),
}
HARMLESS = {
    "failed before": (units(FAILED), units(FAILED)),
    "looped before": (units(unit("web.service", since=YOUNG, NRestarts=900)), units(FAILED)),
    "restarted long ago": (units(WEB), units(unit("web.service", NRestarts=9))),
    "waits behind its socket": (
        units(WEB),
        units(STOPPED, unit("web.socket", "active/listening", Triggers="web.service")),
    ),
    "started on demand": (units(unit("rpc-statd.service", file="static")), {}),
    "started by D-Bus": (units(unit("upower.service", file="disabled", Type="dbus")), {}),
    "a job that its package dropped": (units(unit("news.timer", "active/waiting")), {}),
    "an old snap": (units(unit("snap-lxd-7.mount", "active/mounted", WantedBy="a.target")), {}),
    "the port of an idle helper": (
        port("631/tcp", "::1", "cupsd", "/system.slice/cups.service")
        | units(unit("cups.service", file="static")),
        {},
    ),
    "a login": (units(unit("getty@tty1.service"), unit("user@0.service")), {}),
    "a failed connection": ({}, units(unit("sshd@3-192.0.2.1:22-192.0.2.2:5.service", "failed"))),
    "a transient unit": (units(unit("run-u7.service", file="transient")), {}),
    "a failed job": (
        {},
        units(unit("news.service", "failed"), unit("news.timer", Triggers="news.service")),
    ),
    "a oneshot with a condition": (
        units(FIREWALL),
        units(
            unit(
                "nftables.service", "inactive", ConditionResult="no", ConditionTimestampMonotonic=5
            )
        ),
    ),
    "a new name": (units(WEB), units(unit("httpd.service", Names="httpd.service web.service"))),
    "a new version": (units(unit("php8.2-fpm.service")), units(unit("php8.4-fpm.service"))),
    "a container's mount": (units(unit("var-lib-docker-x.mount", "active/mounted", "")), {}),
    "a random port": (port("40123/tcp", program="rpc.statd"), port("50321/tcp")),
    "a random port below 1024": (port("812/udp", program="rpcbind"), {}),
    "a resolver's query": (port("7311/udp", program="dnsmasq"), {}),
    "a DHCP client": (port("68/udp", program="systemd-network"), {}),
    "a session's local port": (port("8000/tcp", "::1", "python3", "/u/session-4.scope"), {}),
    "a console": (port("5901/tcp", "127.0.0.1", "qemu-system-x86"), {}),
    "an unknown loopback port": (port("9000/tcp", "::ffff:127.0.0.1"), {}),
    "another address": (port("80/tcp", "192.0.2.7"), port("80/tcp", "::")),
    "a module on demand": (loaded("tun"), modules("kernel/drivers/net/tun.ko")),
    "a module built in": (loaded("dm_mod"), modules("builtin kernel/drivers/md/dm-mod.ko")),
    "a helper": (loaded("crc32c_intel", "kernel/arch/x86/crypto"), modules()),
    "a library": (loaded("fscache", users="nfs,"), modules()),
    "merged in a new series": (loaded("nft_counter"), modules(kernel=NEXT_SERIES)),
    "a device of a guest": (modules(f"{CARD} vfio-pci"), modules(f"{CARD} ")),
    "another driver": (modules(f"{CARD} r8168"), modules(f"{CARD} r8169")),
    "a stopped container": (container(status="exited"), {}),
    "a command in a container": (container(rm=True), {}),
    "renamed by Compose": (
        container("a_db_1", compose=("a", "db", "1", "False")),
        container("a-db-1", compose=("a", "db", "1", "False")),
    ),
}
UNDECIDED = {
    "web.service no longer runs, but the system is still booting": (
        units(WEB),
        units(STOPPED, state="starting"),
    ),
    "earlier state was read while": (units(state="starting"), {}),
    "still activating": (units(WEB), units(unit("web.service", "activating/start"))),
    "has just been restarted": (units(WEB), units(unit("web.service", since=YOUNG, NRestarts=1))),
    "health check": (container(health="healthy"), container(health="starting")),
    "units could not be read now: it does not run": (
        units(WEB),
        {"units": ["unknown it does not run systemd"]},
    ),
    "containers could not be read before": ({"containers": [str(NOW), "{"]}, container()),
    "requires root": ({}, {"files": ["sha256sum: /etc/sudoers: Permission denied"]}),
    "lists no package": ({}, {"packages": []}),
}


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("text", LOSSES)
def test_regression_after_an_upgrade_is_reported_with_a_fix(text: str) -> None:
    result = changes(*LOSSES[text])
    (loss,) = result.lost
    assert text in loss.text
    assert loss.fix
    assert result.unread + result.pending == ()


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("case", HARMLESS)
def test_normal_reboot_differences_are_not_reported_as_upgrade_regressions(case: str) -> None:
    result = changes(*HARMLESS[case])
    assert (result.lost, result.unread + result.pending) == ((), ())


@pytest.mark.parametrize("text", UNDECIDED)
def test_unreadable_or_still_booting_host_after_an_upgrade_is_unknown_not_a_regression(
    text: str,
) -> None:
    result = changes(*UNDECIDED[text])
    assert result.lost == ()
    assert text in " ".join(problem.text for problem in result.unread + result.pending)


def test_truncated_host_state_output_is_marked_unreadable_rather_than_empty() -> None:
    text = output()
    assert read_state(text[: text.index("end files")]).unread.keys() == {"files"}
    assert read_state("sh: not found").unread.keys() == {*PARTS}
    assert read_state(text.replace("end ports 0", "end ports 124")).unread.keys() == {"ports"}


def test_upgrade_summary_lists_changed_packages_images_and_files() -> None:
    before = {"packages": ["installed web 1", "installed old 3"], **container()}
    after = {
        "system": system("6.1.0-27-amd64", "a", "6.1.0-28-amd64"),
        "packages": ["installed web 2", "installed kernel 1", "installed kernel 2"],
        "files": [f"{'b' * 64}  /etc/{it}" for it in ("web.conf", "web.conf.rpmsave", "\x1b[2J")],
        **container(image="b"),
    }
    assert changes(before, after).summary_lines() == (
        "kernel 6.1.0-28-amd64 is installed but not booted yet",
        "packages upgraded (1): web 1 → 2",
        "packages added (1): kernel 1, 2",
        "packages removed (1): old 3",
        "images (1): db aaaaaaaaaaaa → bbbbbbbbbbbb",
        "files changed (1): /etc/web.conf",
        "files new (1): /etc/?[2J",
        "/etc/web.conf was replaced or removed; your version is /etc/web.conf.rpmsave",
    )


def test_host_state_script_marks_packages_and_ports_unreadable_when_tools_are_missing(
    tmp_path: Path,
) -> None:
    """Without timeout(1) and everything else it still says what it could not read."""
    for tool in ("sh", "head"):
        found = subprocess.run(["sh", "-c", f"command -v {tool}"], capture_output=True, check=True)
        (tmp_path / tool).symlink_to(found.stdout.decode().strip())

    def shell(script: str) -> str:
        return subprocess.run(
            [tmp_path / "sh", "-c", script.replace(":/usr/local/sbin:/usr/sbin:/sbin", "")],
            env={"PATH": str(tmp_path)},
            capture_output=True,
            text=True,
            timeout=120,
            check=True,
        ).stdout

    unread = read_with(shell).unread
    assert "system" not in unread
    assert {"packages", "units", "ports", "files"} <= unread.keys()


def test_scripts_that_read_host_state_and_rollback_options_use_only_read_only_commands() -> None:
    """Beside what collection may do anyway."""
    more = ("rpm -qa ", "ss -H -l ", "find /etc ", "btrfs subvolume show ", "lvs --readonly ")
    for section in (*SECTIONS, *way_back.SECTIONS):
        assert [it for it in objections(section.line) if not it.startswith(more)] == []
