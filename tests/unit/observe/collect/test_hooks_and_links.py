"""Daemons' files, links in mount points and mounts that give no answer, by the real script."""

from pathlib import Path

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.collect.host.boot import parse_boot_facts
from tests.support.checks.host_boots import answers, ask
from tests.support.checks.look_files import shown
from tests.support.common.files import write
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool


def test_keys_of_daemons_and_of_netplan_stay_on_the_host() -> None:
    said = shown(
        {
            "/etc/frr/frr.conf": "neighbor 10.0.0.2 password geheim\n ip address 10.0.0.1/30\n",
            "/etc/wireguard/a.conf": "PrivateKey = /geheim/x=\nPostUp = tell a:geheim 10.0.0.3\n",
            "/etc/rc.local": "#!/bin/sh\nip link add gre1 type gre key geheim\n",
            "/run/systemd/network/10-netplan-wlan0.network": "[Match]\nName=wlan0\n",
            "/etc/netplan/a.yaml": "wlan0: {access-points: {geheim: {password: geheim}}}\n",
        }
    )
    sent = "\n".join((*said["hooks"].lines, *said["files"].lines))
    assert "geheim" not in sent
    assert all(word in sent for word in ("10.0.0.1", "gre1", "1: wlan0|"))


def test_scripts_that_name_each_other_are_read_once() -> None:
    said = shown(
        {
            "/etc/rc.local": "#!/bin/sh\n/home/a/net\n",
            "/home/a/net": "#!/bin/sh\n/etc/rc.local\nsysctl net.ipv4.ip_forward=1\n",
        }
    )["hooks"]
    assert said.lines.count("sysctl /home/a/net ip_forward") == 1
    facts = parse_boot_facts(
        "a1", answers() | {"hooks": said, "routing": ScriptSectionOutput(("by hand",))}
    )
    assert facts.ip_forwarding.value == "written"


@pytest.mark.parametrize(
    "hooks",
    [ScriptSectionOutput(error="no answer within 8 s"), ScriptSectionOutput(("a surprise",))],
)
def test_nothing_is_called_unwritten_while_hooks_are_unread(hooks: ScriptSectionOutput) -> None:
    facts = parse_boot_facts(
        "a1", answers() | {"hooks": hooks, "routing": ScriptSectionOutput(("by hand",))}
    )
    assert ask("routing_is_written", facts).verdict == "unproven"
    assert ask("settings_are_written", facts).verdict == "pass"


def test_an_entry_has_the_path_to_which_its_link_leads(tmp_path: Path) -> None:
    (tmp_path / "my link").symlink_to("real place")
    link = f"{tmp_path}/my\\040link"
    write(tmp_path, "etc/fstab", f"nas:/a {link}/a/ nfs nofail\n{link}/a/b {tmp_path}/b none bind")
    share, bound = asked("files", "mount_files", etc=tmp_path / "etc").fstab.value or ()
    assert share.path == f"{tmp_path}/real place/a"
    assert (bound.spec, bound.path) == (f"{share.path}/b", f"{tmp_path}/b")


@pytest.mark.extended
@pytest.mark.parametrize(
    ("stat", "verdict"),
    [("exec sleep 60", "fail"), ("echo 'stat: Permission denied' >&2; exit 1", "pass")],
)
def test_a_share_that_refuses_does_not_hang(stat: str, verdict: str, tmp_path: Path) -> None:
    write(tmp_path, "proc/self/mounts", f"nas:/a {tmp_path} nfs4 rw 0 0\n")
    tool(tmp_path, "stat", stat)
    facts = asked("mounted", "content", tools=tmp_path, proc=tmp_path / "proc")
    assert ask("no_mount_hangs", facts).verdict == verdict
