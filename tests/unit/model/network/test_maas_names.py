"""Tests for which names survive when MAAS rewrites its zones."""

import pytest

from blackstart.model.network.maas_facts import DnsRecord
from blackstart.model.network.maas_names import is_generated_by_maas, is_in_maas_zone
from tests.support.sites.maas_site import RECORD

OWN = (
    ("www.lab.test", "CNAME", "box"),
    ("*.apps.lab.test", "A", "192.0.2.61"),
    ("k8s.lab.test", "NS", "box"),
    ("@.lab.test", "NS", "box"),
    ("old.lab.test", "A", "192.0.2.9"),
)
RECORDS = [
    RECORD,
    *(
        DnsRecord(fqdn=name, rrtype=kind, value=value, node=None, resource=1)
        for name, kind, value in OWN
    ),
]


@pytest.mark.parametrize("label", ["box", "eth0.box", "www", "shop.apps", "api.k8s", "192-0-2-61"])
def test_dns_name_backed_by_a_maas_record_counts_as_generated_by_maas(label: str) -> None:
    assert is_generated_by_maas(f"{label}.lab.test", ["192.0.2.61"], RECORDS)


@pytest.mark.parametrize("label", ["new", "old"])
def test_dns_name_added_or_changed_with_nsupdate_does_not_count_as_generated_by_maas(
    label: str,
) -> None:
    assert not is_generated_by_maas(f"{label}.lab.test", ["192.0.2.61"], RECORDS)


def test_only_dns_names_below_an_authoritative_maas_domain_count_as_in_a_maas_zone() -> None:
    domains = {"lab.test": True, "corp.lab.test": False}
    names = ["a.lab.test", "lab.test", "a.corp.lab.test", "example.org"]
    assert [it for it in names if is_in_maas_zone(it, domains)] == ["a.lab.test"]
