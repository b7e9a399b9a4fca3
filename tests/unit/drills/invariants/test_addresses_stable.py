"""addresses-stable: MAC, address, DNS and certificate agree, with each other and with before."""

from ipaddress import ip_address

import pytest

from blackstart.drills.invariants import addresses_stable
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.addresses_stable import (
    BROKEN,
    CARRIED,
    INTERFACES,
    MAC,
    NAME,
    VERIFIED,
    agent,
    both,
)
from tests.support.invariants.drill_evidence import good, lost, put, seen, site

FAIL, UNPROVEN = Verdict.FAIL, Verdict.UNPROVEN


def box(evidence: DrillEvidence) -> Judgement:
    judged = {item.target: item for item in addresses_stable().judge(evidence)}
    assert set(judged) == {"box", "far"}
    assert judged["far"].verdict is Verdict.PASS
    return judged["box"]


def test_stable_address_check_passes_when_mac_ip_dns_and_certificate_agree() -> None:
    judged = box(good())
    assert judged.verdict is Verdict.PASS
    assert judged.reason == (
        f"{MAC} has 192.0.2.61; DNS agrees for box.lab.test; certificate api verified"
    )


@pytest.mark.parametrize(
    "interfaces",
    [
        seen({MAC.upper(): ("192.0.2.61",)}),
        seen({MAC: ("192.0.2.61/24",)}),
        seen({MAC: ("192.0.2.61",), "02:42:00:00:00:01": ("172.17.0.1",)}),
    ],
    ids=["capitals", "with its prefix", "beside a bridge of docker"],
)
def test_stable_address_check_passes_when_the_same_mac_or_ip_is_written_differently(
    interfaces: object,
) -> None:
    assert box(put(good(), "after", INTERFACES, interfaces)).verdict is Verdict.PASS


@pytest.mark.parametrize("name", BROKEN)
def test_stable_address_check_fails_when_a_guest_address_changed_after_the_fault(name: str) -> None:
    evidence, said = BROKEN[name]
    judged = box(evidence)
    assert (judged.verdict, judged.reason) == (FAIL, said)


UNKNOWN = {
    "agent silent": (
        put(good(), "after", INTERFACES, lost("agent of box", "not running")),
        "the NICs of box could not be read: not running (agent of box)",
    ),
    "not read": (
        put(good(), "after", "guests.box", None),
        "the NICs of box could not be read: no data was collected",
    ),
    "not read before": (
        put(good(), "before", INTERFACES, lost()),
        "the NICs of box before the fault could not be read: no answer (read)",
    ),
    "elsewhere before already": (
        both(INTERFACES, agent("192.0.2.220")),
        f"{MAC} had 192.0.2.220 before the fault, but the inventory declares 192.0.2.61",
    ),
    "DNS silent": (
        put(good(), "after", NAME, lost("dns ns", "timeout")),
        "the answer of DNS server ns for box.lab.test could not be read: timeout (dns ns)",
    ),
    "endpoint silent": (
        put(good(), "after", CARRIED, lost("tls api", "refused")),
        "the addresses in certificate api could not be read: refused (tls api)",
    ),
    "verification not tried": (
        put(good(), "after", VERIFIED, lost("tls api", "refused")),
        "the validity of certificate api could not be read: refused (tls api)",
    ),
    "certificate not looked at": (
        put(good(), "after", "certificates.api", None),
        "the addresses in certificate api could not be read: no data was collected; "
        "the validity of certificate api could not be read: no data was collected",
    ),
    "certificate wrong before already": (
        both(VERIFIED, seen(False, "tls api")),
        "certificate api failed verification before the fault (tls api)",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_stable_address_check_is_unproven_when_address_data_is_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    judged = box(evidence)
    assert (judged.verdict, judged.reason) == (UNPROVEN, said)


def test_stable_address_check_is_unproven_when_no_running_guest_is_declared() -> None:
    inventory = site(guests={}, dns=None, compose={}, certificates={})
    (judged,) = addresses_stable().judge(good(inventory=inventory))
    assert (judged.verdict, judged.target) == (UNPROVEN, "home")


@pytest.mark.parametrize(
    ("names", "answers", "verdict"),
    [
        (["unknown.lab.test"], {}, "pass"),
        (["six.lab.test"], {}, "pass"),
        (["box.lab.test"], {"second/box.lab.test": seen(("192.0.2.9",))}, "fail"),
    ],
)
def test_stable_address_check_fails_when_a_second_dns_server_returns_the_wrong_ip_for_a_guest(
    names, answers, verdict
):
    inventory = site()
    six = inventory.dns.names["box.lab.test"].model_copy(
        update={"addresses": (ip_address("fd00::1"),)}
    )
    servers = dict.fromkeys(("ns", "second"), inventory.dns.servers["ns"])
    dns = inventory.dns.model_copy(
        update={"names": inventory.dns.names | {"six.lab.test": six}, "servers": servers}
    )
    guests = inventory.guests | {"box": inventory.guests["box"].model_copy(update={"names": names})}
    evidence = good(inventory=inventory.model_copy(update={"dns": dns, "guests": guests}))
    for key, answer in answers.items():
        evidence = put(evidence, "after", f"names.{key}", answer)
    assert box(evidence).verdict == verdict
