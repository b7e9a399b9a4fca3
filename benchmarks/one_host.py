"""A host as fast as this computer: a systemd of its own, a real sshd, and a web service.

It and the harness each have a network namespace, joined by a cable. Both end with the benchmark.
"""

import json
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests import programs
from tests.support.machines.machine import Machine, machine, set_quota

ADDRESS, HARNESS = "10.78.0.11", "10.78.0.1"
STARTS_S, HOLD_S = 5, 10
DATABASE_PORT = 5432
SCENARIO = """\
import pytest

from blackstart import Drill, default_invariants, restart_service


@pytest.mark.drill(fault="service-restart", budget="3m")
def test_web(drill: Drill, node: str) -> None:
    with drill.fault(restart_service(node, "web.service")):
        drill.recovers(*default_invariants(drill.inventory))
"""
SSHD = """\
HostKey {0}/host_key
AuthorizedKeysFile {0}/id.pub
PidFile none
StrictModes no
UsePAM no
LogLevel ERROR
"""


@contextmanager
def _network() -> Iterator[int]:
    """An empty network namespace, by the id of the process that keeps it."""
    words = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "sleep", "infinity"]
    own = Path("/proc/self/ns/net").readlink()
    with subprocess.Popen(words) as keeper:
        try:
            while Path(f"/proc/{keeper.pid}/ns/net").readlink() == own:
                time.sleep(0.01)
            yield keeper.pid
        finally:
            keeper.kill()


def _ip(network: int, *commands: str) -> None:
    for command in commands:
        words = ["nsenter", f"--net=/proc/{network}/ns/net", "ip", *command.split()]
        subprocess.run(words, check=True)


def _serve(host: Machine, keys: Path) -> None:
    """Start its services. It has a boot id of its own, or the harness would not break it."""
    sshd = shutil.which("sshd", path=f"{programs.BEYOND}:{programs.cache() / 'bin'}")
    if sshd is None:
        raise FileNotFoundError(programs.without("sshd"))
    host.unit("sshd.service", "[Service]", f"ExecStart={sshd} -D -e -f {keys}/sshd_config")
    serve = "/usr/bin/python3 -m http.server 80 --directory /var/lib"
    host.unit("web.service", "[Service]", f"ExecStartPre=sleep {STARTS_S}", f"ExecStart={serve}")
    boot_id = "/proc/sys/kernel/random/boot_id"
    done = host.run(
        "host1",
        f"cat /proc/sys/kernel/random/uuid >/var/boot_id && mount --bind /var/boot_id {boot_id} "
        "&& mkdir -p /run/sshd && systemctl start sshd web",
        timeout_s=30,
    )
    assert done.ok, done.stderr


def _add_database(host: Machine) -> None:
    """A service that the web service requires. Its start waits, and takes processor time."""
    host.unit(
        "database.service",
        "[Unit]",
        "Wants=web.service",  # Requires= stops it with the database, but never starts it
        "[Service]",
        f"ExecStartPre=sleep {STARTS_S}",
        "ExecStartPre=/usr/bin/python3 -c 'sum(i * i for i in range(10**7))'",
        f"ExecStart=/usr/bin/python3 -m http.server {DATABASE_PORT} --directory /var/lib",
    )
    (host.disk / "units/web.service.d").mkdir()
    needs = ("[Unit]", "Requires=database.service", "After=database.service")
    host.unit("web.service.d/database.conf", *needs, "[Service]", "Restart=always")
    done = host.run("host1", "systemctl start database", timeout_s=120)
    assert done.ok, done.stderr


@contextmanager
def one_host(
    *, database: bool = False, processors: float | None = None
) -> Iterator[tuple[Path, list[str]]]:
    """A directory with ``site.yaml`` and ``test_web.py``, and what begins a command there.

    With ``database`` it has a second service; ``processors`` limits its processor time.
    """
    with ExitStack() as stack:
        site = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="blackstart-host-")))
        keys = site / "keys"
        keys.mkdir()
        for name in ("host_key", "id"):
            words = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", keys / name]
            subprocess.run(words, check=True)
        key = " ".join((keys / "host_key.pub").read_text().split()[:2])
        (keys / "known_hosts").write_text(f"{ADDRESS} {key}\n")
        (keys / "sshd_config").write_text(SSHD.format(keys))
        theirs, ours = stack.enter_context(_network()), stack.enter_context(_network())
        _ip(theirs, f"link add lan type veth peer name lan netns {ours}")
        for network, address in ((theirs, ADDRESS), (ours, HARNESS)):
            _ip(network, f"address add {address}/24 dev lan", "link set lan up", "link set lo up")
        network = Path(f"/proc/{theirs}/ns/net")
        limited = processors is not None
        seen = [str(it) for it in (keys, programs.cache()) if it.exists()]
        host = stack.enter_context(
            machine(site / "disk", *seen, controlled=limited, network=network)
        )
        _serve(host, keys)
        services = {"web": {"http": f"http://{ADDRESS}/"}}
        if database:
            _add_database(host)
            services["database"] = {"tcp": f"{ADDRESS}:{DATABASE_PORT}"}
        if processors is not None:
            set_quota(host.cpu_group, processors)
        faults = ("service-restart", "service-stop", "service-kill")
        consent = {fault: {"until": "2099-12-31", "reason": "a benchmark"} for fault in faults}
        inventory = {
            "site": "bench",
            "domain": "bench.test",
            "ssh": {"key": f"file:{keys}/id", "known_hosts": f"file:{keys}/known_hosts"},
            "nodes": {"host1": {"address": ADDRESS, "role": "host", "may_break": consent}},
            "services": services,
            "hold": f"{HOLD_S}s",
        }
        (site / "site.yaml").write_text(json.dumps(inventory))
        (site / "test_web.py").write_text(SCENARIO)
        yield site, ["nsenter", f"--net=/proc/{ours}/ns/net", f"--wd={site}"]
