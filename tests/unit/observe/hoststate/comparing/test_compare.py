"""Each loss of answers, data and network behaviour, beside a harmless difference like it."""

import pytest

from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.loader.inventory import parse
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.agent.web import describe_page
from blackstart.observe.hoststate.comparing.compare import compare, without_variation
from blackstart.observe.hoststate.losses.logs import messages
from blackstart.observe.hoststate.model import (
    HostState,
    MountedFilesystemState,
    ResourceServedByDaemon,
    RunningContainer,
)
from tests.support.states.came_back import judge_host
from tests.support.states.comparison_context import SITE, TODAY
from tests.support.states.host_states import (
    address,
    answer,
    database,
    nginx,
    page,
    rules,
    state,
    tls,
    volume,
)

DOCKER_NAT = ("COMMIT", "*nat", "-A POSTROUTING ! -o docker0 -j MASQUERADE")


def judge(before, after, site=SITE, **record):
    return judge_host(
        parse(site, "site"), "box", HostStatesAroundFault(before, after, **record), TODAY
    )[0]


def linked(address):
    """Return a container at an address, and another one that names 172.17.0.5."""
    usual = {"engine": "docker", "image": "web"}
    api = RunningContainer(name="api", addresses=(address,), **usual)
    dash = RunningContainer(name="dash", peers=("172.17.0.5",), **usual)
    return {"engines": {"api": api, "dash": dash}}


LOSSES = {
    "alice is no longer in the group sudo": ({"admins": {"alice": "sudo"}}, {"admins": {}}),
    "jail sshd no longer runs": ({"jails": ("nginx", "sshd")}, {"jails": ("nginx",)}),
    "302 to /login, and now 200": (page(302, final=200, redirect="/login"), page()),
    "now 301 to http://old.lan/": (page(), page(301, redirect="http://old.lan/")),
    "has another key": ({"wireguard": {"wg0/key": "abc"}}, {"wireguard": {"wg0/key": "xyz"}}),
    "has another preshared key": (
        {"wireguard": {"wg0/abc": "198.51.100.7/32", "wg0/abc/preshared": "0a1b2c3d"}},
        {"wireguard": {"wg0/abc": "198.51.100.7/32"}},
    ),
    "300 of them are empty": (
        volume(files=1000, complete=False),
        volume(files=1000, complete=False, empty=300),
    ),
    "of iptables filter guests is missing": (
        rules("-A FORWARD -j guests", "-A guests -i eth1 -j DROP"),
        rules("-A FORWARD -j guests"),
    ),
    "answered 200, and now 502": (page(), page(502)),
    "error message in place of its content": (page(size=4000), page(size=90, shows_error=True)),
    "forward zone lab. of Unbound is missing": (
        {
            "daemons": {
                "the forward zone lab. of Unbound": ResourceServedByDaemon(owner="unbound.service")
            }
        },
        {"daemons": {}},
    ),
    "dash names api by the address 172.17.0.5": (linked("172.17.0.5"), linked("172.17.0.3")),
    "answered 401, and now 200": (page(401), page()),
    "now 302 to /onboarding.html": (page(), page(302, final=200, redirect="/onboarding.html")),
    "with a set-up page": (page(), page(page="a set-up page")),
    "installed: false": (page(values={"installed": "true"}), page(values={"installed": "false"})),
    "expired": (tls(), tls(valid=False)),
    "certificate for b.lan": (tls(), tls("b.lan")),
    "now REFUSED": (answer("dns", result="NOERROR"), answer("dns", result="REFUSED", refused=True)),
    "data in 0 of 4 tables": (database(tables=4, filled=4), database(tables=4)),
    "500 keys": (database("Redis", keys=500), database("Redis")),
    "stale file handle": (volume(), volume(kind="", error="stale file handle")),
    "sees the folder beneath": (volume(), volume(files=0, file_system="ext4", detached=True)),
    "replaced the socket": (volume(kind="socket"), volume(kind="socket", detached=True)),
    "40 of them are empty": (volume(), volume(empty=40)),
    "SQLite database a.db": (volume(sqlite={"a.db": 90000}), volume(sqlite={"a.db": 8192})),
    "was blocked for 192.0.2.1": (rules("-A INPUT -p tcp --dport 80 -j DROP"), rules()),
    "was open for 192.0.2.1": (rules(), rules("-A INPUT -p tcp --dport 80 -j DROP")),
    "ports that it had no rule for": tuple(
        rules(*it, "-A INPUT -p tcp --dport 80 -j ACCEPT")
        | {"routes": {"default via 192.0.2.1": "eth0"}}
        for it in ([":INPUT DROP [0:0]"], [])
    ),
    "NAT rule": (rules("-A POSTROUTING -o eth0 -j MASQUERADE", table="nat"), rules(table="nat")),
    "ip_forward was 1": (
        {"sysctls": {"net/ipv4/ip_forward": "1"}},
        {"sysctls": {"net/ipv4/ip_forward": "0"}},
    ),
    "WireGuard peer": ({"wireguard": {"wg0/abc": "198.51.100.7/32"}}, {"wireguard": {}}),
    "2001:db8::5/64 on eth0 is missing": (address("2001:db8::5/64"), address("2001:db8::6/64")),
    "route default": ({"routes": {"default via 192.0.2.1": "eth0"}}, {"routes": {}}),
    "is not mounted": (
        {"mounts": {"/srv": MountedFilesystemState(source="/dev/sdb", type="xfs")}},
        {"mounts": {}},
    ),
    "is now xfs of UUID=2[/a]": tuple(
        {
            "mounts": {
                "/srv": MountedFilesystemState(
                    source="/dev/sdb", type="xfs", identity=f"UUID={it}[/a]"
                )
            }
        }
        for it in (1, 2)
    ),
    "sees xfs 2 instead of xfs 1": (volume(file_system="xfs 1"), volume(file_system="xfs 2")),
    "had 2 ready pods": (
        {"workloads": {"a/deployment/b": (2, 2)}},
        {"workloads": {"a/deployment/b": (1, 2)}},
    ),
    "the container 101": ({"guests": ("container 101",)}, {"guests": ()}),
    "SMB share films": ({"shares": {"SMB share films": ""}}, {"shares": {}}),
}
HARMLESS = {
    "Docker's hairpin rule": (
        rules(*DOCKER_NAT, "-A POSTROUTING -s 172.17.0.2/32 -d 172.17.0.2/32 -p tcp -j MASQUERADE"),
        rules(*DOCKER_NAT),
    ),
    "rate limit": (page(), page(429)),
    "Docker's forward policy": (rules(":FORWARD DROP [0:0]", *DOCKER_NAT), rules(*DOCKER_NAT)),
    "another page": (page(digest="a"), page(digest="b")),
    "page that mentions an error": (page(size=4000), page(size=4100, shows_error=True)),
    "container that keeps its address": (linked("172.17.0.5"), linked("172.17.0.5")),
    "broken before": (page(502), page(503)),
    "renewed certificate": (tls(valid=False), tls()),
    "emptied cache": (database("Redis", cache=True, keys=500), database("Redis", cache=True)),
    "a few files fewer": (volume(), volume(files=50)),
    "ban list": (rules("-A INPUT -j f2b-sshd", "-A f2b-sshd -s 192.0.2.1/32 -j REJECT"), rules()),
    "rule without effect": (rules("-A INPUT -p tcp --dport 81 -j ACCEPT"), rules()),
    "new delegated prefix": (address("2001:db8:1::5/64"), address("2001:db8:2::5/64")),
    "UUID link that appears": (
        {"mounts": {"/srv": MountedFilesystemState(source="/dev/sda", type="xfs", identity="[/a]")}}
        | volume(file_system="xfs"),
        {
            "mounts": {
                "/srv": MountedFilesystemState(source="/dev/sda", type="xfs", identity="UUID=1[/a]")
            }
        }
        | volume(file_system="xfs 1"),
    ),
    "swapped disk letters": (
        {
            "mounts": {
                "/srv": MountedFilesystemState(source="/dev/sda", type="xfs", identity="UUID=1")
            }
        },
        {
            "mounts": {
                "/srv": MountedFilesystemState(source="/dev/sdb", type="xfs", identity="UUID=1")
            }
        },
    ),
}


@pytest.mark.parametrize("text", LOSSES)
def test_host_state_comparison_reports_a_regression_once_with_its_reason(text):
    (loss,) = compare(*(state(**it) for it in LOSSES[text])).lost
    assert text in loss.text


@pytest.mark.parametrize("name", HARMLESS)
def test_host_state_comparison_reports_no_regression_for_harmless_differences(name):
    assert compare(*(state(**it) for it in HARMLESS[name])).lost == ()


def test_value_that_varies_between_two_baseline_reads_is_listed_as_not_compared():
    baseline = without_variation(state(**volume(files=5)), state(**volume()))
    changes = compare(baseline, state(**volume(files=0)))
    assert changes.lost == ()
    assert "varies by itself" in changes.uncompared[0]


def test_failed_nginx_unit_and_its_refused_port_are_one_failure_that_quotes_the_log():
    before, after = (
        state(**nginx("active"), **page()),
        state(**nginx("failed"), **answer(error="refused")),
    )
    (result,) = judge(before, after, logs={"nginx.service": ["nginx: [emerg] unknown directive"]})
    assert result.verdict is Verdict.FAIL
    assert (
        "failed: “nginx: [emerg] unknown directive”; as a result, nginx: port 80" in result.reason
    )


@pytest.mark.parametrize(
    ("until", "verdict"), [("2026-01-01", Verdict.PASS), ("2025-12-31", Verdict.FAIL)]
)
def test_allowlist_entry_for_a_failed_unit_also_covers_its_failed_http_probes_until_expiry(
    until, verdict
):
    site = f"{SITE}tolerate: [{{path: hosts/box/failed_units, reason: known, until: {until}}}]"
    before, after = (
        state(**nginx("active"), **page()),
        state(**nginx("failed"), **answer(error="refused")),
    )
    assert [it.verdict for it in judge(before, after, site)] == [verdict]


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        (["a: *** FATAL ERROR ***", "a: at line 7", "systemd: Failed to start"], "*** at line 7”"),
        (
            ["a: invalid value", "systemd: Can't open PID file: No such file or directory"],
            "invalid value",
        ),
        (["a: parameter not set", "systemd: Main process exited, status=1/FAILURE"], "not set"),
    ],
)
def test_failed_unit_message_quotes_the_program_log_rather_than_systemd_messages(log, expected):
    before, after = state(**nginx("active")), state(**nginx("failed"))
    assert expected in judge(before, after, logs={"nginx.service": log})[0].reason


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (["full /"], "nginx.service has failed: the file system / is full;"),
        (
            ["order a: Found ordering cycle on nginx.service/start", "order a: on b.service/start"],
            "found an ordering cycle of nginx.service, b.service;",
        ),
        (["order a: Found ordering cycle on b.service/start"], "nginx.service has failed;"),
    ],
    ids=["full disk", "ordering cycle", "cycle of other units"],
)
def test_failed_unit_without_its_own_log_is_explained_by_a_full_disk_or_ordering_cycle(
    lines, reason
):
    before, after = state(**nginx("active")), state(**nginx("failed"))
    logs = {"nginx.service": messages(lines, of_unit=True)}
    assert reason in judge(before, after, logs=logs)[0].reason


def test_inventory_accepts_an_allowlist_entry_for_a_unit_inside_a_guest():
    guest = "guests: {app: {node: box, kind: qemu, vmid: 101, mac: "
    guest += "'52:54:00:00:00:01', address: 192.0.2.11}}\n"
    entry = "tolerate: [{path: hosts/app/units/a.service, reason: known, until: 2026-01-01}]"
    inventory = parse(SITE.replace("role: host", "role: hypervisor") + guest + entry, "site")
    assert inventory.tolerate[0].path == "hosts/app/units/a.service"


def test_passing_comparison_lists_what_came_back_and_says_that_probes_were_disabled():
    same = state(**nginx("active"), **volume())
    (result,) = judge(same, same, f"{SITE}compare: {{requests: false}}")
    assert result.reason.startswith("1 unit and 1 directory came back, but no request was sent")


def test_host_state_comparison_is_unproven_when_the_second_read_times_out():
    (result,) = judge(state(**page()), HostState(answers=unknown_fact("test", "timed out")))
    assert result.verdict is Verdict.UNPROVEN


def test_refused_ssh_login_after_reboot_fails_and_names_the_edited_sshd_config():
    (result,) = judge(state(edited=("/etc/motd", "/etc/ssh/sshd_config")), None, error="refused")
    assert result.verdict is Verdict.FAIL
    assert result.reason.endswith("edited since the previous boot: /etc/ssh/sshd_config")


@pytest.mark.parametrize(("padding", "losses"), [(0, 1), (2000, 0)])
def test_new_error_text_is_a_regression_in_a_short_web_page_and_a_doubt_in_a_long_one(
    padding, losses
):
    before, after = (
        state(**page(**describe_page(f"<title>Shop</title><p>{it}</p>{' ' * padding}")))
        for it in ("3 orders", "Error: no database")
    )
    changes = compare(before, after)
    assert (len(changes.lost), len(changes.doubts)) == (losses, 1 - losses)
