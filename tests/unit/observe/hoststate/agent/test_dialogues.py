"""Greetings are exchanged politely, and compared without dates and versions."""

import socket
import ssl

import pytest

from blackstart.observe.hoststate.agent.dialogues import DIALOGUES
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport, ask
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import ServiceProbeExchange, ServiceProbeRequest
from blackstart.observe.hoststate.subjects.answers import parse_answer
from tests.support.servers.tls_server import Authority
from tests.support.states.host_states import state
from tests.unit.observe.hoststate.agent import greeting_server as recorded
from tests.unit.observe.hoststate.agent.greeting_server import HANDSHAKE, replay

HEALTHY = [
    ("smtp", recorded.POSTFIX, []),
    ("smtp", recorded.POSTSCREEN, []),
    ("esmtp", recorded.EXIM, ["TLS"]),
    ("imap", recorded.IMAP, ["TLS"]),
    ("imap", [HANDSHAKE, *recorded.IMAP[1:4], *recorded.IMAP[-2:]], []),
    ("pop3", recorded.POP3, ["TLS"]),
    ("sieve", recorded.SIEVE, []),
    ("ftp", recorded.PURE_FTPD, []),
    ("rsync", recorded.RSYNC, ["backup", "a-very-long-module-name"]),
    ("nut", recorded.NUT, ["UPS ups"]),
    ("mpd", recorded.MPD, []),
    ("ipp", recorded.CUPS, []),
    ("squid", recorded.SQUID, []),
    ("proxy", recorded.TINYPROXY, []),
    ("socks", recorded.SOCKS, []),
    ("tls", [HANDSHAKE, ""], []),
]


@pytest.fixture(scope="module")
def greet(tmp_path_factory):
    directory = tmp_path_factory.mktemp("tls")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(Authority.make(directory).issue(directory))

    def greet(protocol, script):
        with replay(script, context) as port:
            return send(protocol, port, 30, tls=script[0] is HANDSHAKE)

    return greet


def send(protocol, port, timeout_s, *, tls=False):
    question = ServiceProbeRequest(
        id="q",
        protocol=protocol,
        endpoint="25/tcp",
        owner="server.service",
        address="127.0.0.1",
        port=port,
        tls=tls,
        name="tinyproxy.stats" if protocol == "proxy" else "",
    )
    answer = parse_answer(ask(question.model_dump(), DirectSocketTransport(), timeout_s))
    return ServiceProbeExchange(question=question, answer=answer)


def changes(before, after):
    return compare(state(answers={"q": before}), state(answers={"q": after}))


def replaced(script, old, new):
    assert any(old in text for text in script if isinstance(text, str))
    return [text.replace(old, new) if isinstance(text, str) else text for text in script]


def test_every_dialogue_has_a_recording():
    assert {protocol for protocol, _, _ in HEALTHY} == {*DIALOGUES}


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(("protocol", "script", "offers"), HEALTHY, ids=[row[0] for row in HEALTHY])
def test_working_server_gets_the_whole_dialogue_and_is_accepted(greet, protocol, script, offers):
    answer = greet(protocol, script).answer
    assert (answer.result, [*answer.values], answer.refused) == ("accepted", offers, False)
    assert (answer.certificate is not None) == (HANDSHAKE in script)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("protocol", "script", "old", "new"),
    [
        ("esmtp", recorded.EXIM, "4.96 Thu, 31 Dec 2026", "4.98 Fri, 01 Jan 2027"),
        ("imap", recorded.IMAP, "IMAP4rev1 IDLE", "IMAP4rev2"),
        ("ftp", recorded.PURE_FTPD, "06:31", "07:00"),
        ("rsync", recorded.RSYNC, "32.0 sha512 sha256 sha1 md5 md4\n", "31.0\nup\t3 days\n\n"),
        ("rsync", recorded.RSYNC, "@RSYNCD: EXIT", "added          \t\n@RSYNCD: EXIT"),
        ("mpd", recorded.MPD, "0.23.5", "0.24.0"),
        ("squid", recorded.SQUID, "501 Not Implemented", "200 OK"),
    ],
)
def test_new_date_version_or_offer_is_not_reported(greet, protocol, script, old, new):
    found = changes(greet(protocol, script), greet(protocol, replaced(script, old, new)))
    assert (found.lost, found.warnings, found.compared) == ((), (), {"answer": 1})


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("protocol", "script", "text"),
    [
        ("smtp", ["", "421 Too much load; please try again later\r\n"], "replies '421'"),
        ("smtp", ["", ""], "closed the connection"),
        ("smtp", ["", "x" * 70_000], "malformed"),
        (
            "esmtp",
            [*recorded.EXIM[:5], "454 TLS currently unavailable\r\n", *recorded.EXIM[-2:]],
            "with TLS, and now without TLS",
        ),
        (
            "imap",
            [
                *("", "* OK Waiting for authentication process to respond..\r\n"),
                *("a CAPABILITY", "* BYE Auth process broken\r\n"),
            ],
            "replies '* BYE'",
        ),
        (
            "pop3",
            [*replaced(recorded.POP3[:4], "STLS\r\n", ""), *recorded.POP3[-2:]],
            "without TLS",
        ),
        ("pop3", ["", "-ERR Auth process broken\r\n"], "replies '-ERR'"),
        ("sieve", ["", 'BYE "Auth process broken"\r\n'], "replies 'BYE'"),
        ("ftp", ["", "500 OOPS: vsftpd: not found: directory\r\n"], "replies '500'"),
        ("rsync", replaced(recorded.RSYNC, "backup ", "other  "), "without backup"),
        ("nut", replaced(recorded.NUT, "UPS ups", "UPS new"), "without UPS ups"),
        ("mpd", ["", "ACK [5@0] {} error\n"], "replies 'ACK'"),
        ("ipp", replaced(recorded.CUPS, "200 OK", "503 Service Unavailable"), "replies '503'"),
        ("proxy", replaced(recorded.TINYPROXY, "200", "407"), "and now denied"),
        ("socks", [recorded.SOCKS[0], "\5\xff"], "and now denied"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_error_or_missing_offer_is_a_loss(greet, protocol, script, text):
    healthy = next(script for name, script, _ in HEALTHY if name == protocol)
    (loss,) = changes(greet(protocol, healthy), greet(protocol, script)).lost
    assert text in loss.text


@pytest.mark.parametrize("tls", [False, True])
def test_server_that_listens_and_never_greets_is_a_loss(greet, tls):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        silent = send("smtp", listener.getsockname()[1], 0.05, tls=tls)
    assert silent.answer.error == TIMED_OUT
    assert len(changes(greet("smtp", recorded.POSTFIX), silent).lost) == 1


def test_smtp_rejection_gets_a_farewell_and_is_neither_repeated_nor_counted_as_an_answer(greet):
    rejected = greet("smtp", replaced(recorded.POSTFIX, "220 ", "554 "))
    assert rejected.answer.refused
    found = changes(rejected, rejected)
    assert (found.lost, found.compared, len(found.uncompared)) == ((), {}, 1)
