"""The replies of DNS, MQTT, SMB and TLS servers, as the agent reports them."""

import socket
from types import SimpleNamespace

import dns.message
import dns.rcode
import dns.rrset
import pytest

from blackstart.observe.hoststate.agent.protocols import ask
from blackstart.observe.hoststate.subjects.answers import parse_answer


def resolve(*records, code="NOERROR", kind="A", **question):
    """Query a server that replies with these ``(TYPE, VALUE)`` records."""

    def exchange(address, port, data, _timeout_s):
        query = dns.message.from_wire(data)
        assert (address, port) == ("192.0.2.53", 53)
        assert query.question[0].to_text() == f"nas.lan. IN {kind}"
        response = dns.message.make_response(query)
        response.set_rcode(dns.rcode.from_text(code))
        response.answer += [dns.rrset.from_text("nas.lan.", 60, "IN", *row) for row in records]
        return response.to_wire()

    question |= {"protocol": "dns", "address": "192.0.2.53", "port": 53}
    question |= {"name": "nas.lan", "path": kind}
    return ask(question, SimpleNamespace(exchange=exchange), 30)


def converse(protocol, reply, **question):
    """Return the answer of a server that sends ``reply`` and closes, and what it has received."""
    client, server = socket.socketpair()
    with server:
        server.sendall(reply)
        server.shutdown(socket.SHUT_WR)
        question |= {"protocol": protocol, "address": "192.0.2.1", "port": 1}
        answer = ask(question, SimpleNamespace(connect=lambda *_: client), 30)
        client.close()
        return parse_answer(answer), server.recv(1 << 16)


@pytest.mark.parametrize(
    ("records", "code", "result", "is_refused"),
    [
        ([("A", "192.0.2.7")], "NOERROR", "NOERROR", False),
        ([], "NOERROR", "NOERROR without a record", False),
        ([], "NXDOMAIN", "NXDOMAIN", False),
        ([], "REFUSED", "REFUSED", True),
        ([], "YXDOMAIN", "code 6", False),
    ],
)
def test_dns_reply_is_named_by_its_response_code(records, code, result, is_refused):
    answer = parse_answer(resolve(*records, code=code))

    assert (answer.result, answer.refused) == (result, is_refused)


def test_dns_digest_depends_on_the_addresses_but_not_on_their_order():
    def digest(*addresses):
        return parse_answer(resolve(*(("A", address) for address in addresses))).digest

    assert digest("192.0.2.7", "192.0.2.8") == digest("192.0.2.8", "192.0.2.7")
    assert digest("192.0.2.7") != digest("192.0.2.8")
    assert digest() == ""


def test_dns_addresses_are_reported_only_on_request():
    records = ("CNAME", "box.lan."), ("AAAA", "2001:db8::7"), ("A", "192.0.2.7")

    assert "addresses" not in resolve(*records, kind="AAAA")
    assert resolve(*records, wants_addresses=True)["addresses"] == ["192.0.2.7", "2001:db8::7"]


@pytest.mark.parametrize(
    ("protocol", "reply", "is_refused"),
    [
        ("mqtt", b"\x20\2\0\0", False),
        ("mqtt", b"\x20\2\0\3", False),
        ("mqtt", b"\x20\2\0\4", True),
        ("mqtt", b"\x20\2\0\5", True),
        ("smb", b"\0\0\0\x40\xfe", False),
        ("smb", b"\x83\0\0\1\x81", True),
    ],
)
def test_rejected_login_or_address_counts_as_a_refusal(protocol, reply, is_refused):
    assert converse(protocol, reply)[0].refused is is_refused


@pytest.mark.parametrize(("code", "disconnects"), [(b"\0", True), (b"\5", False)])
def test_mqtt_client_disconnects_only_from_an_accepted_session(code, disconnects):
    assert converse("mqtt", b"\x20\2\0" + code)[1].endswith(b"\xe0\0") is disconnects


def test_reply_in_another_protocol_is_malformed():
    assert converse("mqtt", b"HTTP/1.1 400")[0].error == "the reply is malformed"


def test_connect_sends_nothing():
    answer, received = converse("connect", b"")

    assert (answer.result, received) == ("accepted", b"")


@pytest.mark.parametrize(("is_container", "is_refused"), [(False, True), (True, False)])
def test_closed_connection_is_a_refusal_unless_a_port_forwarder_may_have_closed_it(
    is_container, is_refused
):
    answer, _ = converse("http", b"", container=is_container)

    assert answer.error.startswith("remote end closed")
    assert answer.refused is is_refused


def test_plain_server_on_a_tls_port_is_a_tls_error():
    client, server = socket.socketpair()
    with client, server:
        server.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        question = {"protocol": "http", "address": "192.0.2.1", "port": 443, "tls": True}
        answer = ask(question, SimpleNamespace(connect=lambda *_: client), 30)

    assert parse_answer(answer).error.startswith("TLS: ")
