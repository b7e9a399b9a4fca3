"""Exchange a greeting and a farewell with a server. No dialogue logs in or transfers data.

An answer has no text of the server, because a greeting contains dates and versions.
"""

from __future__ import annotations

import re
import socket
import ssl
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import NamedTuple

from blackstart.observe.hoststate.agent.jobs import TIMED_OUT, Json
from blackstart.observe.hoststate.agent.json_types import Question
from blackstart.observe.hoststate.agent.web import MOST_BYTES, USER_AGENT


class HandshakeStep(NamedTuple):
    """A request, which is empty if the server speaks first.

    ``end`` matches once the reply is complete, and captures its status.
    """

    request: str
    end: str


class ProtocolHandshake(NamedTuple):
    """The harmless part of a protocol.

    Attributes:
        success: Matches the statuses of a working server.
        offers: Captures, in the last reply, the names of what the server must offer again.
        start_tls: The step that starts TLS. It is taken if the last reply matches ``tls_offer``.
        denial: Matches the statuses of a working server that does not admit this client.
        refusal: Matches the error statuses that ban tools count.
        is_counted: Whether a filter of fail2ban can count a session without a login or a mail.
        timeout_factor: How much longer than other servers this one may take to reply.
    """

    steps: tuple[HandshakeStep, ...]
    success: str = ""
    farewell: str = ""
    offers: str = ""
    start_tls: HandshakeStep | None = None
    tls_offer: str = ""
    denial: str = ""
    refusal: str = ""
    is_counted: bool = False
    timeout_factor: int = 1


def _http(request: str, *headers: str) -> tuple[HandshakeStep]:
    lines = (f"{request} HTTP/1.1", "Host: {host}", f"User-Agent: {USER_AGENT}", *headers)
    return (
        HandshakeStep("\r\n".join((*lines, "Connection: close\r\n\r\n")), r"\AHTTP/1\.\d (\d{3})"),
    )


_CODE = r"^(\d{3})(?: .*)?\r?\n"
"""Matches the last line of a reply. To speak before that line fails postscreen's pregreet test."""
_FIRST_WORD = r"\A(\S+)(?: .*)?\r?\n"
_IMAP_RESULT = r"^(a \w+|\* BYE).*\n"
_SIEVE_RESULT = r"^(OK|NO|BYE)\b.*\n"
_SMTP = ProtocolHandshake(
    (HandshakeStep("", _CODE),),
    success=r"2\d\d",
    farewell="QUIT\r\n",
    refusal=r"5\d\d",
    is_counted=True,
    timeout_factor=2,  # postscreen delays the greeting of a new client by 6 s
)
DIALOGUES = {
    "smtp": _SMTP,
    "esmtp": _SMTP._replace(
        steps=(*_SMTP.steps, HandshakeStep("EHLO localhost\r\n", _CODE)),
        tls_offer=r"^250[- ]STARTTLS\b",
        start_tls=HandshakeStep("STARTTLS\r\n", _CODE),
    ),
    # Dovecot can greet with OK while it waits for its auth process, but answers no command.
    "imap": ProtocolHandshake(
        (HandshakeStep("", r"\A(\* \w+).*\n"), HandshakeStep("a CAPABILITY\r\n", _IMAP_RESULT)),
        success=r"[*a] OK",
        farewell="a LOGOUT\r\n",
        tls_offer=r"^\* CAPABILITY .*\bSTARTTLS\b",
        start_tls=HandshakeStep("a STARTTLS\r\n", _IMAP_RESULT),
        is_counted=True,
    ),
    "pop3": ProtocolHandshake(
        (HandshakeStep("", _FIRST_WORD), HandshakeStep("CAPA\r\n", r"^(\.|-ERR).*\n")),
        success=r"\+OK|\.",
        farewell="QUIT\r\n",
        tls_offer=r"^STLS\b",
        start_tls=HandshakeStep("STLS\r\n", _FIRST_WORD),
        is_counted=True,
    ),
    "sieve": ProtocolHandshake(
        (HandshakeStep("", _SIEVE_RESULT), HandshakeStep("NOOP\r\n", _SIEVE_RESULT)),
        success="OK",
        farewell="LOGOUT\r\n",
        is_counted=True,
    ),
    # FEAT misleads: vsftpd can omit TLS that works, and Pure-FTPd lists TLS that is off.
    "ftp": ProtocolHandshake(
        (HandshakeStep("", _CODE),),
        success=r"2\d\d",
        farewell="QUIT\r\n",
        start_tls=HandshakeStep("AUTH TLS\r\n", _CODE),
    ),
    "rsync": ProtocolHandshake(
        (
            HandshakeStep("", _FIRST_WORD),
            HandshakeStep("@RSYNCD: 30.0\n#list\n", r"^(@RSYNCD: EXIT|@ERROR).*\n"),
        ),
        success="@RSYNCD:.*",
        offers=r"^(?=[^\t\n]{15,}\t)(\S+) *\t",
    ),
    "nut": ProtocolHandshake(
        (HandshakeStep("LIST UPS\n", r"^(END|ERR \S+).*\n"),),
        success="END",
        farewell="LOGOUT\n",
        offers=r"^(UPS \S+)",
    ),
    "mpd": ProtocolHandshake((HandshakeStep("", _FIRST_WORD),), success="OK", farewell="close\n"),
    # CUPS gets no TLS handshake, for which it would create a certificate.
    "ipp": ProtocolHandshake(_http("OPTIONS *"), success="200|426", denial="40[13]"),
    # Squid answers this itself with 501, before its access rules could log a denial.
    "squid": ProtocolHandshake(
        _http("OPTIONS *", "Max-Forwards: 0"), success="200|501", denial="40[37]"
    ),
    # The host is the name under which the proxy serves a page of its own.
    "proxy": ProtocolHandshake(_http("GET http://{host}/"), success="200", denial="40[137]"),
    "socks": ProtocolHandshake(
        (HandshakeStep("\5\1\0", r"(?s)\A\x05(.)"),), success="\0", denial="\xff"
    ),
    "tls": ProtocolHandshake(()),
}


class _ErrorReply(Exception):
    """The server has replied with a ``status`` other than that of success."""

    def __init__(self, status: str) -> None:
        super().__init__(status)
        self.status = status


def converse(
    connect: Callable[[], socket.socket],
    start_tls: Callable[[socket.socket], socket.socket],
    question: Question,
) -> Json:
    """Follow the dialogue of a question's protocol. Raises ``OSError`` and ``ValueError``."""
    dialogue = DIALOGUES[question["protocol"]]
    host = question.get("name") or question["address"]
    host = f"[{host}]" if ":" in host else host
    with ExitStack() as connections:
        try:
            connection = connections.enter_context(connect())
            connection.settimeout((connection.gettimeout() or 0) * dialogue.timeout_factor)
            reply = ""
            for step in dialogue.steps:
                reply = _exchange(connection, step, dialogue.success, host)
            offers = re.findall(dialogue.offers, reply, re.MULTILINE) if dialogue.offers else []
            if not question.get("tls") and _agrees_to_tls(connection, dialogue, reply):
                connection = connections.enter_context(start_tls(connection))
                offers.append("TLS")
            answer: Json = {"result": "accepted", "values": dict.fromkeys(offers, "offered")}
        except _ErrorReply as error:
            answer = _describe_error_reply(dialogue, error.status)
        except socket.timeout:  # it is not a TimeoutError in Python 3.9
            return {"error": TIMED_OUT}
        with suppress(OSError):
            _end_session(connection, dialogue.farewell)
    return answer


def _agrees_to_tls(connection: socket.socket, dialogue: ProtocolHandshake, reply: str) -> bool:
    """Request TLS if the last reply offers it, and return whether the handshake may begin."""
    if dialogue.start_tls is None or not re.search(dialogue.tls_offer, reply, re.MULTILINE):
        return False
    try:
        _exchange(connection, dialogue.start_tls, dialogue.success)
    except _ErrorReply:
        return False
    return True


def _exchange(connection: socket.socket, step: HandshakeStep, success: str, host: str = "") -> str:
    """Send a step's request, and return the complete reply."""
    if step.request:
        connection.sendall(step.request.format(host=host).encode())
    reply = ""
    while not (end := re.search(step.end, reply, re.MULTILINE)):
        if len(reply) > MOST_BYTES:
            raise ValueError(step.end)
        chunk = connection.recv(MOST_BYTES)
        if not chunk:
            raise OSError("the server closed the connection")
        reply += chunk.decode("latin-1")
    if not re.fullmatch(success, end[1]):
        raise _ErrorReply(end[1])
    return reply


def _describe_error_reply(dialogue: ProtocolHandshake, status: str) -> Json:
    if re.fullmatch(dialogue.denial, status):
        return {"result": "denied", "refused": True}
    is_refusal = re.fullmatch(dialogue.refusal, status) is not None
    return {"error": f"the server replies {status[:24]!a}", "refused": is_refusal}


def _end_session(connection: socket.socket, farewell: str) -> None:
    """Let the server close the connection. Ban tools count one that it logs as lost."""
    if farewell:
        connection.sendall(farewell.encode())
    elif isinstance(connection, ssl.SSLSocket):
        connection.unwrap()
        return
    else:
        connection.shutdown(socket.SHUT_WR)
    received = 0
    while received < MOST_BYTES and (chunk := connection.recv(MOST_BYTES)):
        received += len(chunk)
