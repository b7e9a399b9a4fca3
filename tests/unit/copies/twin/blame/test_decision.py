"""The ruling on one service, as a function of recorded observations."""

from dataclasses import replace
from ipaddress import ip_network

import pytest

from blackstart.copies.twin.blame.decision import (
    ServiceFailureEvidence,
    TwinEnvironmentGaps,
    kind_of,
    own_fault,
    rule,
)
from blackstart.copies.twin.blame.experiment import ServiceObservation
from blackstart.copies.twin.blame.services import TwinServiceStatus
from blackstart.copies.twin.blame.traffic import CapturedDnsQuery, UnansweredTraffic
from blackstart.copies.twin.blame.usage import PeerAddress, ServiceOpenResources
from blackstart.copies.twin.loss import NO_HARDWARE, NO_NAS, NO_NETWORK
from tests.unit.copies.twin.blame.twin import NAS, RESOLVER

BROKER, CORAL = PeerAddress(NAS, 1883), "/dev/apex_0"
AROUND = TwinEnvironmentGaps(
    inside=[ip_network("172.17.0.0/16")],
    name_servers=[RESOLVER],
    devices=[CORAL, "/dev/zigbee"],
    mounts={"/mnt/media": "nas.lan", "/mnt/media/4k": "nas2.lan"},
    addresses={"nas.lan": [NAS], "typo.lan": []},
)


def tried(*peers, lookups=(), **more):
    return ServiceObservation(
        traffic=UnansweredTraffic(frozenset(peers), frozenset(lookups)), **more
    )


def reason(around=AROUND, **case):
    lack = rule(ServiceFailureEvidence(**case), around).lack
    return lack and lack.reason


def test_logged_network_error_alone_does_not_blame_a_service_failure_on_the_twin():
    assert reason(log=["Network is unreachable"]) is None


def test_twin_limitation_message_names_every_missing_device_mount_and_machine():
    run = tried(BROKER, followed=frozenset({"/mnt/media/4k/a", "/dev/zigbee"}))
    lack = rule(ServiceFailureEvidence(run=run), AROUND).lack
    assert lack.reason == (
        f"the twin lacks /dev/zigbee and cannot mount /mnt/media/4k and cannot reach {BROKER}"
    )
    assert lack.machines == ("nas2.lan", NAS)


@pytest.mark.parametrize(
    ("run", "kind"),
    [
        (tried(BROKER), NO_NETWORK),
        (tried(followed=frozenset({"/mnt/media/a"})), NO_NAS),
        (tried(followed=frozenset({"/dev/zigbee"})), NO_HARDWARE),
    ],
)
def test_twin_limitation_is_classified_by_the_type_of_missing_dependency(run, kind):
    assert kind_of(rule(ServiceFailureEvidence(run=run), AROUND).lack) is kind


@pytest.mark.parametrize("address", ["127.0.0.53", "::1", "172.17.0.3"])
def test_service_failure_counts_as_real_when_the_unreachable_peer_is_inside_the_twin(address):
    assert reason(run=tried(PeerAddress(address, 5432))) is None


def test_service_failure_is_not_blamed_on_the_twin_when_restarting_the_service_fixes_it():
    assert reason(run=tried(BROKER, recovered=True)) is None


@pytest.mark.parametrize(
    ("lookup", "expected"),
    [
        (CapturedDnsQuery("nas.lan", RESOLVER), "the twin cannot resolve nas.lan"),
        (CapturedDnsQuery("typo.lan", RESOLVER), None),
        (
            CapturedDnsQuery("typo.lan", RESOLVER, is_address=False),
            "the twin cannot resolve typo.lan",
        ),
        (CapturedDnsQuery("unasked.lan", RESOLVER), "the twin cannot resolve unasked.lan"),
        (
            CapturedDnsQuery("typo.lan", "203.0.113.53"),
            "the twin cannot reach 203.0.113.53 port 53",
        ),
    ],
)
def test_failed_dns_lookup_is_blamed_on_the_twin_only_if_the_real_host_resolves_the_name(
    lookup, expected
):
    assert reason(run=tried(lookups=[lookup])) == expected


@pytest.mark.parametrize(("device", "is_unproven"), [(CORAL, True), ("/dev/zigbee", False)])
def test_missing_device_that_a_failed_service_never_opened_is_blamed_only_if_auto_detected(
    device, is_unproven
):
    run = tried(planted=frozenset({device}))
    assert bool(reason(run=run, held=ServiceOpenResources(frozenset({device})))) == is_unproven


@pytest.mark.parametrize("has_route", [True, False])
def test_ipv6_use_on_the_host_explains_a_service_failure_only_if_the_twin_lacks_ipv6(
    has_route,
):
    held = ServiceOpenResources(peers=frozenset({PeerAddress("2001:db8::9", 443)}))
    around = replace(AROUND, has_ipv6_route=has_route)
    assert bool(reason(around, run=tried(), held=held)) != has_route


@pytest.mark.parametrize(("path", "is_unproven"), [("/mnt/media", True), ("/mnt/media2", False)])
def test_service_failure_is_blamed_on_the_twin_if_the_command_names_a_missing_nas_mount(
    path, is_unproven
):
    status = TwinServiceStatus(commands=f"ExecStartPre={{ argv[]=/bin/mountpoint {path} ; }}")
    assert bool(reason(status=status, run=tried())) == is_unproven


@pytest.mark.parametrize(
    ("harmless", "expected"),
    [([str(BROKER)], f"the twin lacks {CORAL}"), ([str(BROKER), CORAL], None)],
)
def test_container_failure_is_blamed_on_a_missing_device_unless_known_to_run_without_the_device(
    harmless, expected
):
    held = ServiceOpenResources(frozenset({CORAL}), peers=frozenset({BROKER}))
    assert reason(run=tried(BROKER), held=held, harmless=harmless, is_container=True) == expected


def test_service_error_is_found_in_the_log_even_when_systemd_messages_follow_it():
    log = ["app: unknown directive", *["systemd: app.service: Failed"] * 5]
    assert own_fault(log) == log[0]
