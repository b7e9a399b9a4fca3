"""The Proxmox VE API through pvesh(1), as root over ssh: no token and no certificate.

pvesh needs a second or more to start, so concurrent requests to one node are sent as one batch,
which ``pvesh.pl`` runs there. pvesh has no status codes: it may print an error and exit with 0,
and it prints warnings beside a good answer. A request has succeeded when its output ends in JSON.
"""

import json
import math
import re
import shlex
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.drivers.proxmox.api import READ_S, ProxmoxClientProtocol, node_in_path
from blackstart.drivers.timeouts import combine_errors, gather
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.results.cause import FindingRootCause, needs_root_cause
from blackstart.pace import paced, timeout_factor

ROOT = "root@pam"
WORKERS = 128
PARALLEL = 8
"""How many commands of one batch run at once on the node."""
COLLECT_S = 0.05
"""How long a batch waits for further requests."""
START_S = paced(15.0)
"""The time allowed for the login and for starting Perl."""
TASK_S = paced(180.0)
"""The time allowed for a task beyond its own ``timeout``; pvesh waits for a task to end."""
RECENT_S = 1.0
"""How long a prefetched response, or one for a path in ``SHARED``, is cached."""
SHARED = ("cluster/status", "cluster/resources")
PREFETCH_S = paced(90.0)

Command = tuple[str, ...]
_NOISE = re.compile(r"perl: warning|\s|ipcc_send_rec|pvesh \w+ <|proxy handler failed|Warning: P")
_STATUS = re.compile(r"[45]\d\d ")
_NO_PEER = re.compile(r"^ssh: .*|^Host key verification failed.*|^.*Permission denied \(.*", re.M)
_NO_CLUSTER_FS = "Unable to load access control list"


class PveshClient:
    """A thread-safe Proxmox VE client that runs pvesh on any node of the cluster that answers."""

    who = ROOT

    def __init__(
        self, runner: CommandRunner, nodes: Iterable[str], logins: Iterable[str] | None = None
    ) -> None:
        """Create a client; ``nodes`` must be cluster members, and ``logins`` can run pvesh."""
        self.nodes = tuple(nodes)
        hosts = self.nodes if logins is None else logins
        self._batches = {host: _PveshRequestBatcher(runner, host) for host in hosts}
        self._preferred = ""
        self._recent: dict[str, tuple[float, Any]] = {}

    def get(self, path: str, /, **fields: Any) -> Any:
        """Return the result of ``pvesh get``.

        Raises ``Rejected`` for an error of the API, ``Unreachable`` or ``TimedOut`` otherwise.
        """
        read_at, answer = self._recent.get(path, (-math.inf, None))
        if fields or time.monotonic() - read_at > RECENT_S:
            answer = self._get(path, fields)
            if path in SHARED and not fields:
                self._recent[path] = time.monotonic(), answer
        if isinstance(answer, DriverError):
            raise answer
        return answer

    def prefetch(self, paths: Iterable[str]) -> None:
        """Read these API paths in one batch, and cache the results briefly for ``get``."""
        since = time.monotonic() - RECENT_S
        fresh = {path for path, (read_at, _) in self._recent.copy().items() if read_at > since}
        calls = {path: partial(self._get, path, {}) for path in paths}
        if not fresh.issuperset(calls):
            answers = gather(calls, workers=len(calls), timeout_s=PREFETCH_S)
            self._recent.update({path: (time.monotonic(), it) for path, it in answers.items()})

    def _get(self, path: str, fields: Mapping[str, Any]) -> Any:
        command = _build_command("get", path, fields)
        failures: list[DriverError] = []
        for host in self._hosts_for(path):
            try:
                answer = _parse_result(host, self._batches[host].run(command))
            except (Unreachable, TimedOut) as error:
                failures.append(error)
                if isinstance(error, TimedOut) and host == node_in_path(path):
                    break  # any other node would wait for the same one
            else:
                self._preferred = host
                return answer
        raise combine_errors(failures)

    def post(self, path: str, **fields: Any) -> Any:
        """Return the result of ``pvesh create``, once its task has ended. Never sent twice."""
        host = self._hosts_for(path)[0]
        timeout_s = TASK_S + float(fields.get("timeout", 0))
        (result,) = self._batches[host].send([_build_command("create", path, fields)], timeout_s)
        self._recent.clear()
        if isinstance(result, DriverError):
            raise result
        return _parse_result(host, result)

    def _hosts_for(self, path: str) -> list[str]:
        """Order the hosts: the node in the path, then the one that answered last."""
        if not self._batches:
            raise Unreachable("pvesh needs an ssh login on a node with `api: proxmox`")
        return sorted(
            self._batches, key=lambda it: (it != node_in_path(path), it != self._preferred)
        )


class _PveshRequestBatcher:
    """A queue that combines concurrent pvesh reads on one host into batches."""

    def __init__(self, runner: CommandRunner, host: str) -> None:
        self._runner = runner
        self._host = host
        self._lock = threading.Lock()
        self._waiting: dict[Command, Future[CommandResult]] = {}

    def run(self, command: Command) -> CommandResult:
        """Queue a command for the next batch, and wait for its result.

        The thread that queued the first command sends the whole batch.
        """
        with self._lock:
            first = not self._waiting
            future = self._waiting.setdefault(command, Future())
        if first:
            self._send_batch()
        return future.result()

    def _send_batch(self) -> None:
        batch: dict[Command, Future[CommandResult]] = {}
        try:
            try:
                time.sleep(COLLECT_S)
            finally:
                with self._lock:
                    batch, self._waiting = self._waiting, {}
            for future, result in zip(batch.values(), self.send([*batch], READ_S), strict=True):
                if isinstance(result, DriverError):
                    future.set_exception(result)
                else:
                    future.set_result(result)
        finally:  # after a signal, no other thread may be left waiting forever
            for future in batch.values():
                if not future.done():
                    future.set_exception(Unreachable(f"{self._host}: pvesh was interrupted"))

    def send(
        self, commands: Sequence[Command], timeout_s: float
    ) -> list[CommandResult | DriverError]:
        """Run commands in one round trip, each within ``timeout_s`` seconds."""
        host = self._host
        each_s = math.ceil(timeout_s * timeout_factor(host))
        script = shlex.join(["perl", "-e", _perl_program(), str(each_s), str(PARALLEL)])
        lines = ("\t".join(quote(word) for word in command) + "\n" for command in commands)
        whole_s = START_S + timeout_s + paced(len(commands) / 2)
        failure: DriverError
        try:
            done = self._runner.run(host, script, timeout_s=whole_s, stdin="".join(lines))
        except DriverError as error:
            output, failure = error.stdout if isinstance(error, TimedOut) else "", error
        else:
            reason = _extract_error(done.stderr) or f"exit status {done.exit_code}"
            output, failure = done.stdout, Unreachable(f"{host}: pvesh did not run: {reason}")
        results: dict[str, CommandResult | DriverError] = {}
        for line in output.split("\n")[:-1]:
            match line.split("\t"):
                case [index, "timeout", _, _]:
                    results[index] = TimedOut(f"{host}: no answer within {each_s} s")
                case [index, status, stdout, stderr] if status.isdecimal():
                    results[index] = CommandResult(int(status), unquote(stdout), unquote(stderr))
        return [results.get(str(index), failure) for index in range(len(commands))]


@cache
def _perl_program() -> str:
    return Path(__file__).with_suffix(".pl").read_text()


def prefetch(api: ProxmoxClientProtocol, *paths: str) -> None:
    """Fetch API paths in advance if the client is pvesh, which is slow to start for each."""
    if isinstance(api, PveshClient):
        api.prefetch(paths)


def workers_for(api: ProxmoxClientProtocol, default: int) -> int:
    """Return the number of parallel requests for a client; pvesh has its own batch size."""
    return WORKERS if isinstance(api, PveshClient) else default


def _build_command(verb: str, path: str, fields: Mapping[str, Any]) -> Command:
    options = (word for name, value in fields.items() for word in (f"--{name}", str(value)))
    return (verb, f"/{path}", *options, "--output-format", "json")


def _parse_result(host: str, result: CommandResult) -> Any:
    """Return the JSON on the last line of stdout. Raises ``DriverError`` without it."""
    if result.ok and result.stdout.strip():
        with suppress(ValueError):
            return json.loads(result.stdout.strip().rpartition("\n")[2])
    message = _extract_error(result.stderr)
    if result.ok and not message and not result.stdout.strip():
        return None  # an optional result, such as the interfaces of a stopped container
    if "please run as root" in result.stderr or _NO_CLUSTER_FS in result.stderr:
        raise _cluster_fs_error(host, message)
    if "proxy handler failed" in result.stderr and (peer := _NO_PEER.search(result.stderr)):
        raise Unreachable(f"via {host}: {peer[0].strip()}")
    if not message:
        raise Rejected(f"{host}: pvesh printed no JSON (exit status {result.exit_code})")
    # Add the status that the HTTPS API gives to the same error.
    status = "501" if re.match(r"No '\w+' handler defined", message) else "500"
    raise Rejected(message if _STATUS.match(message) else f"{status} {message}")


def _cluster_fs_error(host: str, message: str) -> Unreachable:
    """Explain why pvesh cannot reach the cluster file system."""
    error = Unreachable(f"{host}: pvesh: {message}")
    error.because = needs_root_cause(host)
    if "Connection refused" in message:
        problem = f"pve-cluster is not running on {host}, so pvesh does not work"
        error.because = FindingRootCause(
            f"pve-cluster on {host}", problem, "systemctl status pve-cluster"
        )
    return error


def _extract_error(stderr: str) -> str:
    """Extract pvesh's error message from its stderr.

    The message begins at the line with an HTTP status. Without such a line, it is the last line.
    """
    lines = [line for line in stderr.splitlines() if line and not _NOISE.match(line)]
    # If another node's error has only one line, pvesh prints it behind this prefix.
    lines = lines or re.findall(r"(?m)^proxy handler failed: (.+)", stderr)
    for number, line in enumerate(lines):
        if _STATUS.match(line):
            return " ".join(lines[number:])
    return lines[-1] if lines else ""
