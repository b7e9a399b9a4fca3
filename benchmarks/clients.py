"""Compare one read of a host with 30 containers with that of a release which tests no clients.

Use a disposable host with Docker, nftables and working DNS. The benchmark adds the containers, and
then drops all DNS queries that leave the host. It undoes both. Each network needs a query, and a
resolver gets five a second, so the containers are measured on few networks and on more.
"""

import argparse
import json
import shlex
import subprocess
import sys
import time
from pathlib import Path
from statistics import median

import results

from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.observe.hoststate.clients.site import compared_lookups
from blackstart.observe.hoststate.reading.site_readers import reader_for

CONTAINERS, NETWORKS, MORE_NETWORKS, ROUNDS = 30, 3, 6, 3
READER = Path(__file__).with_name("behaviour.py")
START = f"""
for n in $(seq {NETWORKS - 1}); do docker network create --label clients-bench bench$n; done
for n in $(seq {CONTAINERS}); do
    network=bench$((n % {NETWORKS})); [ $network != bench0 ] || network=bridge
    docker run -d --label clients-bench --name bench-$n --network $network --restart always \\
        "$image" /bin/busybox httpd -f -p 80 -h /www
done
"""
SPREAD = f"""
for n in $(seq {NETWORKS} {MORE_NETWORKS - 1}); do
    docker network create --label clients-bench bench$n
    docker network connect bench$n bench-$((n * {NETWORKS} + 1))
    docker network disconnect bench1 bench-$((n * {NETWORKS} + 1))
done
"""
DROP_QUERIES = """
nft add table inet clients_bench
nft add chain inet clients_bench out '{ type filter hook postrouting priority 0; }'
# A wrong length makes the receiver discard a query. A drop here would fail at once.
nft add rule inet clients_bench out oif != lo udp dport 53 udp length set 4
"""
UNDO = """
nft delete table inet clients_bench
docker ps -aq --filter label=clients-bench | xargs -r docker rm -f
docker network prune -f --filter label=clients-bench
"""


def main() -> None:
    """Measure both releases in alternation, and then this one with dead resolvers."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventory", type=Path)
    parser.add_argument("host")
    parser.add_argument("image", help="an image on the host with /bin/busybox and /www/index.html")
    parser.add_argument("earlier", help="a Python in which version 0.5.0 is installed")
    options = parser.parse_args()
    inventory = load(options.inventory)
    figures: dict[str, list[float]] = {}

    def measure(name: str, python: str) -> None:
        command = [python, str(READER), str(options.inventory), options.host]
        for line in subprocess.check_output(command, text=True, timeout=600).splitlines():
            for clock, seconds in json.loads(line).items():
                figures.setdefault(f"{name}, {clock}, s", []).append(round(seconds, 3))

    with connect(inventory) as site:

        def run(script: str) -> None:
            result = site.runner.run(options.host, "sh -s", stdin=script, timeout_s=600)
            assert result.exit_code == 0, result.stderr

        try:
            run(f"set -e; image={shlex.quote(options.image)}{START}")
            reader = reader_for(inventory, site.runner, options.host)
            for networks, script in ((NETWORKS, ""), (MORE_NETWORKS, SPREAD)):
                run(f"set -e{script}")
                baseline = reader.read()
                assert len([*compared_lookups(baseline, baseline)]) > CONTAINERS
                for _ in range(ROUNDS):
                    measure(f"earlier, {networks} networks", options.earlier)
                    measure(f"current, {networks} networks", sys.executable)
            run(f"set -e{DROP_QUERIES}")
            for _ in range(ROUNDS):
                began = time.perf_counter()
                survey = reader.read(baseline).clients.value
                figures.setdefault("dead, wall, s", []).append(time.perf_counter() - began)
                assert survey is not None
                lookup = survey.clients[f"container bench-{NETWORKS}"].lookups[survey.outside_name]
                assert lookup.error == "timed out", lookup
        finally:
            run(UNDO)
    medians = {name: round(median(seconds), 3) for name, seconds in figures.items()}
    print(json.dumps(medians, indent=1))
    results.keep(
        "clients",
        {"medians": medians, "containers": CONTAINERS, "networks": [NETWORKS, MORE_NETWORKS]},
        figures,
    )


if __name__ == "__main__":
    main()
