"""Compare this checkout with an earlier revision, each installed from a wheel. Needs root.

    tox -e bench -- releases REVISION

For a CPU time, both run at the same time on one CPU, so that other load slows both alike. For the
reboot drill, they take turns. A first round fills the caches, and does not count.
"""

import argparse
import os
import shutil
import subprocess
import sys
import time
import venv
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

import results
from home_site import docker_server, run_containers

from tests.support.machines.debian.host import ADDRESS, DebianHost
from tests.support.paths import ROOT

CONTAINERS = 5
SAMPLE = ROOT / "tests/released/0.9.0"
SITE = f"""\
site: home
domain: home.test
hold: 3s
settle: 3s
ssh: {{user: root, key: "file:~/id_ed25519", known_hosts: "file:~/known_hosts"}}
nodes:
  home: {{address: {ADDRESS}, role: host, may_break: {{reboot: {{until: 2999-01-01}}}}}}
"""
SHORT_COMMANDS = {
    "verify HOST": f"verify root@{ADDRESS} --ssh-key ../id_ed25519 --known-hosts ../known_hosts",
    "drill --simulated": "drill --simulated",
    "history": "history --inventory=site.yaml",
    "findings list": "findings list --inventory=site.yaml",
}
REBOOT = "drill --inventory=home.yaml --arm=home -k test_node_reboot[home]"


def install(source: str, directory: Path) -> Path:
    """Install a version into a new environment, and return its executable."""
    venv.create(directory, with_pip=True)
    subprocess.run([directory / "bin/pip", "install", "-q", source], check=True, timeout=900)
    return directory / "bin/blackstart"


def run(server: DebianHost, program: Path, directory: Path, arguments: str, cpus: str) -> float:
    """Run a command that must succeed on the server's network, and return its CPU time."""
    state = (f"{name}={directory}/state" for name in ("BLACKSTART_STATE", "XDG_STATE_HOME"))
    prefix = ("taskset", "-c", cpus, "env", f"--chdir={directory}", *state)
    timed = ("bash", "-c", 'TIMEFORMAT="%U %S"; time "$@"', "time")
    output = server.run_program(*prefix, *timed, str(program), *arguments.split()).check()
    return sum(map(float, output.splitlines()[-1].split()))


def compare_cpu_times(
    server: DebianHost, programs: Sequence[Path], arguments: str
) -> Callable[[], list[float]]:
    """Return a function that runs both versions at once, each in its copy of the stored sample."""
    copies = [Path(mkdtemp(dir=server.home)) for _ in programs]
    for copy in copies:
        if "site.yaml" in arguments:
            shutil.copytree(SAMPLE, copy, dirs_exist_ok=True)
    cpu = str(max(os.sched_getaffinity(0)))

    def run_both() -> list[float]:
        with ThreadPoolExecutor() as pool:
            return [
                *pool.map(partial(run, server, arguments=arguments, cpus=cpu), programs, copies)
            ]

    return run_both


def time_reboot(server: DebianHost, program: Path) -> float:
    """Run a reboot drill in a new directory, and return the whole command's elapsed time."""
    directory = Path(mkdtemp(dir=server.home))
    (directory / "home.yaml").write_text(SITE)
    cpus = ",".join(map(str, os.sched_getaffinity(0)))
    began = time.monotonic()
    with ThreadPoolExecutor() as pool:
        booted = pool.submit(lambda: (server.wait_until_off(), server.boot()))
        run(server, program, directory, f"{REBOOT} --no-report", cpus)
        booted.result()
    return time.monotonic() - began


def main() -> None:
    """Measure both versions, and store the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("revision")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    figures = {}
    with (
        TemporaryDirectory(dir="/var/tmp") as scratch,
        docker_server(Path(scratch, "server")) as server,
    ):
        sources = {"earlier": f"git+{ROOT.as_uri()}@{options.revision}", "current": str(ROOT)}
        programs = [install(source, Path(scratch, name)) for name, source in sources.items()]
        run_containers(server, CONTAINERS)
        measurements = {
            f"`{title}`, CPU time": compare_cpu_times(server, programs, arguments)
            for title, arguments in SHORT_COMMANDS.items()
        }
        measurements["a reboot drill, elapsed"] = lambda: [
            time_reboot(server, program) for program in programs
        ]
        for title, measure in measurements.items():
            _, *rounds = (measure() for _ in range(1 + options.rounds))
            figures[title] = [[round(seconds, 2) for seconds in pair] for pair in rounds]
            print(title, *figures[title], file=sys.stderr)
    result = {"earlier": options.revision, "containers": CONTAINERS, "rounds": options.rounds}
    ratios = {title: [new / old for old, new in pairs] for title, pairs in figures.items()}
    results.keep("releases", result | {"seconds": figures}, ratios)


if __name__ == "__main__":
    main()
