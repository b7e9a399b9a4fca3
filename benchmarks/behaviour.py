"""Compare the cost of one read of a host with that of a release which does not read behaviour.

Use a disposable host with real applications, on which nothing else is logged in. The benchmark then
adds a service with 10,000 connections and 2 GB of journal, and finally deletes the host's journal.
It reports wall time, and the processor time of the read's commands on the host.
"""

import argparse
import json
import re
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from typing import Any

lazy import results

from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.observe.hoststate.reading.site_readers import reader_for

ROUNDS, READS = 3, 3
GROW = """
mkdir -p /run/systemd/journald.conf.d
printf '%s\\n' [Journal] Storage=persistent SystemMaxUse=3G SystemKeepFree=100M Compress=no \\
    RateLimitBurst=0 >/run/systemd/journald.conf.d/behaviour-bench.conf
systemctl restart systemd-journald
cat >/run/behaviour-bench.py <<'END'
import glob, os, socket, time
server = socket.create_server(("127.0.0.1", 8199))
if os.fork():
    held = [server.accept() for _ in range(10000)]
else:
    held = [socket.create_connection(("127.0.0.1", 8199)) for _ in range(10000)]
    while sum(map(os.path.getsize, glob.glob("/var/log/journal/*/*"))) < 2e9:
        for _ in range(2000):
            print("payload", os.urandom(1800).hex())
    for number in range(20000):
        print(f"request {number}", "failed: timed out" if number % 10 == 0 else "took 3 ms")
    open("/run/behaviour-bench.ready", "w").close()
time.sleep(86400)
END
systemd-run -q -u behaviour-bench -p LimitNOFILE=20000 python3 -u /run/behaviour-bench.py
until [ -e /run/behaviour-bench.ready ]; do systemctl -q is-active behaviour-bench; sleep 1; done
"""
SHRINK = """
systemctl stop behaviour-bench
rm /run/behaviour-bench.* /run/systemd/journald.conf.d/behaviour-bench.conf
systemctl restart systemd-journald; journalctl --rotate --vacuum-size=1M
"""


class TimedRunner:
    """Adds up the processor time that commands use on the host."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.processor_s = runner, 0.0

    def run(self, host: str, command: str, **options: Any) -> Any:
        """Run a command, followed by the shell's ``times``."""
        result = self.runner.run(host, f"({command}); times >&2", **options)
        times = re.findall(r"(\d+)m([\d.]+)s", result.stderr)[-2:]
        self.processor_s += sum(60 * int(minutes) + float(seconds) for minutes, seconds in times)
        return result


def print_reads(inventory_file: Path, host: str) -> None:
    """Print the costs of some reads, made with the blackstart of this interpreter."""
    inventory = load(inventory_file)
    with connect(inventory) as site:
        runner = TimedRunner(site.runner)
        reader = reader_for(inventory, runner, host)
        baseline = reader.read()
        for _ in range(READS):
            runner.processor_s, began = 0.0, time.perf_counter()
            state = reader.read(baseline)
            assert not state.unread, state.unread
            print(json.dumps({"wall": time.perf_counter() - began, "host": runner.processor_s}))


def main() -> None:
    """Measure both releases in alternation, then this one on the grown host."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventory", type=Path)
    parser.add_argument("host")
    parser.add_argument(
        "--earlier",
        metavar="PYTHON",
        help="the earlier release's interpreter; without it, only print some reads",
    )
    options = parser.parse_args()
    if not options.earlier:
        print_reads(options.inventory, options.host)
        return
    figures: dict[str, list[float]] = {}

    def measure(name: str, python: str) -> None:
        command = [python, __file__, str(options.inventory), options.host]
        for line in subprocess.check_output(command, text=True).splitlines():
            for clock, seconds in json.loads(line).items():
                figures.setdefault(f"{name}, {clock}, s", []).append(round(seconds, 3))

    for _ in range(ROUNDS):
        measure("earlier", options.earlier)
        measure("current", sys.executable)
    with connect(load(options.inventory)) as site:
        try:
            grown = site.runner.run(options.host, "sh -es", stdin=GROW, timeout_s=1800)
            assert grown.exit_code == 0, grown.stderr
            for _ in range(ROUNDS):
                measure("grown", sys.executable)
        finally:
            site.runner.run(options.host, "sh -s", stdin=SHRINK, timeout_s=300)
    medians = {name: median(seconds) for name, seconds in figures.items()}
    print(json.dumps(medians, indent=1))
    results.keep("behaviour", {"medians": medians}, figures)


if __name__ == "__main__":
    main()
