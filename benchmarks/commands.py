"""Time the README's commands on a small site, and with ten times its nodes, containers or drills.

    sudo tox -e bench -- commands

They run on a controller with its own systemd, which also starts the timers' services. Each figure
is one run. The hosts are real, and share this computer's CPUs with the controller.
"""

import argparse
import json
import shutil
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory

import results
from drill_copies import store_copies
from home_site import controller, docker_server, further_nodes, run_containers

from blackstart.drills.safety.guards.rest import MIN_UPTIME_S
from tests.support.machines.debian.host import DebianHost
from tests.support.machines.tutorial import HOME, TutorialSite

MEASURE = """exec /usr/bin/python3 -c '
import json, os, sys, time
began = time.monotonic()
_, status, used = os.wait4(os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0)
usage = [time.monotonic() - began, used.ru_utime + used.ru_stime, used.ru_maxrss / 1024]
with open("/var/usage.json", "w") as file:
    json.dump([round(figure, 1) for figure in usage], file)
sys.exit(os.waitstatus_to_exitcode(status))' "$@"
"""
"""Runs a command, and stores its elapsed time, CPU time and largest process's memory in MiB."""
START_SERVICE = """set -e
unit=/etc/systemd/system/$1.service
mkdir -p "$unit.d"
sed -n '1i [Service]\\nExecStart=
    s|^ExecStart=|&/usr/local/sbin/measure |p' "$unit" >"$unit.d/measure.conf"
systemctl daemon-reload
systemctl start "$1" || status=$(systemctl show --value -p ExecMainStatus "$1")
rm -r "$unit.d"
systemctl daemon-reload
exit "${status:-0}"
"""
SETTINGS = """\
hold: 3s
settle: 3s
notify: {to: ["file:~/ntfy"]}
restores:
  www: {host: home, command: 'cp -r --parents /srv/www "$INTO"', sentinel: /srv/www/index.html}
"""
PHONE = """\
[Service]
ExecStart=/usr/bin/python3 -c "from http.server import *; \\
    BaseHTTPRequestHandler.do_POST = lambda request: [ \\
        request.rfile.read(int(request.headers['Content-Length'])), \\
        request.send_response(200), request.end_headers()]; \\
    HTTPServer(('127.0.0.1', 8080), BaseHTTPRequestHandler).serve_forever()"
"""
SCENARIO = """\
import pytest

from blackstart import default_invariants, reboot


@pytest.mark.drill(fault="reboot", budget="8m")
def test_reboot_recovery(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(*default_invariants(drill.inventory))
"""
NEED_REBOOT = "touch /run/reboot-required"
REBOOT = "-k 'test_node_reboot[home]'"
PYTEST_REBOOT = "test_reboot.py --inventory home.yaml -k 'test_reboot_recovery[home]'"
ANY_VERDICT = (0, 1, 3)
"""The exit codes of a command that checks the further nodes, which have no kernel to boot."""


@dataclass(frozen=True)
class Size:
    """The size of a site. The server, which is a node too, runs all containers."""

    nodes: int = 2
    containers: int = 4
    drills: int = 40


SMALL = Size()
SIZES = {"small": SMALL} | {
    dimension: replace(SMALL, **{dimension: 10 * count})
    for dimension, count in asdict(SMALL).items()
}


@dataclass
class Session:
    """Runs commands in one site's directory, and records the usage of each."""

    server: DebianHost
    desk: TutorialSite
    usage: dict[str, list[float]] = field(default_factory=dict)

    def run(self, command: str, exit_codes: tuple[int, ...] = (0,)) -> str:
        """Return a command's output. Exit if its exit code is not expected."""
        result = self.desk.run(command)
        if result.exit_code not in exit_codes:
            sys.exit(f"{result.stdout}\n{command} exited with {result.exit_code}")
        return result.stdout

    def time(self, title: str, command: str, exit_codes: tuple[int, ...] = (0,)) -> None:
        """Measure a command."""
        self.run(f"/usr/local/sbin/measure {command}", exit_codes)
        self._record(title)

    def time_service(self, title: str, unit: str, exit_codes: tuple[int, ...] = (0,)) -> None:
        """Measure the service that a timer starts."""
        self.run(f"/usr/local/sbin/start-service {unit}", exit_codes)
        self._record(title)

    @contextmanager
    def firmware(self) -> Iterator[None]:
        """Switch the server on after the block has rebooted it."""
        with ThreadPoolExecutor() as pool:
            booted = pool.submit(lambda: (self.server.wait_until_off(), self.server.boot()))
            yield
            booted.result()

    def _record(self, title: str) -> None:
        file = self.desk.host.disk / "var/usage.json"
        self.usage[title] = json.loads(file.read_text())
        file.unlink()
        print(title, self.usage[title], flush=True)


def time_setup(session: Session, site: str, nodes: list[str], drills: int) -> None:
    """Create the site's directory and inventory, and a history of attended reboots."""
    session.run(f"mkdir ~/{site} && cd ~/{site}")
    directory = session.desk.host.disk / HOME.lstrip("/") / site
    hosts = " ".join(f"--host root@{node}" for node in ("home", *nodes))
    session.time("`discover`", f"blackstart discover --site {site} {hosts} -o home.yaml")
    with (directory / "home.yaml").open("a") as inventory:
        inventory.write(SETTINGS)
    (directory / "test_reboot.py").write_text(SCENARIO)
    until = "--until $(date -I -d '1 year')"
    session.run(f"blackstart inventory allow home restore {until}")
    session.time("`inventory allow`", f"blackstart inventory allow home reboot {until}")
    with session.firmware():
        session.run(f"blackstart drill --arm {site} {REBOOT}")
    (drill,) = (directory / "reports/drills").iterdir()
    drill = drill.move(directory / "original")
    shutil.rmtree(directory / "reports")
    store_copies(drill, directory / "reports/drills", drills)
    session.time("`report`, the first", "blackstart report")
    session.run("blackstart history", ANY_VERDICT)  # records the copies, as each drill would have


def time_drills(session: Session, site: str) -> None:
    """Plan and run the server's reboot through each interface."""
    session.time("`drill --plan`", f"blackstart drill --plan {REBOOT}")
    session.time("`pytest --plan`", f"pytest --plan {PYTEST_REBOOT}")
    add = 'blackstart schedule add weekly --inventory home.yaml --on "$(date +"%a %H:%M")"'
    session.time("`schedule add`", f"{add} -- --if-reboot-pending {REBOOT}")
    session.time_service("timer: no reboot is pending", "blackstart-weekly")
    session.server.reboot(uptime_s=int(MIN_UPTIME_S))
    session.server.console(NEED_REBOOT).check()
    with session.firmware():
        session.time_service("timer: a reboot drill", "blackstart-weekly")
    session.server.console(NEED_REBOOT).check()
    with session.firmware():
        session.time("`schedule run`: a reboot drill", "blackstart schedule run weekly")
    with session.firmware():
        session.time("`pytest --arm`: a reboot drill", f"pytest --arm {site} {PYTEST_REBOOT}")
    session.time("`drill --simulated`", f"blackstart drill --simulated {REBOOT}")
    session.time("`rehearse --plan`", "blackstart rehearse www --plan")


def time_checks(session: Session, site: str) -> None:
    """Check the site through each interface, and the server around a reboot."""
    session.time("`watch test`", "blackstart watch test")
    session.time("`watch enable`", "blackstart watch enable", ANY_VERDICT)
    session.run("systemctl stop 'blackstart-*.timer'")  # a poll would disturb later commands
    session.time_service("timer: the watch", f"blackstart-watch@{site}", ANY_VERDICT)
    session.time_service("timer: the watch's poll", f"blackstart-boots@{site}")
    checks = "pytest ~/blackstart/checks --inventory home.yaml"
    session.time("`pytest checks`", checks, ANY_VERDICT)
    session.time("`verify HOST --before`", "blackstart verify root@home --before reboot")
    session.server.reboot()
    session.time("`verify HOST --after`", "blackstart verify root@home --after reboot")


def time_results(session: Session) -> None:
    """Read the stored results, and remove the timers."""
    for command in ("status", "history", "findings list", "report"):
        session.time(f"`{command}`", f"blackstart {command}", ANY_VERDICT)
    newest = "$(ls -d reports/drills/2* | tail -n 1)"
    session.time("`evidence make`", f"blackstart evidence make {newest} -o pack.zip")
    session.time("`evidence verify`", "blackstart evidence verify pack.zip")
    session.run("blackstart watch disable && blackstart schedule remove weekly")


def main() -> None:
    """Measure each size, and store the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sizes", nargs="*", choices=SIZES, default=list(SIZES))
    names = parser.parse_args().sizes
    usage = {}
    with (
        TemporaryDirectory(dir="/var/tmp") as scratch,
        docker_server(Path(scratch, "server")) as server,
        controller(Path(scratch), server) as desk,
    ):
        desk.host.program("measure", MEASURE)
        desk.host.program("start-service", START_SERVICE)
        desk.host.unit("phone.service", PHONE)
        desk.run("systemctl start phone; (umask 077; echo ntfy://127.0.0.1:8080/home >~/ntfy)")
        for name in names:
            size, session = SIZES[name], Session(server, desk)
            print(f"--- {size}", flush=True)
            run_containers(server, size.containers)
            with further_nodes(Path(scratch, name), size.nodes - 1, server, desk) as nodes:
                time_setup(session, name, nodes, size.drills)
                time_drills(session, name)
                time_checks(session, name)
                time_results(session)
            usage[name] = session.usage
    results.keep("commands", {"small": asdict(SMALL), "usage": usage}, {})


if __name__ == "__main__":
    main()
