"""One IPMI session in a process of its own: one request, or a machine's serial console.

pyghmi keeps its sessions, sockets and an I/O thread for the whole process: two threads that ask the
same controller end each other's session. A process for each request separates them, and can be
stopped. It imports nothing of blackstart, so that it starts quickly.

Standard input is a JSON object (``IpmiRequest``), and so is the last line of standard output
(``IpmiResult``). With the argument ``console`` the first input line is an ``IpmiLogin``, and the
console (Serial over LAN, IPMI 2.0, section 15) goes to standard output until standard input is
closed, also because the caller has died.
"""

import json
import select
import sys
import time
from contextlib import suppress
from typing import Any, Literal, TypedDict

lazy from pyghmi.exceptions import IpmiException
lazy from pyghmi.ipmi.console import Console
lazy from pyghmi.ipmi.private import session as library
lazy from pyghmi.ipmi.private.session import Session

POLL_S = 0.5


class IpmiLogin(TypedDict):
    """The address of a BMC, and an account on it."""

    address: str
    port: int
    user: str
    password: str


class IpmiRequest(IpmiLogin):
    """One IPMI request, with the login for it.

    ``once`` forbids retries, for commands that would take effect twice. ``packet_s`` is the timeout
    of each login packet, and ``answer_s`` that of a ``once`` request.
    """

    level: int
    netfn: int
    command: int
    data: list[int]
    once: bool
    packet_s: float
    answer_s: float


class IpmiResult(TypedDict, total=False):
    """The result of a request. On failure, ``failed`` names the step, and ``said`` has the reason
    if the BMC gave one. Otherwise ``code`` is the completion code (0 is success), and ``data`` is
    the rest of the response.
    """

    failed: Literal["login", "request"]
    said: str
    code: int
    data: list[int]


def answer_request() -> None:
    """Read a request from standard input, send it to the BMC, and print the result as JSON."""
    request: IpmiRequest = json.load(sys.stdin)
    print("\n" + json.dumps(_send(request)), flush=True)


def _send(request: IpmiRequest) -> IpmiResult:
    library.initialtimeout = request["packet_s"]
    try:
        # In bytes: pyghmi does not recognise its own sessions by text.
        session = library.Session(
            bmc=request["address"],
            port=request["port"],
            userid=request["user"].encode(),
            password=request["password"].encode(),
            privlevel=request["level"],
            keepalive=False,
        )
    except IpmiException as error:
        return {"failed": "login", "said": _error_text(error)}
    try:
        answer = (
            _send_once(library, session, request)
            if request["once"]
            else _send_with_retries(session, request)
        )
    except IpmiException as error:
        return {"failed": "request", "said": _error_text(error)}
    if answer is None or "code" not in answer or answer["code"] > 0xFF:
        return {"failed": "request", "said": ""}
    with suppress(IpmiException):
        session.logout()
    said = library.get_ipmi_error(answer) or ""
    return {"code": answer["code"], "data": list(answer.get("data", ())), "said": said}


def _error_text(error: Exception) -> str:
    return "" if error.args in ((), (None,)) else str(error)


def _send_with_retries(session: Any, request: IpmiRequest) -> Any:
    """Send a request and return the response. pyghmi retries a lost request or login."""
    return session.raw_command(request["netfn"], request["command"], data=request["data"])


def _send_once(library: Any, session: Any, request: IpmiRequest) -> Any:
    """Send a request exactly once, and return the response or ``None``.

    pyghmi 1.6 resends a command whose response was lost, which can cut the power twice.
    Its ``retry=False`` needs a callback.
    """
    answers: list[Any] = []
    session.raw_command(
        request["netfn"],
        request["command"],
        data=request["data"],
        retry=False,
        callback=answers.append,
    )
    until = time.monotonic() + request["answer_s"]
    while not answers and (left := until - time.monotonic()) > 0:
        library.Session.wait_for_rsp(timeout=left)
    session.incommand = False  # With a callback the caller must clear this, or the logout waits.
    return answers[0] if answers else None


def record_console() -> None:
    """Copy the serial console to standard output. If it ends early, exit with the reason."""
    login: IpmiLogin = json.loads(sys.stdin.readline())
    errors: list[str] = []

    def write_console_output(data: Any) -> None:
        if isinstance(data, dict):
            errors.append(str(data.get("error", data)))
        else:
            sys.stdout.buffer.write(data if isinstance(data, bytes) else str(data).encode())
            sys.stdout.buffer.flush()

    console = Console(
        bmc=login["address"],
        port=login["port"],
        userid=login["user"].encode(),
        password=login["password"].encode(),
        iohandler=write_console_output,
        force=False,  # a person may be using it
    )
    while not errors and not select.select([sys.stdin], [], [], 0)[0]:
        Session.wait_for_rsp(timeout=POLL_S)
    if errors:
        sys.exit(errors[0])
    console.close()


if __name__ == "__main__":
    if sys.argv[1:] == ["console"]:
        record_console()
    else:
        answer_request()
