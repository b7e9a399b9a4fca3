"""Time what the gate adds to a reboot drill of an idle container host. Needs root.

    tox -e bench -- gate EARLIER CURRENT

Both are ``blackstart`` executables. EARLIER has no gate, as in version 0.9.0, so its users had to
run ``verify --before reboot`` first. They take turns, after a round that fills the caches.
"""

import argparse
import tempfile
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

import results

from blackstart.drills.safety.journal import read
from tests import programs
from tests.support.machines.debian.host import ADDRESS, DebianHost, debian_host

CONTAINERS = 5
SETUP = f"""
echo '{{"storage-driver": "vfs"}}' >/etc/docker/daemon.json
systemctl restart docker
mkdir -p /srv/image/bin
cp /bin/busybox /srv/image/bin/
cp -r /srv/www /srv/image/
tar -C /srv/image -c . | docker import - web:1
for number in $(seq {CONTAINERS}); do
    docker run -d --init --name web$number --restart unless-stopped -p 810$number:80 web:1 \\
        /bin/busybox httpd -f -h /www
done
"""
SITE = f"""\
site: home
domain: home.test
hold: 3s
settle: 3s
ssh: {{user: root, key: "file:~/id_ed25519", known_hosts: "file:~/known_hosts"}}
nodes:
  home: {{address: {ADDRESS}, role: host, may_break: {{reboot: {{until: 2999-01-01}}}}}}
"""


def run(host: DebianHost, program: Path, directory: Path, *arguments: str) -> None:
    """Run a command with the state and the results in a directory of its own."""
    environment = ("env", f"--chdir={directory}", f"BLACKSTART_STATE={directory}/state")
    host.run_program(*environment, str(program), *arguments, "--inventory=home.yaml").check()


def new_site(host: DebianHost) -> Path:
    """Return a new directory with the inventory."""
    directory = Path(tempfile.mkdtemp(dir=host.home))
    (directory / "home.yaml").write_text(SITE)
    return directory


def time_until_fault(host: DebianHost, program: Path) -> float:
    """Run a reboot drill, which must pass, and return the seconds until it injects the fault."""
    directory, began = new_site(host), datetime.now().astimezone()
    arguments = ("drill", "--arm=home", "--no-report", "-k", "test_node_reboot[home]")
    with ThreadPoolExecutor() as pool:
        drill = pool.submit(run, host, program, directory, *arguments)
        host.wait_until_off()
        host.boot()
        drill.result()
    (journal,) = directory.glob("reports/drills/*/journal.jsonl")
    return read(journal).of("fault.injected")[0].wall - began.timestamp()


def main() -> None:
    """Measure both installations, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("earlier", type=Path)
    parser.add_argument("current", type=Path)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    earlier, current = options.earlier.absolute(), options.current.absolute()
    figures = defaultdict(list)
    programs.to_path()
    with (
        tempfile.TemporaryDirectory() as scratch,
        debian_host(Path(scratch), ["docker.io", "docker-cli"]) as host,
    ):
        host.console(SETUP).check()
        for _ in range(options.rounds + 1):
            figures["without a gate, s"].append(time_until_fault(host, earlier))
            figures["with the gate, s"].append(time_until_fault(host, current))
            began = time.monotonic()
            run(host, earlier, new_site(host), "verify", "--before=reboot:home")
            figures["verify, s"].append(time.monotonic() - began)
            print({name: round(seconds[-1], 1) for name, seconds in figures.items()}, flush=True)
    measured = {name: seconds[1:] for name, seconds in figures.items()}
    results.keep("gate", {"containers": CONTAINERS, "rounds": options.rounds}, measured)


if __name__ == "__main__":
    main()
