"""A loopback server that replays the replies of Debian's daemons, and the recordings of those."""

import select
import socket
import threading
from contextlib import contextmanager, suppress

HANDSHAKE = object()
"""In a script, the place of a TLS handshake."""
SILENCE = object()
"""In a script, a moment in which the client must not speak."""

# A script alternates between the start of an expected request, or "" for none, and the reply.
POSTFIX = ["", "220 lab.home.arpa ESMTP Postfix (Debian)\r\n", "QUIT\r\n", "221 2.0.0 Bye\r\n"]
POSTSCREEN = ["", "220-lab.home.arpa ESMTP Postfix (Debian)\r\n", SILENCE, *POSTFIX[1:]]
EXIM = [
    *("", "220 lab.home.arpa ESMTP Exim 4.96 Thu, 31 Dec 2026 06:30:37 +0000\r\n"),
    "EHLO localhost\r\n",
    "250-lab.home.arpa Hello localhost [127.0.0.1]\r\n250-STARTTLS\r\n250-PRDR\r\n250 HELP\r\n",
    *("STARTTLS\r\n", "220 TLS go ahead\r\n", HANDSHAKE, ""),
    *("QUIT\r\n", "221 lab.home.arpa closing connection\r\n"),
]
IMAP = [
    *("", "* OK [CAPABILITY IMAP4rev1 IDLE STARTTLS AUTH=PLAIN] Dovecot (Debian) ready.\r\n"),
    "a CAPABILITY\r\n",
    "* CAPABILITY IMAP4rev1 IDLE STARTTLS AUTH=PLAIN\r\na OK Pre-login capabilities listed.\r\n",
    *("a STARTTLS\r\n", "a OK Begin TLS negotiation now.\r\n", HANDSHAKE, ""),
    *("a LOGOUT\r\n", "* BYE Logging out\r\na OK Logout completed.\r\n"),
]
POP3 = [
    *("", "+OK Dovecot (Debian) ready.\r\n"),
    *("CAPA\r\n", "+OK\r\nCAPA\r\nTOP\r\nUIDL\r\nSTLS\r\nUSER\r\nSASL PLAIN\r\n.\r\n"),
    *("STLS\r\n", "+OK Begin TLS negotiation now.\r\n", HANDSHAKE, ""),
    *("QUIT\r\n", "+OK Logging out\r\n"),
]
SIEVE = [
    *("", '"IMPLEMENTATION" "Dovecot (Debian) Pigeonhole"\r\nOK "Dovecot (Debian) ready."\r\n'),
    *("NOOP\r\n", 'OK "NOOP Completed"\r\n', "LOGOUT\r\n", 'OK "Logout completed."\r\n'),
]
PURE_FTPD = [
    "",
    (
        "220---------- Welcome to Pure-FTPd [privsep] [TLS] ----------\r\n"
        "220-Local time is now 06:31. Server port: 21.\r\n"
        "220 You will be disconnected after 15 minutes of inactivity.\r\n"
    ),
    *("AUTH TLS\r\n", "500 This security scheme is not implemented\r\n"),
    *("QUIT\r\n", "221-Goodbye. You uploaded 0 and downloaded 0 kbytes.\r\n221 Logout.\r\n"),
]
RSYNC = [
    *("", "@RSYNCD: 32.0 sha512 sha256 sha1 md5 md4\n"),
    *("@RSYNCD: 30.0\n#list\n", "backup         \t\na-very-long-module-name\tx\n@RSYNCD: EXIT\n"),
]
NUT = [
    *("LIST UPS\n", 'BEGIN LIST UPS\nUPS ups "Description unavailable"\nEND LIST UPS\n'),
    *("LOGOUT\n", "OK Goodbye\n"),
]
MPD = ["", "OK MPD 0.23.5\n", "close\n", ""]
CUPS = ["OPTIONS * HTTP/1.1\r\nHost: 127.0.0.1\r\n", "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"]
SQUID = [
    (
        "OPTIONS * HTTP/1.1\r\nHost: 127.0.0.1\r\nUser-Agent: blackstart (read-only check)\r\n"
        "Max-Forwards: 0\r\n"
    ),
    "HTTP/1.1 501 Not Implemented\r\nServer: squid/5.7\r\n\r\n",
]
TINYPROXY = [
    "GET http://tinyproxy.stats/ HTTP/1.1\r\n",
    "HTTP/1.1 200 Statistic requested\r\nServer: tinyproxy/1.11.1\r\n\r\n",
]
SOCKS = ["\5\1\0", "\5\0"]


@contextmanager
def replay(script, context=None):
    """Yield the port of a server for one session, and fail if the client leaves the script."""
    deviations = []

    def serve():
        connection = listener.accept()[0]
        try:
            connection.settimeout(30)
            for expected, reply in zip(script[::2], script[1::2], strict=True):
                if expected is HANDSHAKE:
                    connection = context.wrap_socket(connection, server_side=True)
                elif expected is SILENCE:
                    if select.select([connection], [], [], 0.05)[0]:
                        deviations.append("the client spoke before its turn")
                elif expected and not (request := connection.recv(4096).decode()).startswith(
                    expected
                ):
                    deviations.append(f"{request!r} in place of {expected!r}")
                connection.sendall(reply.encode("latin-1"))
            with suppress(OSError):
                connection.shutdown(socket.SHUT_WR)
        except OSError as error:
            deviations.append(error)
        finally:
            connection.close()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30)
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            thread.join()
    assert deviations == []
