"""The reading of hosts by ``blackstart verify``, beside one bare ``ssh HOST sh`` for each host.

    tox -e bench -- verification [--hosts 20 200 1000] [--rounds 5]

The hosts are addresses of loopback with a real sshd (``loopback_hosts.py``), all on this computer.
``ratio`` is processor time as a share of the floor's: the same script, given to ssh(1) by as many
workers. It counts both ends; ``caller`` counts the reader's alone. Rounds take turns, so that a
busy computer slows both. pytest-testinfra asks the same questions one by one, of fewer hosts, and
so do the facts of pyinfra, if its command is found: it needs an environment of its own.
"""

import argparse
import json
import os
import pwd
import shutil
import signal
import subprocess
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from statistics import median, quantiles
from typing import Any

import results
import testinfra
from loopback_hosts import Hosts, listening

from blackstart.drivers.sections import build_script
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.host.boot import DEADLINE_S, SECTIONS, HostBootFactsCollector

ONE_BY_ONE = 1
"""Hosts that pytest-testinfra is asked of: its time grows with their number alone."""
MORE = 10
"""Hosts that pyinfra is asked of beyond one: its own start does not count."""
KEY_EXCHANGE = "curve25519-sha256"
"""Of paramiko. By itself ssh(1) takes one against quantum computers, and four times as long."""
HANGING = 5
AT_MOST = 600
"""Hosts that are read in all rounds of a size: a thousand take six minutes on two processors."""
USER = pwd.getpwuid(os.getuid()).pw_name
METHOD = (
    "ratio: processor time of both ends (user and system) as a share of the floor's, the median of "
    "the rounds; quartiles: the first and third; caller, wall: the same of the reader's processor "
    "time and of elapsed time; memory_mib: the reader's peak. testinfra: processor time for a host "
    f"as a share of ours, hosts: {ONE_BY_ONE}. pyinfra: the same for each of {MORE} more hosts. "
    "hanging: elapsed time in time-outs"
)


@dataclass(frozen=True)
class Used:
    """What one reading took: elapsed and processor seconds, at the reader and in all."""

    wall: float
    caller: float
    all: float
    memory_mib: float = 0.0


def used(hosts: Hosts, read: Callable[[Hosts], None]) -> Used:
    """What a reading takes in a process of its own. Raises ``ChildProcessError`` if it fails."""
    before, began = hosts.processor_s(), time.monotonic()
    reader = os.fork()
    if reader == 0:
        status = 1
        try:
            read(hosts)
            status = 0
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(status)
    try:
        _, status, took = os.wait4(reader, 0)
    except BaseException:
        os.kill(reader, signal.SIGKILL)
        os.waitpid(reader, 0)
        raise
    wall = time.monotonic() - began
    if status:
        raise ChildProcessError(f"{read.__name__}: no answer of every host")
    caller = took.ru_utime + took.ru_stime
    return Used(wall, caller, caller + hosts.processor_s() - before, took.ru_maxrss / 1024)


def ours(hosts: Hosts) -> None:
    """As ``blackstart verify`` reads hosts; each must say what it runs, but those that hang."""
    names = {f"host{number}": it for number, it in enumerate((*hosts.hanging, *hosts.addresses))}
    inventory = Inventory.model_validate(
        {
            "site": "bench",
            "domain": "bench.test",
            "nodes": {name: {"address": it, "role": "host"} for name, it in names.items()},
        }
    )
    targets = {
        name: SshTarget(address, hosts.port, USER, hosts.key, hosts.known_hosts)
        for name, address in names.items()
    }
    # Real hosts have processors of their own; these share the ones of this computer.
    deadline_s = DEADLINE_S * (1 if hosts.hanging else 20)
    facts = HostBootFactsCollector(inventory, SshRunner(targets), deadline_s)()
    silent = [it.mounted.error for it in facts.values() if not it.mounted.known]
    if len(silent) != len(hosts.hanging):
        raise ChildProcessError(f"{len(silent)} without an answer: {silent[:1]}")


def floor(hosts: Hosts) -> None:
    """The same script by ssh(1), with as many workers; the answers are kept, and not read."""
    text = build_script(SECTIONS, "floor")
    options = ("-F", "none", "-o", "BatchMode=yes", "-o", f"UserKnownHostsFile={hosts.known_hosts}")
    exchange = ("-o", f"KexAlgorithms={KEY_EXCHANGE}")
    words = ("ssh", *options, *exchange, "-i", str(hosts.key), "-p", str(hosts.port), "-l", USER)

    def ask(address: str) -> str:
        command = [*words, address, "sh"]
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=True)
        return done.stdout

    with ThreadPoolExecutor(AT_ONCE) as pool:
        if not all(pool.map(ask, hosts.addresses)):
            raise ChildProcessError("a host said nothing")


def by_testinfra(backend: str) -> Callable[[Hosts], None]:
    """The same questions, each by itself, as a test of pytest-testinfra asks them."""

    def read(hosts: Hosts) -> None:
        config = hosts.directory / "ssh_config"
        config.write_text(f"UserKnownHostsFile {hosts.known_hosts}\nStrictHostKeyChecking no\n")
        for address in hosts.addresses:
            host = testinfra.get_host(
                f"{backend}://{USER}@{address}:{hosts.port}",
                ssh_config=str(config),
                ssh_identity_file=str(hosts.key),
            )
            for section in SECTIONS:
                if not host.run(build_script((section,), "one")).stdout:
                    raise ChildProcessError(section.name)

    return read


def by_pyinfra(hosts: Hosts) -> None:
    """The same questions as facts of pyinfra, of all hosts side by side."""
    asked = "\n".join(
        f"assert host.get_fact(Command, {build_script((it,), 'one')!r})" for it in SECTIONS
    )
    deploy, listed = hosts.directory / "deploy.py", hosts.directory / "inventory.py"
    deploy.write_text(
        f"from pyinfra import host\nfrom pyinfra.facts.server import Command\n{asked}\n"
    )
    login = {
        "ssh_user": USER,
        "ssh_port": hosts.port,
        "ssh_key": str(hosts.key),
        "ssh_known_hosts_file": str(hosts.known_hosts),
    }
    listed.write_text(f"hosts = ({list(hosts.addresses)!r}, {login!r})\n")
    command = ["pyinfra", "-y", str(listed), str(deploy)]
    done = subprocess.run(command, cwd=hosts.directory, capture_output=True, text=True, check=False)
    if done.returncode:
        raise ChildProcessError(done.stderr[-2000:])


def spread(values: list[float]) -> dict[str, Any]:
    """The median with its quartiles."""
    low, _, high = quantiles(values, n=4, method="inclusive") if len(values) > 1 else values * 3
    return {"median": round(median(values), 2), "quartiles": [round(low, 2), round(high, 2)]}


def beside(hosts: Hosts, rounds: int) -> Iterator[tuple[str, Any]]:
    """How much more we use than the floor."""
    pairs = [(used(hosts, ours), used(hosts, floor)) for _ in range(rounds)]
    for name, of in (("ratio", "all"), ("caller", "caller"), ("wall", "wall")):
        yield name, spread([getattr(one, of) / getattr(other, of) for one, other in pairs])
    yield "memory_mib", round(max(one.memory_mib for one, _ in pairs))
    yield "caller_ms_a_host", round(1000 * min(it.caller for it, _ in pairs) / len(hosts.addresses))
    yield "ms_a_host", round(1000 * min(it.all for it, _ in pairs) / len(hosts.addresses))


def one_by_one(hosts: Hosts) -> Iterator[tuple[str, float]]:
    """How much more pytest-testinfra, by backend, and pyinfra use than we do."""
    few = replace(hosts, addresses=hosts.addresses[:ONE_BY_ONE])
    least = used(few, ours).all
    for backend in ("ssh", "paramiko"):
        yield backend, round(used(few, by_testinfra(backend)).all / least, 1)
    if shutil.which("pyinfra") is None:
        print("pyinfra is not installed")
        return
    more = (used(hosts, by_pyinfra).all - used(few, by_pyinfra).all) / MORE
    yield "pyinfra", round(more * ONE_BY_ONE / least, 1)


def main() -> None:
    """Print a line for each size, and keep all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hosts", type=int, nargs="+", default=[20], metavar="NUMBER")
    parser.add_argument("--rounds", type=int, default=5, metavar="NUMBER")
    asked = parser.parse_args()
    rows = []
    for size in asked.hosts:
        rounds = max(1, min(asked.rounds, AT_MOST // size))
        with listening(size) as hosts:
            rows.append({"hosts": size, "rounds": rounds, **dict(beside(hosts, rounds))})
        print(json.dumps(rows[-1]), flush=True)
    with listening(ONE_BY_ONE + MORE) as hosts:
        stock = dict(one_by_one(hosts))
    print("one by one", json.dumps(stock), flush=True)
    with listening(min(asked.hosts), HANGING) as hosts:
        hanging = {"hosts": HANGING, "time_outs": round(used(hosts, ours).wall / DEADLINE_S, 2)}
    print("hanging", json.dumps(hanging), flush=True)
    result = {
        "method": METHOD,
        "sizes": rows,
        "one by one": stock,
        "hanging": hanging,
    }
    figures = {}
    for row in rows:
        low, high = row["ratio"]["quartiles"]
        figures[f"{row['hosts']} hosts"] = (low, row["ratio"]["median"], high)
    results.keep("verification", result, figures)


if __name__ == "__main__":
    main()
