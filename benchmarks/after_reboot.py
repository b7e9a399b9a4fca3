"""Time ``verify --after reboot`` for a healthy host, and for hosts that have lost a service.

With ``--busy``, judge three healthy reboots beside eight busy processes instead.

Run it as root. It needs the reboot test suite, which is not part of this repository: ``truth.py``
and ``clients.py``, which boot a Debian 12 server in systemd-nspawn, beside the directory of cases.
"""

import argparse
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import results

NAME = "after_reboot"
CASES = {"healthy": "", "stopped container": "404", "disabled database": "410"}
BUSY_PROCESSES, BUSY_REBOOTS = 8, 3
SCRATCH = Path("/run/after-reboot")
IN_NAMESPACE = "AFTER_REBOOT_IN_NAMESPACE"


class RebootSuite:
    """Boots the suite's hosts, and runs a blackstart executable around their reboots."""

    def __init__(self, cases: Path, images: Path) -> None:
        sys.path.insert(0, str(cases.parent))
        self._cases = cases
        self._truth, self._clients = import_module("truth"), import_module("clients")
        self.output = Path(tempfile.mkdtemp(prefix="after-reboot-"))
        os.environ["PATH"] += f":{self._truth.PATH}"
        images.mkdir(exist_ok=True)
        packages = self._truth.build_packages(images)
        self._truth.run("mount", "-t", "tmpfs", "run", "/run")
        self._truth.run("mount", "-t", "cgroup2", "cgroup2", "/sys/fs/cgroup")
        SCRATCH.mkdir()
        self._layers = [self._clients.build_server(images, packages, SCRATCH), packages]
        self._truth.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", SCRATCH / "key")
        self._host_count = 0

    def measure(self, program: Path, cases: Mapping[str, str], busy: int = 0) -> dict[str, Any]:
        """Reboot one host for each case, all at once, and return their verdicts and times."""
        wrapper = SCRATCH / "blackstart"
        # The suite's empty bytecode cache would add the time for compiling every module.
        command = f"env -u PYTHONPYCACHEPREFIX setsid -w {shlex.quote(str(program.absolute()))}"
        wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        wrapper.chmod(0o755)
        options = SimpleNamespace(blackstart=wrapper, verify=[], as_container=False)

        def reboot(name: str, host: Any) -> dict[str, Any]:
            row = self._truth.maintenance(host, {}, options, self.output / host.name)
            before, after = (self._truth.VERDICTS[row[key]] for key in ("exit_before", "exit"))
            print(f"{host.name}, {name}: {before}, then {after} in {row['verify_s']} s", flush=True)
            return {"before": before, "after": after, "after_s": row["verify_s"]}

        with ExitStack() as stack:
            hosts = [stack.enter_context(self.host(self._script(it))) for it in cases.values()]
            with ThreadPoolExecutor(len(hosts)) as pool, busy_processes(busy):
                return dict(zip(cases, pool.map(reboot, cases, hosts), strict=True))

    def _script(self, number: str) -> str:
        return next(self._cases.glob(f"{number}-*.sh")).read_text() if number else ":"

    @contextmanager
    def host(self, script: str) -> Iterator[Any]:
        """Boot a host, and run a script on it."""
        case = self._clients.CURRENT.drift = {"script": script}
        layers = self._clients.with_packages(case, self._layers, SCRATCH)
        self._host_count += 1
        with self._clients.Host(f"h{self._host_count}", layers, SCRATCH, SCRATCH / "key") as host:
            (host.root / "root/.ssh").mkdir(mode=0o700, exist_ok=True)
            shutil.copy(SCRATCH / "key.pub", host.root / "root/.ssh/authorized_keys")
            host.boot()
            host.sh(self._truth.AS_MACHINE)
            host.settled({"ssh login", "container web"})
            host.ssh("bash -e", input=script, timeout=120)
            yield host


@contextmanager
def busy_processes(count: int) -> Iterator[None]:
    """Run endless loops, each in its own session, because the kernel shares CPUs by session."""
    command = ["setpriv", "--pdeathsig", "KILL", "sh", "-c", "while :; do :; done"]
    with ExitStack() as stack:
        for _ in range(count):
            process = stack.enter_context(subprocess.Popen(command, start_new_session=True))
            stack.callback(process.kill)
        yield


def enter_mount_namespace() -> None:
    """Restart this program in a private mount namespace, so that all mounts end with it."""
    if IN_NAMESPACE not in os.environ:
        command = ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv]
        os.execvpe("unshare", command, os.environ | {IN_NAMESPACE: "1"})  # noqa: S606
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def main() -> None:
    """Measure one mode, and keep the stored results of the others."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("blackstart", type=Path, help="the executable of this checkout")
    parser.add_argument("cases", type=Path, help="the suite's directory `clients`")
    parser.add_argument("--baseline", type=Path, help="an older executable to measure as well")
    parser.add_argument("--busy", action="store_true", help="judge healthy reboots under load")
    parser.add_argument(
        "--images",
        type=Path,
        default=Path(tempfile.gettempdir(), "after-reboot-images"),
        help="where the suite keeps the hosts' file systems",
    )
    options = parser.parse_args()
    enter_mount_namespace()
    suite = RebootSuite(options.cases.absolute(), options.images)
    print(f"verify's output is in {suite.output}", flush=True)
    result: dict[str, Any] = {}
    for part in ("current", "baseline", "busy"):
        result |= results.earlier(NAME, part)
    if options.busy:
        healthy = {f"healthy {number + 1}": "" for number in range(BUSY_REBOOTS)}
        rows = suite.measure(options.blackstart, healthy, BUSY_PROCESSES)
        result["busy"] = {"processes": BUSY_PROCESSES, "cases": rows}
    else:
        rows = {}
        for name, number in CASES.items():
            rows |= suite.measure(options.blackstart, {name: number})
        result["current"] = {"revision": results.revision(), "cases": rows}
    if options.baseline:  # it waits for minutes, so its cases run side by side
        command = [options.baseline.absolute(), "--version"]
        version = subprocess.check_output(command, text=True, timeout=60).split()[-1]
        result["baseline"] = {"version": version, "cases": suite.measure(options.baseline, CASES)}
    results.keep(NAME, result, {f"{name}, seconds": [row["after_s"]] for name, row in rows.items()})


if __name__ == "__main__":
    main()
