"""Verification changes nothing: every machine and guest is as it was, to the last file of /etc.

And what says so is not blind: it sees a change of each kind.
"""

import time
from pathlib import Path

import pytest

from blackstart.practice.rack.demo.drills import INVENTORY
from blackstart.practice.rack.topology import DEMO
from tests.rack.verify_commands import Decided, as_new, typed
from tests.support.rack.command import on, rack
from tests.support.rack.fingerprints import difference, fingerprint, fingerprints, kinds

__all__ = ["as_new"]
QUIET_S = 45.0
"""Before each look: what has just begun grows old enough to be counted, and systemd-timedated,
which D-Bus starts to answer timedatectl(1), ends after 30 s without a question."""

pytestmark = pytest.mark.topology("demo")


def test_verify_changes_nothing_on_any_host(tmp_path: Path) -> None:
    time.sleep(QUIET_S)
    before = fingerprints(DEMO)
    output = tmp_path / "decision.json"
    typed("verify", "--inventory", INVENTORY, "--before", "cold-start", "--json", str(output))
    time.sleep(QUIET_S)
    after = fingerprints(DEMO)

    inspected = {target for _, target in Decided.of(output).holding()}
    assert inspected >= before.keys()
    changed = {name: difference(before[name], after[name]) for name in before}
    assert {name: lines for name, lines in changed.items() if lines} == {}


LEASES = "/var/snap/maas/common/maas/dhcp/dhcpd.leases"
CHANGES = {
    "docker1": {
        ("etc", "drift"): ("touch /etc/drift", "rm /etc/drift"),
        ("temporary", "drift"): ("touch /tmp/drift", "rm /tmp/drift"),
        ("address", "192.0.2.9"): (
            "ip addr add 192.0.2.9/32 dev lo",
            "ip addr del 192.0.2.9/32 dev lo",
        ),
        ("etc", "/etc/hosts"): ("chmod 600 /etc/hosts", "chmod 644 /etc/hosts"),
        ("root", "drift"): ("touch /root/drift", "rm /root/drift"),
        ("volume", "drift"): ("docker volume create drift", "docker volume rm drift"),
        ("container", "web"): ("docker restart -t 2 $(docker ps -q)", "true"),
        ("kept", "drift"): ("touch /opt/drift", "rm /opt/drift"),
    },
    "maas": {
        ("maas", "dhcpd.conf"): (
            "echo '# drift' >>/var/snap/maas/common/maas/dhcpd.conf",
            "sed -i '$d' /var/snap/maas/common/maas/dhcpd.conf",
        ),
        ("host", "drift"): (f"printf 'host drift {{\\n  dynamic;\\n}}\\n' >>{LEASES}", "true"),
    },
    "pve1": {
        ("pve", "drift.cfg"): ("touch /etc/pve/drift.cfg", "rm /etc/pve/drift.cfg"),
        ("mount", " /mnt "): ("mount --bind /srv /mnt", "umount /mnt"),
        ("route", "192.0.2.9"): (
            "ip route add blackhole 192.0.2.9",
            "ip route del blackhole 192.0.2.9",
        ),
        ("start", "prometheus-node-exporter"): ("systemctl restart prometheus-node-exporter", ":"),
        ("unit", "drift.service"): (
            "systemd-run --quiet --unit=drift sleep 900",
            "systemctl stop drift",
        ),
        ("enabled", "prometheus-node-exporter"): (
            "systemctl mask --runtime --quiet prometheus-node-exporter",
            "systemctl unmask --runtime --quiet prometheus-node-exporter",
        ),
        ("guest", "stopped"): ("qm stop 110", "qm start 110"),
        ("task", "qmstop:110"): (":", ":"),  # of the stop before
    },
    "nas1": {
        ("packets", "drift"): ("nft add table inet drift", "nft delete table inet drift"),
        ("export", "192.0.2.1"): (
            "exportfs -o ro 192.0.2.1:/export/vms",
            "exportfs -u 192.0.2.1:/export/vms",
        ),
        ("ours", "drift"): (
            "mkdir -p /var/lib/blackstart; touch /var/lib/blackstart/drift",
            "rm /var/lib/blackstart/drift",
        ),
        ("kept", "drift"): ("touch /export/drift", "rm /export/drift"),
        ("process", "sleep"): (
            "setsid sleep 900 </dev/null >/dev/null 2>&1 &",
            "pkill -f '^sleep 900$'",
        ),
    },
}
"""Kind of line and what stands in it: what makes it, what takes it back."""


@pytest.mark.parametrize("host", CHANGES)
def test_host_fingerprint_detects_each_kind_of_change(host: str) -> None:
    before = fingerprint(host, aged_s=0)
    changes = CHANGES[host]
    try:
        for make, _ in changes.values():
            on(host, make)
        seen = difference(before, fingerprint(host, aged_s=0))
    finally:
        for _, undo in reversed(changes.values()):
            rack("ssh", host, "--", undo, check=False)
    for kind, text in changes:
        found = [line for line in seen if line.split(" ", 2)[1] == kind and text in line]
        assert found, f"{kind}: {text} is not among {sorted(kinds(seen))}"
