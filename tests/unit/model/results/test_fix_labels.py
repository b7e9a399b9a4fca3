"""Which suggestions are labelled ``fix``, and how they are printed."""

import subprocess

import pytest

from blackstart.model.repairs.display import append_fix, fix_lines
from blackstart.model.results.fixes import (
    label_of,
    split_fix,
    until_next_boot,
)
from blackstart.ui.terminal import wrap

REPAIRS = [
    "systemctl enable --now -- status",
    "on nas: sudo docker update --restart unless-stopped web && sudo docker start web",
    "echo 'a, or b' >>/etc/sysctl.d/x.conf  # or the other NAME",
    "sudo sh -c 'iptables-save >/etc/iptables/rules.v4'",
    "pct exec 101 -- systemctl enable --now wiki",
    "qm set 101 --delete efidisk0 && qm set 101 --efidisk0 local:0,efitype=4m",
    "iptables -I DOCKER-USER -j ACCEPT",
    "nft 'insert rule inet filter input tcp dport 80 accept'",
    "update-grub",
    "systemctl enable restic-prune.timer",
    "zypper install nginx",
]
OTHERS = [
    "",
    "systemctl status -- start",
    "nft list ruleset; iptables-save",
    "ip -br link",
    "pct exec 101 -- journalctl -b",
    "runuser -l -s /bin/sh bob -c 'podman logs --tail 50 web'",
    "sudo ${EDITOR:-vi} /etc/fstab && systemctl daemon-reload",
    "systemctl edit web",
    "mount a volume at /data, and restore the files",
    "correct the cause, then: qm start 100",
    "qm set 101 --efidisk0 STORE:0",
    "on pve1: pvecm expected 1",
    "docker exec db pg_ctl promote",
    "zfs destroy tank/data",
    "docker volume rm data",
    "docker system prune",
    "apt-get -s --fix-broken install",
    "chmod +x /opt/app  # if the file is missing, restore it first",
    until_next_boot("systemctl restart docker"),
]


def test_only_a_complete_command_that_changes_something_is_a_fix():
    assert [fix for fix in (*REPAIRS, *OTHERS) if label_of(fix) == "fix"] == REPAIRS


def test_wrapped_fix_with_a_host_can_be_pasted(tmp_path):
    fix = f"on nas: echo {'word ' * 30}'two  spaces' >{tmp_path}/out  # a note"
    printed = wrap(fix_lines(fix, "")[0], 60, 10)
    subprocess.run(["sh", "-ec", printed.removeprefix("fix:")], check=True)
    assert (tmp_path / "out").read_text() == "word " * 30 + "two  spaces\n"
    assert fix_lines(fix)[0].endswith("  # on nas; a note")


@pytest.mark.parametrize("text", ["a; b; on nas: ss -l", append_fix("a; b", "on nas: ss -l")])
def test_suggestion_is_found_in_old_and_new_journals(text):
    assert split_fix(text) == ("a; b", "on nas: ss -l")
