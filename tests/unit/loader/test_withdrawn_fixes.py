"""Files of earlier versions do not offer the commands that were withdrawn."""

import json
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.model.repairs.proxmox import replace_missing_vm_drive
from blackstart.model.repairs.stored import RETIRED, WITHDRAWN, is_withdrawn, migrate_fixes
from blackstart.model.repairs.sysctl import allow_nonlocal_bind
from blackstart.model.results.fixes import Fix, FixCommand, FixData, FixEffect
from blackstart.reports.findings import store
from blackstart.verify.automation.watch.state import read_state
from tests.support.paths import ROOT
from tests.support.verify.stored_findings import failure, recorded, run

REJECT = "iptables -A OUTPUT -j REJECT && netfilter-persistent save"
GUESSES = [
    "systemctl add-wants multi-user.target restore.service",
    "systemctl disable --now nginx.service",
    "docker update --restart no prod",
    "firewall-cmd --permanent --add-port=8160/tcp --zone=public",
    "qm set 100 --delete efidisk0 && qm set 100 --efidisk0 local:1",
]
GUARDED = replace_missing_vm_drive(100, "efidisk0", "local:1", missing="local:100/a.raw")
HARMFUL = [
    *GUESSES,
    REJECT,
    f"on home: sudo {REJECT}",
    "printf '\\n%s\\n' 'add rule inet filter input iif wg0 accept' >>/etc/nftables.conf",
    "printf '%s' 'a' | sudo tee -a /etc/nftables.conf",
    "nft 'insert rule inet filter input tcp dport 80 accept'",
    "ip route replace default via 10.9.0.1 dev eth1",
    "echo 'net/ipv6/conf/all/forwarding = 1' >>/etc/sysctl.d/zz-local.conf",
    "sed -i '3a\\    restart: always' /opt/compose.yaml && docker start web",
    "sudo sh -c 'iptables-save >/etc/iptables/rules.v4'",
    "wg showconf wg0 | awk -v RS= 'index($0, \"a\")' >>/etc/wireguard/wg0.conf",
    "this helps only until the next boot: sed -i s/a/b/ /etc/nsswitch.conf",
    "${EDITOR:-vi} /etc/network/interfaces  # correct the NIC's name, then: ifreload -a",
    "${EDITOR:-vi} /etc/default/grub && update-grub",
    "pct exec 101 -- sh -c 'chown app /var/log/redis'",
    "systemctl enable --now -- nftables.service",
    "systemctl enable iptables",
    "systemctl disable --now ssh.socket",
    "ufw allow from 0.0.0.0/0 to any port 80 proto tcp",
    "mount -a",
    "chcon -t bin_t /home/anna/app",
    "run grub2-install DISK for each disk that boots this host",
    "rebuild the initrd: mkinitcpio -P (Alpine Linux: mkinitfs)",
]
HARMLESS = [
    "on home: systemctl enable --now -- photos.service",
    "sudo docker update --restart unless-stopped web && sudo docker start web",
    "qm set 101 --onboot 1 && qm start 101",
    "pct exec 101 -- systemctl enable --now wiki",
    "journalctl -b -n 50 -u etcd.service",
    "nft list ruleset; iptables-save",
    "docker container inspect web  # put these options in a Compose file",
    "mount a volume at /data, and restore the files",
    "add a second nameserver where this file is made (interfaces, netplan, DHCP)",
    "blackstart recover --inventory home.yaml",
]


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize("fix", HARMFUL + HARMLESS)
def test_only_commands_that_need_proof_are_withdrawn(fix):
    assert is_withdrawn(fix) == (fix in HARMFUL)


@pytest.mark.parametrize(
    "text", ["a; fix: {}", "a; on home: {}; b; on home: ss -l", "New: a\n  fix: {}\nDetails"]
)
def test_command_within_a_text_is_withdrawn(text):
    migrated = migrate_fixes(text.format(REJECT))
    assert WITHDRAWN in migrated
    assert "REJECT" not in migrated


def with_kind(command):
    return Fix(FixData(FixEffect.PERSISTENT, (FixCommand(command),), kinds=("some-kind",)))


@pytest.mark.parametrize(
    ("number", "fields", "expected"),
    [
        *((7, {"fix": with_kind(command)}, RETIRED) for command in GUESSES),
        (7, {"fix": with_kind(GUESSES[0]), "own": "checks/test_mine.py"}, GUESSES[0]),
        (6, {"fix": REJECT}, WITHDRAWN),
        (6, {"fix": REJECT, "own": "checks/test_mine.py"}, REJECT),
        (7, {"fix": GUARDED}, GUARDED),
        (7, {"fix": allow_nonlocal_bind()}, allow_nonlocal_bind()),
    ],
)
def test_only_custom_and_current_fixes_are_kept(number, fields, expected, tmp_path):
    book = recorded(run(failure(**fields))).model_copy(update={"format": number})
    (tmp_path / "home.json").write_text(book.model_dump_json())
    (finding,) = store.read(tmp_path / "home.json").findings
    assert (finding.id, finding.fix) == (book.findings[0].id, expected)
    assert finding.results[0].fix == expected


def test_no_view_of_a_released_site_offers_a_withdrawn_command(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(ROOT / "tests/released/278e0559", tmp_path / "site"))
    for file in Path("reports").rglob("home.json"):
        file.write_text(file.read_text().replace("systemctl enable nginx.service", REJECT))

    def output(*arguments):
        return CliRunner().invoke(blackstart, [*arguments, "--inventory", "site.yaml"]).output

    output("history", "--page", "page.html")
    watch = json.dumps(read_state("home").model_dump(mode="json"))
    for view in (output("explain", "1"), Path("page.html").read_text(), watch):
        assert "withdrawn" in view
        assert "REJECT" not in view
