"""The ruling on one service, as a function of recorded observations."""

from dataclasses import replace
from ipaddress import ip_network

import pytest

from blackstart.twin.blame.decision import Case, Surroundings, kind_of, own_fault, rule
from blackstart.twin.blame.experiment import Run
from blackstart.twin.blame.services import Status
from blackstart.twin.blame.traffic import Lookup, Traffic
from blackstart.twin.blame.usage import Held, Peer
from blackstart.twin.loss import NO_HARDWARE, NO_NAS, NO_NETWORK
from tests.unit.twin.blame.twin import NAS, RESOLVER

BROKER, CORAL = Peer(NAS, 1883), "/dev/apex_0"
AROUND = Surroundings(
    inside=[ip_network("172.17.0.0/16")],
    name_servers=[RESOLVER],
    devices=[CORAL, "/dev/zigbee"],
    mounts={"/mnt/media": "nas.lan", "/mnt/media/4k": "nas2.lan"},
    addresses={"nas.lan": [NAS], "typo.lan": []},
)


def tried(*peers, lookups=(), **more):
    return Run(traffic=Traffic(frozenset(peers), frozenset(lookups)), **more)


def reason(around=AROUND, **case):
    lack = rule(Case(**case), around).lack
    return lack and lack.reason


def test_service_without_observations_has_no_excuse():
    assert reason(log=["Network is unreachable"]) is None


def test_lack_names_every_dependency_and_its_machines():
    run = tried(BROKER, followed=frozenset({"/mnt/media/4k/a", "/dev/zigbee"}))
    lack = rule(Case(run=run), AROUND).lack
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
def test_lack_has_the_kind_of_its_dependency(run, kind):
    assert kind_of(rule(Case(run=run), AROUND).lack) is kind


@pytest.mark.parametrize("address", ["127.0.0.53", "::1", "172.17.0.3"])
def test_peer_inside_the_twin_is_no_excuse(address):
    assert reason(run=tried(Peer(address, 5432))) is None


def test_service_that_stays_up_after_a_restart_has_no_excuse():
    assert reason(run=tried(BROKER, recovered=True)) is None


@pytest.mark.parametrize(
    ("lookup", "expected"),
    [
        (Lookup("nas.lan", RESOLVER), "the twin cannot resolve nas.lan"),
        (Lookup("typo.lan", RESOLVER), None),
        (Lookup("typo.lan", RESOLVER, is_address=False), "the twin cannot resolve typo.lan"),
        (Lookup("unasked.lan", RESOLVER), "the twin cannot resolve unasked.lan"),
        (Lookup("typo.lan", "203.0.113.53"), "the twin cannot reach 203.0.113.53 port 53"),
    ],
)
def test_failed_lookup_is_an_excuse_unless_the_host_gets_no_address_either(lookup, expected):
    assert reason(run=tried(lookups=[lookup])) == expected


@pytest.mark.parametrize(("device", "is_unproven"), [(CORAL, True), ("/dev/zigbee", False)])
def test_held_device_that_was_not_opened_is_an_excuse_only_if_programs_enumerate_it(
    device, is_unproven
):
    run = tried(planted=frozenset({device}))
    assert bool(reason(run=run, held=Held(frozenset({device})))) == is_unproven


@pytest.mark.parametrize("has_route", [True, False])
def test_held_ipv6_peer_is_an_excuse_only_if_the_twin_has_no_route(has_route):
    held = Held(peers=frozenset({Peer("2001:db8::9", 443)}))
    around = replace(AROUND, has_ipv6_route=has_route)
    assert bool(reason(around, run=tried(), held=held)) != has_route


@pytest.mark.parametrize(("path", "is_unproven"), [("/mnt/media", True), ("/mnt/media2", False)])
def test_mount_point_on_the_command_line_is_an_excuse(path, is_unproven):
    status = Status(commands=f"ExecStartPre={{ argv[]=/bin/mountpoint {path} ; }}")
    assert bool(reason(status=status, run=tried())) == is_unproven


@pytest.mark.parametrize(
    ("harmless", "expected"),
    [([str(BROKER)], f"the twin lacks {CORAL}"), ([str(BROKER), CORAL], None)],
)
def test_harmless_connection_does_not_hide_a_newly_held_device(harmless, expected):
    held = Held(frozenset({CORAL}), peers=frozenset({BROKER}))
    assert reason(run=tried(BROKER), held=held, harmless=harmless, is_container=True) == expected


def test_messages_of_systemd_do_not_displace_the_services_own_error():
    log = ["app: unknown directive", *["systemd: app.service: Failed"] * 5]
    assert own_fault(log) == log[0]
