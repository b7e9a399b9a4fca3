"""Time ``verify --before reboot`` on a host with 30 containers, beside commit bbe1dbf7.

A third of the containers run a daemon with a configuration test. Each run is a host's first: it
starts without a stored state. Like ``after_reboot``, it needs root and the reboot test suite.
"""

import argparse
import json
import tempfile
import time
from pathlib import Path
from typing import Any

import results
from after_reboot import RebootSuite, enter_mount_namespace

CONTAINERS, DAEMONS = 30, 10
ADDRESS = "192.0.2.10"
IMAGE = """
mkdir -p /srv/image /srv/conf; cd /srv/image
mkdir -p usr etc run var/lib/nginx var/log/nginx; ln -s usr/bin usr/lib usr/lib64 usr/sbin .
cp /etc/passwd /etc/group etc
tar -c . | docker import -c 'ENV PATH=/usr/sbin:/usr/bin' - daemons:1
echo 'events {} http { server { listen 80; location / { proxy_pass http://app1; } } }' \\
    >/srv/conf/nginx.conf
echo 'save ""' >/srv/conf/redis.conf
docker network create apps
"""
RUN = "docker run -d --restart unless-stopped --network apps"
DAEMON = f"{RUN} -v /usr:/usr:ro -v /srv/conf:/conf:ro"
COMMANDS = (
    *(
        f"{RUN} --init --name app{number} web:1 /bin/busybox httpd -f -h /www"
        for number in range(CONTAINERS - DAEMONS)
    ),
    *(
        f"{DAEMON} --name proxy{number} daemons:1 nginx -c /conf/nginx.conf -g 'daemon off;'"
        for number in range(DAEMONS // 2)
    ),
    *(
        f"{DAEMON} --name cache{number} daemons:1 redis-server /conf/redis.conf"
        for number in range(DAEMONS // 2)
    ),
)


def verify(host: Any, program: Path) -> tuple[float, dict[str, str]]:
    """Run the command in a new directory, and return its time and the verdict of each check."""
    home = Path(tempfile.mkdtemp(dir=host.home))
    # The suite's empty bytecode cache would add the time for compiling every module.
    command = ["env", "-C", home, "-u", "PYTHONPYCACHEPREFIX", f"HOME={home}", program, "verify"]
    command += [f"root@{ADDRESS}", "--ssh-key", host.key, "--before", "reboot"]
    command += ["--known-hosts", host.home / "known_hosts", "--json", home / "decision.json"]
    began = time.perf_counter()
    host.outside(*command, timeout=600)  # raises an error unless the verdict is GO
    seconds = time.perf_counter() - began
    findings = json.loads((home / "decision.json").read_text())["findings"]
    return seconds, {finding["check"]: finding["verdict"] for finding in findings}


def main() -> None:
    """Measure both executables in alternation, after one run of each that warms the caches."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("blackstart", type=Path, help="the executable of this checkout")
    parser.add_argument("baseline", type=Path, help="the executable of commit bbe1dbf7")
    parser.add_argument("cases", type=Path, help="the suite's directory `clients`")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument(
        "--images",
        type=Path,
        default=Path(tempfile.gettempdir(), "after-reboot-images"),
        help="where the suite keeps the hosts' file systems",
    )
    options = parser.parse_args()
    enter_mount_namespace()
    programs = {"baseline": options.baseline.absolute(), "current": options.blackstart.absolute()}
    figures: dict[str, list[float]] = {f"{name}, s": [] for name in programs}
    with RebootSuite(options.cases.absolute(), options.images).host(IMAGE) as host:
        for command in COMMANDS:
            host.ssh(command, timeout=120)
        for round_number in range(options.rounds + 1):
            for name, program in programs.items():
                seconds, verdicts = verify(host, program)
                print(f"round {round_number}, {name}: {seconds:.1f} s", flush=True)
                assert name == "baseline" or verdicts["containers_accept_their_settings"] == "pass"
                if round_number:
                    figures[f"{name}, s"].append(seconds)
    result = {"containers": CONTAINERS, "daemons": DAEMONS, "rounds": options.rounds}
    results.keep("containers", result, figures)


if __name__ == "__main__":
    main()
