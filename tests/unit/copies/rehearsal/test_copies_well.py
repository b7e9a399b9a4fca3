"""Restored copies: what is known of them decides, and silence proves nothing."""

from dataclasses import replace

import pytest

from blackstart.copies.rehearsal.copy_facts import (
    BROKEN,
    NEVER_RAN,
    NO_AGENT,
    RestoredGuestFacts,
    RestoredGuestSocket,
    RestoredGuestState,
    declared_ports,
    find_copy_problems,
)
from blackstart.copies.rehearsal.copy_inspection import (
    parse_isolation,
    parse_sha256,
    parse_sockets_and_root,
)
from blackstart.copies.rehearsal.invariants import restored_guests_healthy, restored_guests_isolated
from blackstart.copies.rehearsal.model import RestoreBatch, RestoredGuestLease
from blackstart.errors import Rejected
from blackstart.model.site.inventory import DhcpServer, Dns, Service
from blackstart.model.snapshots.facts import ABSENT
from blackstart.model.values.observed import Observed
from tests.support.drills.fault_families import copies
from tests.support.invariants.drill_evidence import good, put, seen

TURN = RestoreBatch(host="a1", copies=copies("box"))


def lost(error: str) -> RestoredGuestFacts:
    nothing = Observed(source="qm guest cmd", error=error)
    return RestoredGuestFacts(
        interfaces=nothing, running=nothing, never_ran=error.startswith((BROKEN, NEVER_RAN))
    )


@pytest.mark.parametrize(
    ("facts", "verdict"),
    [
        ({}, "unproven"),
        ({"box": lost("no answer within 8 s")}, "unproven"),
        ({"box": lost(f"{BROKEN}: no space left on device")}, "unproven"),
        ({"box": lost(f"{BROKEN}: volume 'nas:backup/x.vma.zst' does not exist")}, "unproven"),
        ({"box": lost(f"{BROKEN}: volume 'ssd:102/base.raw' does not exist")}, "fail"),
        (
            {"box": lost(f"{BROKEN}: unable to activate storage 'nas' - directory '/mnt/nas' ...")},
            "unproven",
        ),
        ({"box": lost(f"{BROKEN}: could not activate storage 'tank', zfs error: ...")}, "unproven"),
        ({"box": lost(f"{BROKEN}: premature end")}, "fail"),
        ({"box": lost(f"{NEVER_RAN}: exec /sbin/init: no such file")}, "fail"),
        ({"box": lost(f"{NEVER_RAN}: can't lock file '/run/x' - got timeout")}, "unproven"),
        ({"box": lost("QEMU guest agent is not running")}, "fail"),
        ({"box": lost("container '9000' not running!")}, "fail"),
    ],
)
def test_restore_check_fails_on_a_bad_backup_or_boot_but_is_unproven_on_infrastructure_errors(
    facts, verdict
) -> None:
    (judgement,) = restored_guests_healthy(TURN, facts).judge(good())
    assert judgement.verdict == verdict, judgement.reason


@pytest.mark.parametrize(("stayed", "verdict"), [(True, "pass"), (False, "unproven")])
def test_restored_guest_with_listening_services_passes_only_if_seen_to_stay_up(
    stayed, verdict
) -> None:
    evidence = good()
    box = evidence.inventory.guests["box"]
    ports = declared_ports(evidence.inventory, "box").values()
    facts = RestoredGuestFacts(
        interfaces=Observed(source="qm", value={box.mac: (str(box.address),)}),
        running=Observed(
            source="qm",
            value=RestoredGuestState(sockets=[RestoredGuestSocket(port=it) for it in ports]),
        ),
        well_at=evidence.began_at + 5.0,
        stayed=stayed,
    )
    (judgement,) = restored_guests_healthy(TURN, {"box": facts}).judge(evidence)
    assert judgement.verdict == verdict, judgement.reason


@pytest.mark.parametrize(("ports", "verdict"), [((67,), "pass"), ((), "fail")])
def test_restored_dhcp_server_fails_unless_it_listens_on_port_67(ports, verdict) -> None:
    evidence = good()
    box = evidence.inventory.guests["box"]
    lan = DhcpServer(address=str(box.address), interface="br0", guest="box")
    alone = {"services": {}, "dns": None, "dhcp": {"lan": lan}}
    evidence = replace(evidence, inventory=evidence.inventory.model_copy(update=alone))
    sockets = [RestoredGuestSocket(port=port, tcp=False) for port in ports]
    facts = RestoredGuestFacts(
        interfaces=Observed(source="qm", value={box.mac: (str(box.address),)}),
        running=Observed(source="qm", value=RestoredGuestState(sockets=sockets)),
        well_at=evidence.began_at + 5.0,
        stayed=True,
    )
    (judgement,) = restored_guests_healthy(TURN, {"box": facts}).judge(evidence)
    assert (judgement.verdict, "dhcp/lan" in judgement.reason) == (verdict, True), judgement


@pytest.mark.parametrize(
    ("giving", "addresses", "verdict", "told"),
    [
        ("far", (), "unproven", "no address, not 192.0.2.61; if the guest uses DHCP, rehearse far"),
        ("far", ("169.254.7.7",), "unproven", "rehearse far together with it"),
        (None, (), "unproven", "the rehearsal has no DHCP lease for this address"),
        ("far", ("192.0.2.99",), "fail", "the copy has 192.0.2.99, not 192.0.2.61"),
        ("box", (), "fail", "the copy has no address, not 192.0.2.61"),
    ],
)
def test_restored_guest_without_an_ip_is_unproven_if_its_dhcp_server_was_not_restored(
    giving, addresses, verdict, told
) -> None:
    evidence = good()
    box = evidence.inventory.guests["box"]
    lan = DhcpServer(address="192.0.2.62", interface="br0", guest=giving)
    alone = {"services": {}, "dns": None, "dhcp": {"lan": lan}}
    evidence = replace(evidence, inventory=evidence.inventory.model_copy(update=alone))
    sockets = [RestoredGuestSocket(port=67, tcp=False)]
    facts = RestoredGuestFacts(
        interfaces=Observed(source="qm", value={box.mac: addresses}),
        running=Observed(source="qm", value=RestoredGuestState(sockets=sockets)),
    )
    (judgement,) = restored_guests_healthy(TURN, {"box": facts}).judge(evidence)
    assert (judgement.verdict, told in judgement.reason) == (verdict, True), judgement


def test_restore_check_is_unproven_when_no_guest_was_restored() -> None:
    (judgement,) = restored_guests_healthy(RestoreBatch(host="a1", copies=()), {}).judge(good())
    assert judgement.verdict == "unproven"


NETDEV = """\
table netdev blackstart_bsrx1 {
	counter left {
		packets 40 bytes 3224
	}

	counter kept {
		packets 0 bytes 0
	}

	set frames {
		type ifname . ether_addr . ether_addr . ether_type
		size 100
		flags dynamic
	}

	chain ingress {
		type filter hook ingress device "bsrx1" priority -300; policy drop;
		counter packets 7 bytes 588
	}

	chain egress {
		type filter hook egress device "bsrx1" priority -300; policy drop;
		counter packets 2 bytes 588
	}

	chain out {
		counter name "left"
		meta mark & 0x7fffffff == 0x62737274 counter name "kept" drop
	}

	chain way1 {
		type filter hook egress device "eno1" priority -300; policy accept;
		jump out
	}
}
"""
BRIDGE = """\
table bridge blackstart_bsrx1 {
	counter sent {
		packets 12 bytes 944
	}

	chain from {
		type filter hook prerouting priority dstnat; policy accept;
		iifname { "tap9000i*", "veth9000i*" } meta mark set 0x62737274 counter name "sent"
	}
}
"""
TABLE = NETDEV + BRIDGE
KEPT = TABLE.replace("packets 0 ", "packets 3 ")
CAUGHT = """dynamic
		elements = { "eno1" . bc:24:11:8b:6b:28 . ff:ff:ff:ff:ff:ff . arp,
			"vmbr0.9" . bc:24:11:8b:6b:28 . 01:80:c2:00:00:0e . 0x88cc }"""
"""As nftables 1.0.6 prints them."""


@pytest.mark.parametrize(
    ("said", "verdict", "reason"),
    [
        (f"tap9000i0\nveth9001i1\n{TABLE}", "pass", "only copies were on"),
        (f"tap9000i0\neno1\n{TABLE}", "fail", "eno1 was attached to the copies' network"),
        (f"tap90001i0\n{TABLE}", "fail", "tap90001i0 was attached"),
        ("tap9000i0\n", "fail", "the nftables table was gone"),
        (f"tap9000i0\n{TABLE.replace('policy drop', 'policy accept', 1)}", "fail", "was gone"),
        (
            f"tap9000i0\n{KEPT.replace('dynamic', CAUGHT)}",
            "fail",
            "leaving the host: arp from bc:24:11:8b:6b:28 to ff:ff:ff:ff:ff:ff by eno1; "
            "0x88cc from "
            "bc:24:11:8b:6b:28 to 01:80:c2:00:00:0e by vmbr0.9",
        ),
        (f"tap9000i0\n{KEPT}", "fail", "leaving the host: 3, of which none was recorded"),
        (f"tap9000i0\n{NETDEV}", "unproven", "frames were not recorded"),
        (f"tap9000i0\n{TABLE.replace('packets 12', 'packets 0')}", "unproven", "sent no frames"),
        (f"tap9000i0\n{TABLE.replace('packets 40', 'packets 0')}", "unproven", "saw no outgoing"),
        (None, "unproven", "the network of the copies"),
    ],
)
def test_network_isolation_passes_only_if_the_test_bridge_had_only_restored_guests(
    said, verdict, reason
) -> None:
    seen = {"a1": Observed(source="ls", value=parse_isolation(said, (9000, 9001)))} if said else {}
    (judgement,) = restored_guests_isolated(TURN, seen).judge(good())
    assert (judgement.verdict, reason in judgement.reason) == (verdict, True), judgement


def test_network_isolation_result_reports_how_many_frames_restored_guests_leaked() -> None:
    seen = {"a1": Observed(source="ls", value=parse_isolation(f"tap9000i0\n{TABLE}", (9000,)))}
    (judgement,) = restored_guests_isolated(TURN, seen).judge(good())
    assert (
        "capture on a1: 40 outgoing frames, 0 of them from copies; the copies sent 12 on their "
        "own network" in judgement.evidence
    )


SOCKETS = "  sl  local_address rem_address   st\n   0: 00000000:0050 00000000:0000 0A 0:0\n"
ROOT = "22 1 8:1 / / {} shared:1 - {} /dev/sda1 {}\n23 22 0:5 / /proc rw - proc proc rw\n"
FSTAB = "# <file system>\nUUID=1-2 / {} {} 0 1\nUUID=3-4 /srv ext4 ro 0 2\n"


@pytest.mark.parametrize(
    ("inside", "read_only"),
    [
        (ROOT.format("rw,relatime", "ext4", "rw") + FSTAB.format("ext4", "defaults"), False),
        (ROOT.format("ro,relatime", "ext4", "ro") + FSTAB.format("ext4", "defaults"), True),
        # An error remounts it: errors=remount-ro.
        (ROOT.format("rw,relatime", "xfs", "ro") + FSTAB.format("xfs", "defaults"), True),
        (ROOT.format("ro", "overlay", "ro,upperdir=/a") + FSTAB.format("auto", "rw"), True),
        # Meant to be so: declared, an image, nothing declared (its boot loader says it).
        (ROOT.format("ro", "btrfs", "ro") + FSTAB.format("btrfs", "noatime,ro"), False),
        (ROOT.format("ro", "squashfs", "ro") + FSTAB.format("auto", "defaults"), False),
        (ROOT.format("ro", "overlay", "ro,lowerdir=/a") + FSTAB.format("auto", "rw"), False),
        (ROOT.format("ro", "ext4", "ro"), False),
    ],
)
def test_read_only_root_file_system_of_a_restored_guest_is_detected(inside, read_only) -> None:
    seen = parse_sockets_and_root({"out-data": SOCKETS + inside, "exitcode": 0})
    assert (seen.sockets, seen.read_only) == ((RestoredGuestSocket(port=80),), read_only)


@pytest.mark.parametrize(
    ("socket", "served"),
    [
        ("00000000:0202 00000000:0000 0A", {"log", "away"}),
        ("00000000000000000000000000000000:0202 0:0000 0A", {"log", "away"}),
        ("0000000000000000FFFF00003D0200C0:0202 0:0000 0A", {"log", "away"}),
        ("3D0200C0:0202 00000000:0000 0A", {"log", "away"}),
        ("00000000:0202 00000000:0000 07", set()),  # UDP alone, where TCP is declared
        ("017AA8C0:0202 00000000:0000 0A", {"away"}),  # on a network inside the guest
        ("0100007F:0202 00000000:0000 0A", set()),
        ("0000000000000000FFFF00000100007F:0202 0:0000 0A", set()),
        ("00000000000000000000000001000000:0202 0:0000 0A", set()),
        ("3D0200C0:0035 00000000:0000 07", {"name"}),
        ("017AA8C0:0035 00000000:0000 07", set()),
    ],
)
def test_service_in_a_restored_guest_counts_as_up_only_if_bound_to_a_reachable_address(
    socket, served
) -> None:
    inventory = good().inventory
    box = inventory.guests["box"]
    services = {
        "log": Service(tcp=f"{box.address}:514", guest="box"),
        "away": Service(tcp="198.51.100.7:514", guest="box"),  # translated on the way
    }
    names = Dns(servers={"name": {"address": box.address, "guest": "box"}}, names={})
    declared = inventory.model_copy(update={"services": services, "dns": names})
    said = parse_sockets_and_root(
        {"out-data": f"  sl  local_address\n   0: {socket} 0:0\n", "exitcode": 0}
    )
    facts = RestoredGuestFacts(
        interfaces=Observed(source="qm", value={box.mac: (str(box.address),)}),
        running=Observed(source="qm", value=said),
    )
    lacks = " ".join(find_copy_problems(declared, "box", facts))
    assert {name for name in ("log", "away", "name") if f"/{name}:" not in lacks} == served


@pytest.mark.parametrize(
    ("said", "found"),
    [
        ("sha256sum: /srv/base: No such file or directory", ABSENT),
        ("perl: warning\nsha256sum: can't open '/srv/base': No such file or directory", ABSENT),
        ('lxc-attach: 9000: Failed to exec "sha256sum": No such file or directory', None),
    ],
)
def test_missing_sha256sum_program_is_not_mistaken_for_a_missing_file(said, found) -> None:
    answer = {"out-data": "", "err-data": said, "exitcode": 1}
    if found is None:
        with pytest.raises(Rejected):
            parse_sha256(answer)
    else:
        assert parse_sha256(answer) == found


@pytest.mark.parametrize(
    ("shown", "verdict", "said"),
    [
        ("\n\nfar login: ", "unproven", "without a guest agent, dns/ns could not be checked"),
        ("error: no such device.\ngrub rescue> ", "fail", "its console shows: “grub rescue>"),
        ("[ OK ] Reached target", "unproven", "its console shows no login"),
        ("", "unproven", NO_AGENT),
    ],
)
def test_restored_guest_without_agent_is_unproven_at_a_login_prompt_and_fails_if_stuck(
    shown: str, verdict: str, said: str
) -> None:
    facts = lost(NO_AGENT).model_copy(update={"console": shown})
    (judgement,) = restored_guests_healthy(
        RestoreBatch(host="a1", copies=copies("far")), {"far": facts}
    ).judge(good())
    assert (judgement.verdict, said in judgement.reason) == (verdict, True), judgement


def test_restored_guest_without_declared_services_passes_on_a_console_login_prompt() -> None:
    facts = lost(NO_AGENT).model_copy(update={"console": "lab login: "})
    (judgement,) = restored_guests_healthy(
        RestoreBatch(host="a1", copies=copies("lab")), {"lab": facts}
    ).judge(good())
    assert (judgement.verdict, "nothing else was checked" in judgement.reason) == (
        "pass",
        True,
    )


@pytest.mark.parametrize(("status", "verdict"), [("running", "unproven"), ("stopped", "fail")])
def test_restored_guest_is_unproven_if_its_guest_agent_is_also_down_in_the_running_original(
    status: str, verdict: str
) -> None:
    before = put(good(), "before", "guests.box.booted", seen(False))
    before = put(before, "before", "guests.box.status", seen(status))
    facts = {"box": lost("QEMU guest agent is not running")}
    (judgement,) = restored_guests_healthy(TURN, facts).judge(before)
    assert judgement.verdict == verdict, judgement


def test_restored_guest_with_a_compose_project_is_unproven_if_only_a_login_prompt_is_seen() -> None:
    evidence = good()
    alone = evidence.inventory.model_copy(update={"services": {}})
    facts = {"box": lost(NO_AGENT).model_copy(update={"console": "box login: "})}
    (judgement,) = restored_guests_healthy(TURN, facts).judge(replace(evidence, inventory=alone))
    assert judgement.verdict == "unproven"
    assert "compose/shop could not be checked" in judgement.reason


@pytest.mark.parametrize(
    ("left_out", "verdict"),
    [
        ("usb0", "unproven"),
        ("lxc.mount.entry", "unproven"),
        ("scsi1", "fail"),
        ("affinity", "fail"),
    ],
)
def test_restored_guest_that_lacks_its_passthrough_device_is_unproven_rather_than_failed(
    left_out: str, verdict: str
) -> None:
    (copy,) = copies("box")
    point = copy.point.model_copy(update={"left_out": (left_out,)})
    turn = RestoreBatch(host="a1", copies=(copy.model_copy(update={"point": point}),))
    guest = good().inventory.guests["box"]
    facts = RestoredGuestFacts(
        interfaces=seen({guest.mac: (str(guest.address),)}),
        running=seen(RestoredGuestState(sockets=())),
    )
    (judgement,) = restored_guests_healthy(turn, {"box": facts}).judge(good())
    assert judgement.verdict == verdict
    assert "nothing listens" in judgement.reason


def test_restored_guest_that_ignores_its_lease_is_unproven():
    evidence = good()
    box = evidence.inventory.guests["box"]
    leases = {"net0": RestoredGuestLease(mac=box.mac, address="192.0.2.61/24")}
    batch = TURN.model_copy(
        update={"copies": (TURN.copies[0].model_copy(update={"leases": leases}),)}
    )
    facts = RestoredGuestFacts(
        interfaces=Observed(source="qm", value={box.mac: ()}),
        running=Observed(source="qm", value=RestoredGuestState(sockets=())),
    )
    (judgement,) = restored_guests_healthy(batch, {"box": facts}).judge(evidence)
    assert judgement.verdict == "unproven"
    assert "the copy did not take the DHCP lease" in judgement.reason
