"""One server's round of questions: polite, and short when nobody answers."""

from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.dns_queries import query_declared_names, skipped_queries
from tests.support.servers.fake_dns import NAMES, Clock, Server

ADDRESS = "10.0.0.1"
SITE = Inventory.model_validate(
    {
        "site": "lab",
        "domain": "lab.test",
        "nodes": {"pve1": {"address": "10.0.0.11"}},
        "guests": {
            name: {
                "vmid": vmid,
                "kind": "qemu",
                "node": "pve1",
                "address": f"10.0.0.{vmid - 100}",
                "mac": f"bc:24:11:00:00:{vmid - 100:02}",
                "names": names,
            }
            for name, vmid, names in (("named", 101, [NAMES[0]]), ("nameless", 102, []))
        },
        "dns": {
            "servers": {"maas": {"address": "10.0.0.53"}},
            "names": {name: {"addresses": [ADDRESS]} for name in NAMES},
        },
    }
)


def test_every_name_is_asked_at_no_more_than_five_a_second() -> None:
    server, clock = Server({*NAMES, ADDRESS}), Clock()
    answers = query_declared_names(SITE, "maas", server, clock)
    assert set(answers.names) == {f"maas/{name}" for name in NAMES}
    assert server.asked == [("10.0.0.53", subject) for subject in (*NAMES, ADDRESS)]
    assert clock.slept == [0.2] * (len(server.asked) - 1)


def test_the_address_of_a_guest_that_has_names_is_asked_for_them() -> None:
    answers = query_declared_names(SITE, "maas", Server({*NAMES, ADDRESS}), Clock())
    assert set(answers.reverse) == {f"maas/{ADDRESS}"}
    assert answers.reverse[f"maas/{ADDRESS}"].value == (NAMES[0],)


def test_without_a_pause_nobody_sleeps() -> None:
    clock = Clock()
    query_declared_names(SITE, "maas", Server(set()), clock, pause_s=0.0)
    assert clock.slept == []


def test_a_silent_server_is_not_asked_the_rest() -> None:
    server = Server(set())
    answers = query_declared_names(SITE, "maas", server, Clock())
    assert len(server.asked) == 2
    assert set(answers.names) == {f"maas/{name}" for name in NAMES}
    assert all(not answer.known for answer in answers.names.values())
    for last in (answers.names[f"maas/{NAMES[-1]}"], answers.reverse[f"maas/{ADDRESS}"]):
        assert "did not answer the previous 2 queries" in str(last.error)


def test_one_lost_answer_does_not_silence_a_server() -> None:
    server = Server({*NAMES, ADDRESS} - {NAMES[1]})
    query_declared_names(SITE, "maas", server, Clock())
    assert len(server.asked) == len(NAMES) + 1


def test_a_round_that_did_not_end_leaves_an_error_for_each_name() -> None:
    answers = skipped_queries(SITE, "maas", "too late")
    both = {**answers.names, **answers.reverse}
    assert {answer.error for answer in both.values()} == {"too late"}
    assert len(both) == len(NAMES) + 1
