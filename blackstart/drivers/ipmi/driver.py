"""Power control over IPMI 2.0 (RMCP+). Each request runs in a subprocess (``session.py``)."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO

from blackstart.drivers.base import BackOn, PowerState
from blackstart.drivers.ipmi.session import IpmiLogin, IpmiRequest, IpmiResult
from blackstart.drivers.timeouts import call_with_timeout
from blackstart.errors import (
    NotOffered,
    Rejected,
    TimedOut,
    Unreachable,
    UsageError,
    missing_dependency_error,
)
from blackstart.model.results.cause import FindingRootCause
from blackstart.pace import paced
from blackstart.runtime.redaction import drop_partial_line, redact

PACKET_S = min(paced(1.5), 3.0)
"""The timeout of each login packet. With a longer one, pyghmi drops responses that came in time."""
ANSWER_S = paced(8.0)
OPERATION_S = paced(20.0)
GRACE_S = paced(5.0)
LONGEST_PASSWORD = 20
"""The longest IPMI password in bytes (IPMI 2.0, section 22.30)."""
OPERATOR = 3
CHASSIS, STATUS, CONTROL = 0x00, 0x01, 0x02
OFF, ON, CYCLE = 0x00, 0x01, 0x02
IS_ON = 0x01
# Get Chassis Status, byte 2: with any of these bits, a machine that reports "on" is not running.
# 0x08 (power fault) is left out, because a machine with a second power supply keeps running.
CONTRADICTIONS = {
    0x02: "a power overload shut the machine down",
    0x04: "an open chassis keeps the machine off",
    0x10: "the last power command failed",
}
POLICIES = {0: "AlwaysOff", 1: "LastState", 2: "AlwaysOn"}
"""The restore policy in bits 5 and 6 of the same byte, by its Redfish name."""
PRIVILEGE = ("privilege", "Invalid role")
LOGIN = ("password", "Unauthorized name", "integrity", "username length")
"""Fragments by which pyghmi's errors are classified as a missing privilege or a failed login."""
# -P: the modules beside session.py have the same names as modules of the standard library.
_SESSION = (sys.executable, "-P", str(Path(__file__).with_name("session.py")))


@dataclass(frozen=True, slots=True)
class IpmiEndpoint:
    """The address and login of one machine's IPMI BMC."""

    address: str
    port: int
    user: str
    password: str = field(repr=False)

    def __str__(self) -> str:
        return f"{self.address} port {self.port}"

    def login_as_dict(self) -> IpmiLogin:
        """Return the login in the form that the subprocess reads from its standard input."""
        return IpmiLogin(
            address=self.address, port=self.port, user=self.user, password=self.password
        )


class IpmiPowerDriver:
    """A ``PowerControl`` for the hosts that have an IPMI BMC."""

    def __init__(self, endpoints: Mapping[str, IpmiEndpoint]) -> None:
        """Raise ``UsageError`` if pyghmi is missing, or if a password is too long for IPMI."""
        if endpoints and find_spec("pyghmi") is None:
            raise missing_dependency_error(ModuleNotFoundError(name="pyghmi")) or UsageError(
                "no pyghmi"
            )
        for host, endpoint in endpoints.items():
            if len(endpoint.password.encode()) > LONGEST_PASSWORD:
                raise UsageError(
                    f"the password of nodes.{host}.ipmi has more than {LONGEST_PASSWORD} bytes, "
                    "which IPMI 2.0 does not allow; use the password that is set on the BMC"
                )
        self._endpoints = dict(endpoints)

    def supports(self, host: str) -> bool:
        """Return whether the inventory declares an IPMI BMC for this host."""
        return host in self._endpoints

    def by_protocol(self, host: str) -> Mapping[str, IpmiPowerDriver]:
        """Return this driver under the name ``ipmi``, if it supports the host."""
        return {"ipmi": self} if self.supports(host) else {}

    def state(self, host: str) -> PowerState:
        """Return ``on`` or ``off``. Raises ``Rejected`` if the BMC reports "on" with a fault."""
        status = self._read_status(host)
        if not status & IS_ON:
            return "off"
        why = [words for bit, words in CONTRADICTIONS.items() if status & bit]
        if why:
            raise self._rejection(
                host,
                f"reports that the power is on, but also that {' and '.join(why)}",
                f"inspect {host}, then clear the fault or reset the BMC",
            )
        return "on"

    def power_cycle(self, host: str) -> None:
        """Cut the power and restore it with one command, which is sent only once. Raises
        ``Rejected`` if the BMC refuses, and ``Unreachable`` without a response, in which case the
        power may have been cut.
        """
        self._send_control(host, CYCLE)

    def back_on_by(self, host: str) -> BackOn:
        """Return ``command``: IPMI has no power-on timer that could be verified in advance.

        Raises ``DriverError`` unless the BMC accepts a login that may switch the power.
        """
        self._read_status(host)
        return "command"

    def off_for(self, host: str, seconds: float) -> None:
        """Raise ``NotOffered``, because IPMI has no such command."""
        raise NotOffered(f"{host}: IPMI has no timer to restore the power after {seconds:.0f} s")

    def off(self, host: str) -> None:
        """Cut the power until ``power_on`` is called. Raises the same errors as ``power_cycle``."""
        self._send_control(host, OFF)

    def power_on(self, host: str) -> None:
        """Switch the machine on, whatever state the BMC reports. Being on already is no error."""
        try:
            self._send_control(host, ON)
        except Rejected:
            if not self._read_status(host) & IS_ON:
                raise

    def restore_policy(self, host: str) -> str:
        """Return ``AlwaysOn``, ``AlwaysOff`` or ``LastState``. Raises ``NotOffered`` if unknown."""
        policy = POLICIES.get(self._read_status(host) >> 5 & 0b11)
        if policy is None:
            raise NotOffered(f"{host}: its BMC does not report a power restore policy")
        return policy

    def _read_status(self, host: str) -> int:
        """Return the first data byte of Get Chassis Status."""
        data = self._send_request(host, STATUS, [], once=False)
        if not data:
            fix = "update the BMC's firmware, or remove `ipmi:`"
            raise self._rejection(host, "responded without the power state", fix)
        return data[0]

    def _send_control(self, host: str, action: int) -> None:
        self._send_request(host, CONTROL, [action], once=True)

    def _send_request(self, host: str, command: int, data: list[int], *, once: bool) -> list[int]:
        endpoint = self._endpoints.get(host)
        if endpoint is None:
            raise Rejected(f"{host}: the inventory declares no IPMI BMC")
        request = IpmiRequest(
            **endpoint.login_as_dict(),
            level=OPERATOR,
            netfn=CHASSIS,
            command=command,
            data=data,
            once=once,
            packet_s=PACKET_S,
            answer_s=ANSWER_S,
        )
        # A separate thread and process session keep Ctrl-C from ending the request before it is
        # sent.
        answer = call_with_timeout(
            lambda: self._run_subprocess(host, request),
            timeout_s=OPERATION_S + GRACE_S,
            what=f"BMC of {host}",
        )
        failed, said = answer.get("failed"), answer.get("said", "").partition(" while ")[0]
        if failed is not None and not said:
            raise self._no_response_error(host, failed, once=once)
        if failed is not None or answer["code"] != 0:
            raise self._classify_refusal(host, endpoint, said)
        return answer["data"]

    def _run_subprocess(self, host: str, request: IpmiRequest) -> IpmiResult:
        try:
            done = subprocess.run(
                _SESSION,
                input=json.dumps(request),
                capture_output=True,
                text=True,
                timeout=OPERATION_S,
                check=False,
                start_new_session=True,
            )
        except subprocess.TimeoutExpired:
            raise self._no_response_error(host, "request", once=request["once"]) from None
        try:
            answer: IpmiResult = json.loads(done.stdout.splitlines()[-1])
        except ValueError, IndexError:
            last = (done.stderr.splitlines() or ["no reason given"])[-1]
            fix = f"check that the BMC supports IPMI 2.0, or remove nodes.{host}.ipmi"
            raise self._rejection(host, f"gave no valid IPMI 2.0 response: {last}", fix) from None
        return answer

    def _classify_refusal(self, host: str, endpoint: IpmiEndpoint, said: str) -> Rejected:
        if any(words in said for words in PRIVILEGE):
            return self._rejection(
                host,
                f"does not give user {endpoint.user} the privilege level Operator, which is needed "
                f"to switch the power ({said})",
                "raise the user's privilege level on the BMC to Operator",
            )
        if any(words in said for words in LOGIN):
            return self._rejection(
                host,
                f"refuses the login of user {endpoint.user} ({said})",
                f"correct `user:` and `password:` of nodes.{host}.ipmi",
            )
        fix = "read the BMC's event log (ipmitool sel list)"
        return self._rejection(host, f"refuses the request: {said}", fix)

    def _rejection(self, host: str, what: str, fix: str) -> Rejected:
        name, what = f"the BMC of {host}", redact(what)
        error = Rejected(f"{host}: its BMC {self._endpoints[host]} {what}; {fix}")
        error.because = FindingRootCause(name, f"{name} {what}", fix)
        return error

    def _no_response_error(self, host: str, step: str, *, once: bool) -> Unreachable | TimedOut:
        where = f"{host}: BMC {self._endpoints[host]}"
        if step == "login":
            error: Unreachable | TimedOut = TimedOut(f"{where}: no response to IPMI")
        else:
            done = "; the command may have been carried out" if once else ""
            error = Unreachable(f"{where}: the session ended without a response{done}")
        name = f"the BMC of {host}"
        fix = (
            "check that the BMC has power and network and that IPMI over LAN is on, or correct "
            f"nodes.{host}.ipmi"
        )
        error.because = FindingRootCause(name, f"{name} does not respond ({error})", fix)
        return error


# --- Records serial consoles while machines boot, by Serial over LAN.

END_S = paced(5.0)
MOST = 1 << 20
"""How many bytes of a console are kept, counted from the start."""
# Escape sequences and control characters, which a terminal would interpret.
_CONTROLS = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b\n]*(?:\x07|\x1b\\)?|[\x00-\x08\x0b-\x1f\x7f-\x9f]"
)


@dataclass(frozen=True, slots=True)
class IpmiRecorderFactory:
    """A callable that starts to record a host's serial console."""

    endpoints: Mapping[str, IpmiEndpoint]

    def __call__(self, host: str) -> IpmiConsoleRecorder | None:
        """Return a running recording, or ``None`` for a host without an IPMI BMC. Never raises."""
        if host not in self.endpoints:
            return None
        try:
            return IpmiConsoleRecorder(self.endpoints[host])
        except OSError:  # Out of memory or disk space. A drill works without a console.
            return None


class IpmiConsoleRecorder:
    """A recording of one machine's serial console, which runs until ``end`` is called."""

    def __init__(self, endpoint: IpmiEndpoint) -> None:
        self._shown: IO[bytes] = TemporaryFile()  # noqa: SIM115 - closed by ``end``
        self._errors: IO[bytes] = TemporaryFile()  # noqa: SIM115
        self._program = subprocess.Popen(
            [*_SESSION, "console"],
            stdin=subprocess.PIPE,
            stdout=self._shown,
            stderr=self._errors,
            start_new_session=True,  # The drill handles Ctrl-C, and then ends the recording.
        )
        assert self._program.stdin is not None
        with suppress(OSError):  # The subprocess has exited, and ``end`` reports why.
            self._program.stdin.write(json.dumps(endpoint.login_as_dict()).encode() + b"\n")
            self._program.stdin.flush()

    def shown(self) -> str:
        """Return the text that the console has shown so far."""
        # The subprocess shares the file position and is still writing, so it must not move.
        return _to_plain_text(os.pread(self._shown.fileno(), MOST, 0))

    def end(self) -> str:
        """Stop recording, and return the text with a note if it is empty or incomplete."""
        assert self._program.stdin is not None
        with suppress(OSError):
            self._program.stdin.close()
        try:
            self._program.wait(timeout=END_S)
        except subprocess.TimeoutExpired:
            self._program.kill()
            self._program.wait()
        text, errors = _read_and_close(self._shown), _read_and_close(self._errors).splitlines()
        if errors:
            return f"{text}\n[the console was lost: {errors[-1]}]\n"
        return text or "[the console showed nothing]\n"


def _read_and_close(file: IO[bytes]) -> str:
    with file:
        file.seek(0)
        text = _to_plain_text(file.read(MOST))
        note = "[truncated: further output was not kept]\n"
        return drop_partial_line(text) + note if file.read(1) else text


def _to_plain_text(text: bytes) -> str:
    return redact(_CONTROLS.sub("", text.decode(errors="replace")))
