"""Floating addresses: keepalived's configuration and state, and declared addresses."""

import subprocess

import pytest

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import MachineClusterReport
from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.kinds import floating_address
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import MemberLossOutcome, find_cluster_problems, rulings_for
from tests.support.states.cluster_views import (
    CONFIG,
    FLOATING,
    INVENTORY,
    SITE,
    keepalived,
    only_cluster,
    run_section,
)


def damage(**views):
    return [item.text for item in find_cluster_problems(only_cluster(**views))]


@pytest.mark.parametrize(
    ("config", "addresses"),
    [
        ("vrrp_instance x { virtual_ipaddress { 192.0.2.5 } }", ["192.0.2.5"]),
        ("vrrp_instance x\n{\nvirtual_ipaddress\n{\n192.0.2.5/24 label a:1\n}\n}", ["192.0.2.5"]),
        ("$IP=192.0.2.5\nvrrp_instance x {\nvirtual_ipaddress {\n${IP}/32\n}\n}", ["192.0.2.5"]),
        (
            "vrrp_instance x {\nvirtual_ipaddress {\n! 192.0.2.4\n@b 192.0.2.6\n@^b 192.0.2.7\n}}",
            ["192.0.2.7"],
        ),
        (
            "vrrp_instance x { virtual_ipaddress { fe80::1 }\n"
            "virtual_ipaddress_excluded { 2001:DB8:0::5/64 }\nunicast_peer { 192.0.2.11 } }",
            ["2001:db8::5"],
        ),
        ("static_ipaddress { 192.0.2.5 }\nvirtual_server 192.0.2.5 80 { }", []),
    ],
    ids=["one line", "braces below", "variable", "comments and hosts", "IPv6", "no instance"],
)
def test_addresses_are_found_in_the_configuration(config, addresses):
    assert [each.name for each in keepalived(config=config).clusters] == addresses


@pytest.mark.parametrize(
    ("standby", "problem"),
    [
        (keepalived(), None),
        (keepalived("FAULT"), f"keepalived on b cannot take {FLOATING}"),
        (keepalived(daemon=("enabled",)), "keepalived on b is not running"),
        (keepalived(daemon=()), "keepalived on b is not running"),
        (keepalived("MASTER", holds=False), "keepalived on b is the master, but"),
        (keepalived("MASTER"), f"the address {FLOATING} is held by both a and b"),
    ],
    ids=["backup", "fault", "stopped", "disabled", "flushed", "split brain"],
)
def test_master_can_be_lost_only_if_its_standby_is_healthy(standby, problem):
    (ruling,) = rulings_for([only_cluster(a=keepalived("MASTER"), b=standby)], {"a"})

    assert ruling.outcome is (MemberLossOutcome.DEGRADED if problem else MemberLossOutcome.SAFE)
    assert ruling.text.startswith(problem or "without a")


def test_master_that_is_read_alone_has_a_gap_with_a_remedy():
    (ruling,) = rulings_for([only_cluster(a=keepalived("MASTER"))], {"a"})

    assert ruling.outcome is MemberLossOutcome.UNSEEN
    assert "name the other hosts" in ruling.fix


def test_address_without_a_known_holder_is_damage_unless_a_backup_hears_one():
    assert damage(a=keepalived("BACKUP"), b=keepalived("BACKUP")) == []
    assert damage(a=keepalived(""), b=keepalived("")) == [f"no member holds the address {FLOATING}"]


def test_different_router_ids_are_reported_before_they_are_loaded():
    edited = keepalived("MASTER", config=CONFIG.replace("id 53", "id 54"))

    (text,) = damage(a=edited, b=keepalived())

    assert text.endswith("virtual_router_id: 54 on a, 53 on b")


@pytest.mark.parametrize(("holders", "is_damaged"), [("", True), ("b", False), ("ab", True)])
def test_declared_address_needs_one_holder_without_keepalived(holders, is_damaged):
    declared = {"dns": {"address": FLOATING, "held_by": ["a", "b"]}}
    inventory = Inventory.model_validate(SITE | {"virtual_addresses": declared})
    views = {
        host: MachineClusterReport(names=(host, *[FLOATING] * (host in holders))) for host in "abc"
    }

    assert bool(damage(inventory=inventory, **views)) is is_damaged
    assert merge(INVENTORY, views) == ()


def test_script_follows_includes_and_keeps_the_password_on_the_host(tmp_path):
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "keepalived.conf").write_text("include conf.d/*.conf")
    (tmp_path / "conf.d/dns.conf").write_text(f"authentication {{ auth_pass hunter2 }}\n{CONFIG}")
    script = ShellScriptFile(floating_address.__file__)("keepalived")
    script = script.replace("/etc/keepalived", str(tmp_path)).replace("/proc/[0-9]*", "/none")
    stubs = "systemctl() { return 1; }; journalctl() { :; }; ip() { :; }\n"

    output = subprocess.check_output(["sh", "-c", stubs + script], text=True)

    assert "hunter2" not in output
    clusters = floating_address.KIND.parse({"keepalived": tuple(output.splitlines())})
    assert [each.name for each in clusters] == [FLOATING]


BACKUP = "(dns) Entering BACKUP STATE (init)"
FAILED, PASSED = "VRRP_Script(check) failed (exited with status 1)", "VRRP_Script(check) succeeded"
LOWERED = "(dns) Changing effective priority from 90 to 70"


def tracking(weight):
    script = f'vrrp_script check {{\nscript "/usr/bin/pgrep unbound"\nweight {weight}\n}}\n'
    return script + CONFIG.replace("advert_int 2", "track_script {\ncheck\n}")


def without_master(standby, master=None, **options):
    merged = only_cluster(a=master or keepalived("MASTER"), b=standby, **options)
    (ruling,) = rulings_for([merged], {"a"})
    return ruling


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("weight", "log", "outcome"),
    [
        (0, [FAILED], "degraded"),
        (0, [BACKUP, FAILED, "(dns) Entering FAULT STATE"], "degraded"),
        (0, ["(dns): entering FAULT state (interface eth1 down)"], "degraded"),
        (-20, [BACKUP, FAILED, LOWERED], "degraded"),
        (20, [BACKUP, "VRRP_Script(check) timed_out"], "degraded"),
        (0, [FAILED, PASSED, BACKUP], "safe"),
        (-20, [BACKUP, FAILED, PASSED, "VRRP_Script(other) failed"], "safe"),
        ("-20 reverse", [BACKUP, FAILED], "safe"),
        (0, [], "unseen"),
        (-20, [BACKUP], "unseen"),
        (-20, [BACKUP, PASSED, LOWERED], "unseen"),
    ],
)
def test_standby_counts_only_if_its_log_shows_that_it_works(tmp_path, weight, log, outcome):
    files = {"etc/keepalived/keepalived.conf": tracking(weight), "journal": "\n".join([*log, ""])}
    programs = {"systemctl": ":", "ip": ":", "journalctl": f"cat {tmp_path}/journal"}
    lines = run_section(*floating_address.KIND.sections, tmp_path, files, **programs)
    reports = floating_address.KIND.parse({"keepalived": ("daemon running", *lines)})

    ruling = without_master(MachineClusterReport(clusters=tuple(reports)))

    assert (ruling.outcome, ruling.is_unconfirmed) == (outcome, outcome == "unseen")


def test_script_of_a_sync_group_counts_for_its_instances():
    group = "vrrp_sync_group all {\ngroup {\ndns\n}\ntrack_script {\ncheck\n}\n}\n"
    config = f"vrrp_script check {{\nscript /bin/false\n}}\n{group}{CONFIG}"

    assert without_master(keepalived("", config=config, log=[FAILED])).outcome == "degraded"


def test_master_whose_script_fails_too_is_still_needed():
    failing = {"config": tracking(-20), "log": [FAILED]}

    ruling = without_master(keepalived(**failing), keepalived("MASTER", **failing))

    assert ruling.outcome is MemberLossOutcome.DEGRADED


@pytest.mark.parametrize(
    ("standby", "text"),
    [
        (keepalived(), "has 1 of 2 members left and needs 1"),
        (keepalived(""), "has no state in its log"),
        (MachineClusterReport(), f"nothing shows that it would take {FLOATING}"),
    ],
)
def test_declaring_an_address_is_no_evidence_for_its_standby(standby, text):
    declared = {"dns": {"address": FLOATING, "held_by": ["a", "b"]}}
    inventory = Inventory.model_validate(SITE | {"virtual_addresses": declared})

    ruling = without_master(standby.model_copy(update={"names": ("b",)}), inventory=inventory)

    assert ruling.text.endswith(text)


def test_rotated_log_is_a_gap_and_no_loss():
    before = only_cluster(a=keepalived("MASTER"), b=keepalived())
    after = only_cluster([before], a=keepalived("", holds=True), b=keepalived(""))

    changes = compare_cluster(before, [after])

    assert (changes.damage, changes.unread) == ((), ())
    assert changes.gaps == (f"the address {FLOATING}: keepalived on b has no state in its log",)
