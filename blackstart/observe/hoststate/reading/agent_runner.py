"""Run the agent on a host, with its source and its request on standard input.

Nothing is stored on the host. A host that is slow to compile the source returns the bytecode, and
gets that in later reads. It is never loaded here, and never sent to another host.
"""

import base64
import json
import re
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from threading import Lock
from typing import Any

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.errors import DriverError
from blackstart.observe.hoststate.model import StateReadError
from blackstart.pace import paced
from blackstart.runtime.redaction import mask

TIMEOUT_S = paced(240.0)
NO_PYTHON = StateReadError.unavailable("Python 3.9 or newer is not installed")
_PACKAGE = "blackstart.observe.hoststate.agent"
_ROOT = Path(__file__).parents[__name__.count(".")]
_IMPORT = re.compile(r"^from (blackstart\.[\w.]+) import", re.MULTILINE)
_MARK = "@@report "
_UNSUPPORTED = "no python"
_BYTECODE = "@@bytecode "
_OTHER_PYTHON = "another python"
SLOW_COMPILE_S = 0.1
"""The CPU time from which compiling costs more than transferring the larger bytecode."""
_BOOTSTRAP = f"""\
import gc; gc.disable()  # the program is short-lived, and a collection makes a fork copy its pages
import base64, json, marshal, sys, time, types, zlib
if sys.version_info < (3, 9): sys.exit(print("{_UNSUPPORTED}"))
program, version = zlib.decompress(base64.b64decode(sys.stdin.readline())), sys.version.encode()
if program.startswith(b"["):
    began = time.process_time()
    modules = [(name, compile(source, name, "exec")) for name, source in json.loads(program)]
    if sys.argv[1:] and time.process_time() - began >= float(sys.argv[1]):
        program = zlib.compress(version + marshal.dumps(modules), 1)
        print("{_BYTECODE}" + base64.b64encode(program).decode(), flush=True)
elif program.startswith(version): modules = marshal.loads(program[len(version):])
else: sys.exit(print("{_OTHER_PYTHON}"))
for name, code in modules:
    module = sys.modules[name] = types.ModuleType(name)
    exec(code, module.__dict__)
print("{_MARK}" + json.dumps(module.read(json.loads(sys.stdin.readline()))))
"""
COMMAND = (
    "PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin; cd /; "
    f"command -v python3 >/dev/null || exec echo {_UNSUPPORTED}; exec python3 -BISc '{_BOOTSTRAP}'"
    f" {SLOW_COMPILE_S}"
)


def agent_modules(package: str = _PACKAGE) -> dict[str, str]:
    """Return the source of a program's ``main`` and of all that it imports, by module name.

    Each module imports only earlier ones, so ``main`` is the last.
    """
    sources: dict[str, str] = {}

    def add(module: str) -> None:
        source = (_ROOT / f"{module.replace('.', '/')}.py").read_text()
        for imported in _IMPORT.findall(source):
            if imported not in sources:
                add(imported)
        sources[module] = source

    add(f"{package}.main")
    return sources


_PACKING = Lock()
"""Keeps the threads that read a site from all filling the cache of ``_sources`` at once."""


@cache
def _sources(package: str = _PACKAGE) -> str:
    sources = [*agent_modules(package).items()]
    return base64.b64encode(zlib.compress(json.dumps(sources).encode())).decode()


@dataclass
class RemoteAgentRunner:
    """Runs the agent, or the program in ``package``. Use one instance for each host."""

    package: str = _PACKAGE
    _bytecode: str = field(default="", repr=False)

    def run(
        self, runner: CommandRunner, host: str, request: Mapping[str, Any]
    ) -> dict[str, Any] | StateReadError:
        """Return the program's report, or why there is none."""
        bytecode, self._bytecode = self._bytecode, ""
        with _PACKING:
            program = bytecode or _sources(self.package)
        stdin = f"{program}\n{json.dumps(request)}\n"
        try:
            result = runner.run(host, COMMAND, stdin=stdin, timeout_s=TIMEOUT_S)
        except DriverError as error:
            return StateReadError(str(error).removeprefix(f"{host}: "))
        if bytecode and _OTHER_PYTHON in result.stdout.splitlines():
            return self.run(runner, host, request)
        report = _parse_report(result)
        if not isinstance(report, StateReadError):
            returned = re.search(rf"^{_BYTECODE}(\S+)$", result.stdout, re.MULTILINE)
            self._bytecode = returned[1] if returned else bytecode
        return report


def _parse_report(result: CommandResult) -> dict[str, Any] | StateReadError:
    if _UNSUPPORTED in result.stdout.splitlines():
        return NO_PYTHON
    try:
        report: dict[str, Any] = json.loads(result.stdout.rpartition(_MARK)[2])
    except ValueError:
        last = mask(result.stderr).strip().rpartition("\n")[2][:200]
        return StateReadError(f"the reader failed: {last or f'exit {result.exit_code}'}")
    return report
