"""A management controller that speaks IPMI 2.0 and gives the answers that a test wrote down.

pyghmi's own server, in a process of its own, as it keeps sessions and sockets for all of its
process. Started as a program it reads the answers from its arguments, and prints each request to
the chassis.
"""

import json
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

lazy from pyghmi.ipmi.bmc import Bmc as Server
lazy from pyghmi.ipmi.private.serversession import ServerSession

USER, PASSWORD = "ops", "correct-horse"
STATUS, CONTROL, PRIVILEGE = "0/1", "0/2", "6/59"
"""Requests as network function and command: Get Chassis Status, Chassis Control, Set Session
Privilege Level."""
SHA1, INVALID_ALGORITHM = 1, 4

Answers = Mapping[str, Sequence[int] | None]
"""The completion code and the data for a request; ``None``: no answer."""


@dataclass
class Bmc:
    """A running one, and the chassis requests that arrived."""

    port: int
    program: subprocess.Popen[str]
    asked: list[tuple[str, list[int]]] = field(default_factory=list)

    def end(self) -> None:
        """Stop it, and read what it was asked."""
        self.program.terminate()
        lines = self.program.communicate(timeout=30)[0].splitlines()
        self.asked += [(name, data) for name, data in map(json.loads, lines)]


@contextmanager
def answering(answers: Answers) -> Iterator[Bmc]:
    """A controller on loopback; ``asked`` is filled when it has ended."""
    words = [sys.executable, "-P", str(Path(__file__)), json.dumps(dict(answers))]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as program:
        assert program.stdout is not None
        bmc = Bmc(int(program.stdout.readline()), program)
        try:
            yield bmc
        finally:
            if program.poll() is None:
                bmc.end()


def serve(answers: Answers) -> None:
    """Answer until the process is stopped."""
    plain, opened = (
        ServerSession.handle_client_request,
        ServerSession.create_open_session_response,
    )

    def open_session(session: Any, request: Sequence[int]) -> bytearray:
        """It knows SHA-1 only, and does not say so."""
        if request[12] == SHA1:
            return opened(session, request)
        return bytearray([request[0], INVALID_ALGORITHM, 0, 0, *request[4:8]])

    def handle(session: Any, request: dict[str, Any]) -> None:
        name = f"{request['netfn']}/{request['command']}"
        if request["netfn"] == 0:  # not those of the session itself
            print(json.dumps([name, list(request["data"])]), flush=True)
        if name not in answers:
            plain(session, request)
            return
        answer = answers[name]
        if answer is not None:
            session.send_ipmi_response(code=answer[0], data=list(answer[1:]))

    ServerSession.handle_client_request = handle
    ServerSession.create_open_session_response = open_session
    server = Server({USER: PASSWORD}, port=0, address="::ffff:127.0.0.1")
    server.port = server.serversocket.getsockname()[1]
    print(server.port, flush=True)
    server.listen()


if __name__ == "__main__":
    serve(json.loads(sys.argv[1]))
