"""Time one read of a host's state, as it is and with ten times its containers, ports and files.

Use a disposable host with Docker and BusyBox: the benchmark adds containers, web servers and files
to it, and removes them afterwards. The alternative is a script that runs one command for each unit,
HTTP answer and directory, over the same ssh connection.
"""

import argparse
import shlex
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any

import results

from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.reading.site_readers import reader_for

ROUNDS = 7
FIRST_PORT = 8200
GROW = """
mkdir /srv/state-bench; cd /srv/state-bench; mkdir -p image/bin
cp "$(command -v busybox)" image/bin; tar -C image -c . | docker import - state-bench
for n in $(seq {servers}); do
    mkdir $n; echo "<title>$n</title>" >$n/index.html; seq {files} | split -l 1 -a 4 - $n/
    if [ $n -le {containers} ]; then
        docker run -d --init --name state-bench-$n -p $(({port} + n)):80 -v $PWD/$n:/www \\
            state-bench /bin/busybox httpd -f -p 80 -h /www
    else
        systemd-run -q -u state-bench-$n busybox httpd -f -p $(({port} + n)) -h $PWD/$n
    fi
done
"""
SHRINK = """
systemctl stop 'state-bench-*'; docker ps -aq -f name=state-bench- | xargs -r docker rm -f
docker rmi state-bench; rm -r /srv/state-bench
"""


def count(state: HostState) -> dict[str, int]:
    """Count the containers, listening ports and files of a state."""
    return {
        "containers": len(state.containers.value or {}),
        "ports": len(state.ports.value.listeners) if state.ports.value else 0,
        "files": sum(it.files for it in (state.directories.value or {}).values()),
    }


def plain_script(state: HostState) -> str:
    """Return a script that checks the same units, HTTP answers and directories one by one."""
    units = state.units.value.units if state.units.value else {}
    commands = [["systemctl", "is-active", it] for it in units if units[it].sub == "running"]
    for question in (it.question for it in (state.answers.value or {}).values()):
        if question.protocol == "http" and not question.outside:
            scheme = "https" if question.tls else "http"
            commands.append(["curl", "-sk", f"{scheme}://{question.address}:{question.port}/"])
    commands += [
        ["du", "-s", it.source or it.path] for it in (state.directories.value or {}).values()
    ]
    return "\n".join(["docker ps; ss -lntup; nft list ruleset", *map(shlex.join, commands)])


def seconds(function: Callable[[], object]) -> float:
    """Return how long a call takes."""
    began = time.perf_counter()
    function()
    return time.perf_counter() - began


def measure(reader: HostStateReader) -> dict[str, Any]:
    """Time the reader and the plain script in alternation."""
    baseline = reader.read_baseline()
    script = plain_script(baseline)
    own, plain = [], []
    for _ in range(ROUNDS):
        own.append(seconds(lambda: reader.read(baseline)))
        plain.append(seconds(lambda: run(reader, script)))
    return {
        **count(baseline),
        "first_s": round(seconds(reader.read), 2),
        "read_s": round(median(own), 2),
        "script_s": round(median(plain), 2),
        "rounds": [round(it, 2) for it in own],
    }


def run(reader: HostStateReader, script: str) -> None:
    """Run a shell script on the reader's host."""
    reader.runner.run(reader.host, "sh -s", stdin=script, timeout_s=900)


def main() -> None:
    """Measure a host of an inventory, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventory", type=Path)
    parser.add_argument("host")
    options = parser.parse_args()
    inventory = load(options.inventory)
    with connect(inventory) as site:
        reader = reader_for(inventory, site.runner, options.host)
        small = measure(reader)
        more = {
            "servers": 9 * small["ports"],
            "containers": 9 * small["containers"],
            "files": small["files"] // small["ports"],
        }
        try:
            run(reader, "set -e" + GROW.format(port=FIRST_PORT, **more))
            large = measure(reader)
        finally:
            run(reader, SHRINK)
    print(small, large, sep="\n")
    figures = {"as it is, s": small["rounds"], "ten times, s": large["rounds"]}
    results.keep("host_state", {"hosts": [small, large]}, figures)


if __name__ == "__main__":
    main()
