"""Answers, data and network settings: which losses fail a twin, and which it causes itself."""

from collections import defaultdict
from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.copies.twin import probes
from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser
from blackstart.copies.twin.blame.missing_resources import UNSAVED_KEYS, inherit_lacks
from blackstart.copies.twin.comparison import CHECKS
from blackstart.copies.twin.loss import (
    CUSTOM,
    DATA,
    GUESTS,
    NO_HARDWARE,
    NO_NAS,
    NO_NETWORK,
    NO_PEERS,
    RULES,
    SERVICES,
    SLOW,
    UNITS,
    TwinRegression,
)
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ContainerState,
    FirewallState,
    ListeningPort,
    ServiceDirectoryState,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.reading.host_reader import RUNNING as RUNNING_PARTS
from blackstart.observe.hoststate.subjects.categories import category_of
from tests.support.copies import twin_host, twin_states
from tests.support.copies.server_states import server, site
from tests.support.copies.twin_losses import NFS, Twin, losses
from tests.support.copies.twin_states import FAILED, RUNNING, snapshot

LOCAL, REMOTE = ("127.0.0.1:8101",), ("192.0.2.50:8123",)
MEDIA = ServiceDirectoryState(
    owner="nginx.service",
    role="web root",
    path="/mnt/media",
    kind="directory",
    files=9,
    is_remote=True,
)


def explain(directory, before, journals, *, unanswered=(), **twin):
    plan = SimpleNamespace(
        kernel=None, emulator=SimpleNamespace(kvm=False), memory_mib=64, host=twin_host.host()
    )
    machine = SimpleNamespace(plan=plan, network=twin_host.link(*unanswered))
    return TwinFailureDiagnoser(machine, before).explain(
        losses(before, **twin), Twin(directory, journals), "nas"
    )


def test_every_compared_part_of_the_host_state_is_mapped_to_a_twin_check():
    assert {part for part in RUNNING_PARTS if CHECKS[category_of(part)] == CUSTOM} == {
        "edited",
        "edit_times",
    }


@pytest.mark.parametrize(
    ("upstreams", "status", "lack"),
    [
        (LOCAL, 502, None),
        (REMOTE, 502, NO_NETWORK),
        (REMOTE, "timed out", NO_NETWORK),
        (REMOTE, 404, None),
        (REMOTE, "connection refused", None),
    ],
)
def test_proxy_error_is_unproven_only_when_a_remote_upstream_is_unreachable(
    upstreams, status, lack
):
    (loss,) = losses(snapshot(answers=site(200, upstreams)), answers=site(status, upstreams))
    assert (loss.check, loss.lack) == (SERVICES, lack)


@pytest.mark.parametrize(("upstreams", "lack"), [(LOCAL, None), (REMOTE, NO_NETWORK)])
def test_http_200_error_page_is_unproven_with_a_remote_upstream_and_fails_with_a_local_one(
    upstreams, lack
):
    ((key, exchange),) = site(200, upstreams).items()
    answer = ServiceProbeReply(status=200, final=200, shows_error=True)
    after = {key: exchange.model_copy(update={"answer": answer})}
    (loss,) = losses(snapshot(answers={key: exchange}), answers=after)
    assert loss.lack == lack


def test_http_502_in_a_twin_fails_for_a_local_upstream_but_is_unproven_for_a_remote_upstream(
    tmp_path,
):
    def sites(status):
        return site(status, REMOTE, "home.lan") | site(status, LOCAL)

    journals = {"nginx.service": ["nginx[7]: connect() failed (113: No route to host)"]}
    found = explain(
        tmp_path,
        snapshot(answers=sites(200)),
        journals,
        unanswered=["192.0.2.50"],
        answers=sites(502),
    )
    assert [("photos.lan" in it.text, it.lack) for it in found] == [
        (False, NO_NETWORK),
        (True, None),
    ]


def test_changed_http_status_is_explained_with_both_statuses_and_the_servers_log_line(tmp_path):
    journals = {"nginx.service": ["nginx[7]: connect() to 127.0.0.1:8101 failed"]}
    (loss,) = explain(
        tmp_path, snapshot(answers=site(200, LOCAL)), journals, answers=site(502, LOCAL)
    )
    assert (
        "answered 200, and now 502: “nginx: connect() to 127.0.0.1:8101 failed" in loss.explanation
    )


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("status", "unanswered", "reason"),
    [
        (500, ["192.0.2.50"], "the twin cannot reach 192.0.2.50"),
        (500, ["192.0.2.53", "9.9.9.9"], None),
        (404, ["192.0.2.50"], None),
        ("timed out", [], SLOW.reason),
    ],
)
def test_http_500_from_an_unknown_backend_is_unproven_if_the_twin_tried_to_reach_a_lan_machine(
    tmp_path, status, unanswered, reason
):
    was, now = (site(it, ("unix:/run/php/fpm.sock",)) for it in (200, status))
    (loss,) = explain(tmp_path, snapshot(answers=was), {}, unanswered=unanswered, answers=now)
    assert (loss.lack and loss.lack.reason) == reason


def test_external_request_timeout_is_not_a_twin_limitation_when_the_local_request_succeeds(
    tmp_path,
):
    def with_outside(status):
        ((key, exchange),) = site(status).items()
        return site(200) | {f"{key} from the network": exchange}

    before = snapshot(answers=with_outside(200))
    (loss,) = explain(tmp_path, before, {}, answers=with_outside("timed out"))
    assert loss.lack is None


@pytest.mark.parametrize(("upstreams", "status", "lack"), [((), 404, NO_NAS), (LOCAL, 502, None)])
def test_missing_nas_web_root_is_a_twin_limitation_for_a_404_but_not_for_a_local_upstream_502(
    upstreams, status, lack
):
    before = snapshot(answers=site(200, upstreams), directories={"root": MEDIA})
    empty = MEDIA.model_copy(update={"files": 0, "is_remote": False})
    (loss,) = losses(before, answers=site(status, upstreams), directories={"root": empty})
    assert loss.lack == lack


def test_proxy_error_is_unproven_when_its_upstream_container_lacks_hardware_in_the_twin():
    frigate = ContainerState(name="frigate", image="frigate", image_id="1", status="running")
    before = snapshot(containers={"frigate": frigate}, answers=site(200, ("frigate:5000",)))
    container, *others = losses(before, answers=site(502, ("frigate:5000",)))
    found = [replace(container, lack=NO_HARDWARE), *others]
    assert {it.lack for it in inherit_lacks(found, {it.key: () for it in found}, before)} == {
        NO_HARDWARE
    }


def test_servfail_for_the_root_zone_from_a_resolver_in_the_twin_is_not_a_regression():
    def root(result):
        about = {"protocol": "dns", "endpoint": "53/udp", "owner": "unbound.service", "port": 53}
        question = ServiceProbeRequest(id="root", name=".", path="NS", **about)
        return {
            "root": ServiceProbeExchange(question=question, answer=ServiceProbeReply(result=result))
        }

    assert losses(snapshot(answers=root("NOERROR")), answers=root("SERVFAIL")) == []


@pytest.mark.parametrize(
    ("engine", "was", "now", "lack"),
    [
        ("PostgreSQL", "/srv/a", "/srv/a", None),
        ("PostgreSQL", "/mnt/media/a", "/mnt/media/a", NO_NAS),
        ("Redis", "/srv/a", "/srv/a", UNSAVED_KEYS),
        ("Redis", "/srv/a", "/srv/b", None),
    ],
)
def test_database_that_is_empty_in_the_twin_fails_unless_its_data_is_not_on_local_disks(
    engine, was, now, lack
):
    filled = {"keys": 500} if engine == "Redis" else {"tables": 4, "filled": 4, "size": 1 << 20}
    before = snapshot(databases=server(engine, was, **filled), mounts=NFS)
    (loss,) = losses(before, databases=server(engine, now), mounts=NFS)
    assert (loss.check, loss.lack) == (DATA, lack)
    assert loss.fix == ""  # the host has lost nothing, so there is nothing to restore


def test_container_guest_that_never_starts_in_the_twin_fails_with_its_log_line_as_the_cause(
    tmp_path,
):
    before = snapshot(guests=("container 101", "virtual machine 100"))
    journal = [
        "pvesh[5]: Starting VM 100 failed: no KVM",
        "pvesh[5]: CT 101: unable to parse config",
    ]
    (loss,) = explain(tmp_path, before, {"pve-guests": journal}, guests=())
    assert (loss.key, loss.lack) == ((GUESTS, "101"), None)
    assert loss.cause == "“pvesh: CT 101: unable to parse config”"


def test_missing_vnc_port_of_a_virtual_machine_is_a_minor_twin_limitation():
    vnc = ListeningPort(program="qemu-system-x86", unit="machine-web.scope")
    (loss,) = losses(snapshot(listeners={"5900/tcp": vnc}))
    assert loss.lack.minor


def test_wireguard_peer_missing_in_the_twin_is_a_failure_whose_fix_names_the_interface():
    (loss,) = losses(snapshot(wireguard={"wg0/AbCdEfGh": "198.51.100.7/32"}), wireguard={})
    assert (loss.check, loss.lack, "wg0" in loss.fix) == (RULES, None, True)


@pytest.mark.parametrize("has_vpn", [True, False])
def test_missing_routing_policy_rule_is_unproven_only_when_a_vpn_is_down_in_the_twin(has_vpn):
    vpn = {"100.64.0.7/32": AddressInterfaceInfo(name="tailscale0", kind="tun")} if has_vpn else {}
    found = losses(snapshot(addresses=vpn, routes={"rule (IPv4) src all table 7": ""}))
    assert {it.lack for it in found} == {NO_PEERS if has_vpn else None}


@pytest.mark.parametrize(
    ("unit", "lack"), [("wg-quick@wg0.service", NO_NETWORK), ("app.service", None)]
)
def test_missing_nat_rule_is_blamed_on_an_unproven_wireguard_unit_but_not_on_an_app_unit(
    unit, lack
):
    nat = FirewallState(chains={"ip nat postrouting": ("ip saddr 10.8.0.0/24 masquerade",)})
    before = snapshot({unit: RUNNING}, firewall=nat)
    failed, rule = losses(before, units={unit: FAILED}, firewall=FirewallState())
    found = inherit_lacks([replace(failed, lack=NO_NETWORK), rule], defaultdict(set), before)
    assert [(it.check, it.lack) for it in found] == [(UNITS, NO_NETWORK), (RULES, lack)]


def test_failed_nfs_mount_unit_in_the_twin_is_reported_once_as_unproven():
    before = snapshot({"mnt-media.mount": RUNNING}, mounts=NFS)
    assert [it.lack for it in losses(before, units={"mnt-media.mount": FAILED})] == [NO_NAS]


@pytest.mark.parametrize(("until", "count"), [("2999-01-01", 0), ("2001-01-01", 1)])
def test_allowlist_entry_for_a_unit_also_covers_its_http_errors_until_the_entry_expires(
    until, count
):
    entry = {"path": "hosts/nas/units/nginx.service", "reason": "being replaced", "until": until}
    baseline = twin_states.baseline(snapshot(answers=site(200)), tolerate=[entry])
    assert len(baseline.compare(snapshot(answers=site(502)))[0]) == count


@pytest.mark.parametrize(("upstreams", "count"), [(LOCAL, 1), (REMOTE, 2)])
def test_failed_probe_is_merged_with_a_failure_on_the_same_port_but_not_with_an_unproven_result(
    upstreams, count
):
    found = losses(snapshot(answers=site(200, upstreams)), answers=site(502, upstreams))
    declared = TwinRegression(SERVICES, "service wiki", "service wiki: status 404 instead of 200")
    assert len(probes.merge(found, [("80/tcp", declared)])) == count
    assert probes.merge(found, [("81/tcp", declared)]) == [*found, declared]
