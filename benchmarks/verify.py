"""Measure what ``blackstart verify`` costs on the computer that runs it.

    tox -e bench -- verify INVENTORY...

Each inventory names a site of genuine hosts for which ``verify`` says GO. A run with any other
verdict fails the benchmark, because a check that lacks its facts does almost no work.

The CPU time includes all child processes, but not the hosts' own work. Two alternatives run in the
same rounds: ``pytest checks``, and the hosts' script over a plain ``ssh HOST sh``.
"""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory, TemporaryFile
from typing import Any, NamedTuple

import profiles
import results

from blackstart.connect.locate import location_of
from blackstart.drivers.sections import build_script
from blackstart.loader.inventory import load
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.host.boot import SECTIONS
from blackstart.secrets import resolve_path

ROUNDS = 3
GOAL_S = 3.0
CHECKS = Path(__file__).parents[1] / "checks"
VERIFY = ("blackstart", "verify")
PYTEST = ("pytest", str(CHECKS), "-q", "--tb=line", "-p", "no:cacheprovider")
PARTS = {
    **profiles.MODELS,
    **profiles.IMPORTS,
    "ssh": r"paramiko/|drivers/ssh/",
    "checks and findings": r"pytest_pyfunc_call|finding_of|call_fixture_func",
    "pytest and its plugins": r"_pytest/",
}


class Usage(NamedTuple):
    """The CPU time and elapsed time of a command, and the peak memory of its largest process."""

    processor_s: float
    elapsed_s: float
    memory_mib: int


def measure(command: Sequence[str], stdin: str = "", exit_code: int = 0) -> Usage:
    """Run a command in an empty directory, and exit with its output on another exit code."""
    began = time.monotonic()
    with TemporaryDirectory() as scratch, TemporaryFile() as script, TemporaryFile() as output:
        script.write(stdin.encode())
        script.seek(0)
        with subprocess.Popen(
            command, cwd=scratch, stdin=script, stdout=output, stderr=output
        ) as process:
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode != exit_code:
            output.seek(0)
            sys.exit(f"{output.read().decode()}\n{command} exited with {process.returncode}")
    processor_s = round(used.ru_utime + used.ru_stime, 2)
    return Usage(processor_s, round(time.monotonic() - began, 1), round(used.ru_maxrss / 1024))


def ssh_command(site: Inventory, host: str) -> list[str]:
    """Return the ssh command that runs a shell on a host, with the inventory's login."""
    login, secrets = site.ssh_of(host), location_of(site).secrets
    if login is None or login.key is None or login.known_hosts is None:
        sys.exit(f"the inventory must give `key:` and `known_hosts:` for {host}")
    known_hosts = resolve_path(login.known_hosts, secrets, private=False)
    address = (site.nodes.get(host) or site.guests[host]).address
    options = ("-F", "none", "-o", "BatchMode=yes", "-o", f"UserKnownHostsFile={known_hosts}")
    account = ("-i", str(resolve_path(login.key, secrets)), "-l", login.user)
    return ["ssh", *options, *account, "-p", str(login.port), str(address), "sh"]


def measure_site(inventory: Path) -> dict[str, Any]:
    """Return the rounds of one site, with their medians."""
    site, option = load(inventory), f"--inventory={inventory}"
    hosts, script = hosts_with_login(site), build_script(SECTIONS, "floor")
    rounds = []
    for _ in range(ROUNDS):
        ours = measure([sys.executable, "-m", *VERIFY, option])
        plain = measure([sys.executable, "-m", *PYTEST, option])
        ssh = [measure(ssh_command(site, host), script) for host in hosts]
        ssh_s = round(sum(usage.processor_s for usage in ssh), 2)
        rounds.append({**ours._asdict(), "pytest_s": plain.processor_s, "ssh_s": ssh_s})
    return {
        "hosts": len(hosts),
        **{name: median(figures[name] for figures in rounds) for name in rounds[0]},
        "rounds": rounds,
        "profile": profiles.shares([*VERIFY, option], PARTS, runs=1),
    }


def main() -> None:
    """Measure each site, and store the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventories", metavar="INVENTORY", type=Path, nargs="+")
    sites = {
        load(file).site: measure_site(file.resolve()) for file in parser.parse_args().inventories
    }
    figures = {
        f"{name}{results.SECONDS}": [figures["processor_s"] for figures in site["rounds"]]
        for name, site in sites.items()
    }
    results.keep("verify", {"goal_s": GOAL_S, "sites": sites}, figures)


if __name__ == "__main__":
    main()
