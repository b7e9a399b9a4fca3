"""Time a twin's boot over ssh, beside the same boot from a local file and a copy with dd.

The disk is that of ``blackstart rack twin``. An ordinary sshd on loopback serves it as a file, so
that the ssh of an emulated host is not what is measured. A boot ends when our login works and
systemd has started everything.

The whole of ``verify --twin`` is timed against the running demo host. Its floor is two local boots.
"""

import argparse
import json
import os
import re
import resource
import socket
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import results

from blackstart.copies.twin import hardware
from blackstart.copies.twin.blocks import DiskBlockCache, Key
from blackstart.copies.twin.boot import TwinBootExpectations, TwinBootWatcher, twin_target
from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.copies.twin.host import describe
from blackstart.copies.twin.machine import TwinVm, TwinVmSpec
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.practice.rack.phases import PhaseProgressDisplay
from blackstart.practice.rack.twin_demo import host as demo
from blackstart.practice.rack.twin_demo.tour import prepare
from blackstart.runtime.invocation import module_command
from tests import programs
lazy from tests.support.servers.sshd import running

TIMEOUT_S = 900.0
MIB = 1 << 20
HOLD_S = 10
STAGES = {
    "command": r"MiB read, done",
    "reading": r"MiB read, reading the host",
    "first_boot": r"boot 1 .*: (firmware|kernel|waiting|starting)",
    "comparing": r": comparing",
    "shutdown": r"MiB read, shutting down",
    "second_boot": r"boot 2 .*: (firmware|kernel|waiting|starting)",
}
"""The progress lines with which each stage begins."""


class LocalMachine(TwinVm):
    """The same virtual machine, but QEMU reads the disk from a local file by itself."""

    disk: Path

    def _arguments(
        self, monitor: socket.socket, serial: socket.socket, theirs: ExitStack
    ) -> list[str]:
        arguments = super()._arguments(monitor, serial, theirs)
        at = arguments.index("-blockdev") + 1
        local = {"driver": "file", "filename": str(self.disk), "read-only": True}
        arguments[at] = json.dumps({"node-name": json.loads(arguments[at])["node-name"], **local})
        return arguments


@contextmanager
def delayed(target: SshTarget, host_key: str, round_trip_ms: int) -> Iterator[SshTarget]:
    """Yield the same login through a proxy that adds a round-trip time."""
    proxy = [sys.executable, Path(__file__).with_name("delay_proxy.py")]
    command = [*proxy, str(target.port), str(round_trip_ms)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        port = int(process.stdout.readline())
        with target.known_hosts.open("a") as file:
            file.write(f"[127.0.0.1]:{port} {host_key}\n")
        yield replace(target, port=port)


def boot(  # noqa: PLR0913
    plan: TwinVmSpec,
    expected: TwinBootExpectations,
    server: SshTarget,
    disk: Path,
    *,
    local: bool = False,
    prefetch: Sequence[Key] = (),
) -> tuple[dict[str, float], list[Key]]:
    """Boot once. Return the figures, and the chunks that the boot read."""
    disks = (replace(plan.host.disks[0], size=disk.stat().st_size),)
    plan = replace(plan, host=replace(plan.host, disks=disks))
    began, cpu = time.monotonic(), time.process_time()
    with closing(SshRunner({"disk": server})) as runner:
        reader = RemoteDiskReader(partial(runner.stream, "disk", timeout_s=60), [str(disk)])
        with closing(DiskBlockCache(reader, disks, 4 << 30)) as cache:
            threading.Thread(target=cache.prefetch, args=(prefetch,), daemon=True).start()
            LocalMachine.disk = disk
            with (LocalMachine if local else TwinVm)(plan, cache) as machine:
                TwinBootWatcher(machine, expected, lambda _: None, lambda _: None).wait_for_login()
                with closing(SshRunner({"twin": twin_target(machine, expected)})) as twin:
                    done = twin.run("twin", "systemctl is-system-running --wait", timeout_s=300)
                assert done.stdout == "running\n", done
                figures = {"seconds": time.monotonic() - began, "cpu_s": time.process_time() - cpu}
                read = machine.execute("query-blockstats")[0]["stats"]["rd_bytes"]
            return figures | {"mib": (read if local else cache.fetched) / MIB}, list(cache.used)


def copy(server: SshTarget, disk: Path) -> dict[str, float]:
    """Copy the whole disk with dd over OpenSSH, and discard it."""
    options = ["-F", os.devnull, "-i", server.key, "-p", str(server.port)]
    options += ["-o", f"UserKnownHostsFile={server.known_hosts}"]
    began = time.monotonic()
    subprocess.run(
        ["ssh", *options, f"{server.user}@127.0.0.1", f"dd if={disk} bs=1M status=none"],
        stdout=subprocess.DEVNULL,
        timeout=TIMEOUT_S,
        check=True,
    )
    return {"seconds": time.monotonic() - began, "mib": disk.stat().st_size / MIB}


def time_stages(command: Sequence[str], directory: str) -> dict[str, float]:
    """Run ``verify --twin``, and return the seconds in each stage of its progress lines."""
    # The timeouts are meant for real machines, and the demo host may be emulated.
    environment = {"BLACKSTART_SLOWNESS": "4", **os.environ, "BLACKSTART_STATE": directory}
    seconds = dict.fromkeys(STAGES, 0.0)
    stage, since = "command", time.monotonic()
    with subprocess.Popen(
        command,
        cwd=directory,
        env=environment,
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        for line in process.stderr:
            print(line, end="", file=sys.stderr)
            if found := next((k for k, it in STAGES.items() if re.search(it, line)), None):
                seconds[stage] += time.monotonic() - since
                stage, since = found, time.monotonic()
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    seconds[stage] += time.monotonic() - since
    return seconds


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of a running process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def whole_command(live: demo.DemoHost, parent: str) -> dict[str, float]:
    """Time ``verify --twin`` until it says GO, without records of an earlier run."""
    target, host_cpu_s = live.target, cpu_seconds(live.process.pid)
    login = {
        "user": target.user,
        "port": target.port,
        "key": f"file:{target.key}",
        "known_hosts": f"file:{target.known_hosts}",
    }
    nodes = {demo.NAME: {"address": target.address, "ssh": login}}
    site = {"site": "demo", "domain": "lan", "hold": f"{HOLD_S}s", "nodes": nodes}
    with TemporaryDirectory(dir=parent) as directory:
        Path(directory, "demo.yaml").write_text(json.dumps(site))
        options = ("--inventory=demo.yaml", "--before=reboot", "--twin", "--json=result.json")
        stages = time_stages(module_command("blackstart", "verify", *options), directory)
        twin = json.loads(Path(directory, "result.json").read_text())["twins"][demo.NAME]
    assert twin["boots"] == ["power cut", "reboot"], twin
    host_cpu_s = cpu_seconds(live.process.pid) - host_cpu_s
    return {"seconds": sum(stages.values()), "host_cpu_s": host_cpu_s, **stages}


def main() -> None:
    """Measure, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    programs.to_path()
    image, emulator = prepare(PhaseProgressDisplay())
    runs: dict[str, list[dict[str, float]]] = defaultdict(list)
    with (
        demo.running_demo_host(image, emulator) as live,
        TemporaryDirectory(dir="/var/tmp") as scratch,
    ):
        live.wait_until_booted()
        host, state = (
            describe(live.runner, demo.NAME),
            HostStateReader(live.runner, demo.NAME).read(),
        )
        nodes = {demo.NAME: {"address": host.login.server}}
        inventory = Inventory.model_validate({"site": "demo", "domain": "lan", "nodes": nodes})
        commands = [whole_command(live, scratch) for _ in range(rounds)]
        live.process.kill()
        plan = TwinVmSpec(host, emulator, hardware.devices(host, [0]), demo.MEMORY_MIB)
        expected = TwinBootExpectations(
            name=demo.NAME,
            target=live.target,
            address=host.login.server,
            port=host.login.port,
            same_path=True,
            baseline=MachineBaseline(demo.NAME, state, host, inventory),
            probes=(),
            hold_s=0,
            timeout_s=TIMEOUT_S,
        )
        small, large = image.disk, Path(scratch, "large.raw")
        subprocess.run(["cp", "--sparse=always", small, large], check=True)
        os.truncate(large, 10 * small.stat().st_size)
        with (
            running(Path(scratch)) as sshd,
            delayed(sshd.target(), sshd.host_key, 1) as near,
            delayed(sshd.target(), sshd.host_key, 20) as far,
        ):
            run = partial(boot, plan, expected)
            for _ in range(rounds):
                runs["floor"].append(run(near, small, local=True)[0])
                figures, chunks = run(near, small)
                runs["near"].append(figures)
                runs["large"].append(run(near, large)[0])
                runs["far"].append(run(far, small)[0])
                runs["far_again"].append(run(far, small, prefetch=chunks)[0])
                runs["dd"].append(copy(near, small))
                print({name: found[-1] for name, found in runs.items()}, flush=True)
    rows = {
        name: {key: round(median(it[key] for it in found), 2) for key in found[0]}
        for name, found in runs.items()
    }
    pairs = zip(runs["near"], runs["floor"], strict=True)
    ratios = [twin["seconds"] / floor["seconds"] for twin, floor in pairs]
    result = {
        "emulator": str(emulator),
        "rounds": rounds,
        "rows": rows,
        "command": {
            **{key: round(median(it[key] for it in commands), 1) for key in commands[0]},
            "holds_s": 2 * HOLD_S,
        },
        "memory_mib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10,
    }
    totals = [it["seconds"] for it in commands]
    results.keep("twin", result, {"boot at 1 ms, relative": ratios, "verify --twin, s": totals})


if __name__ == "__main__":
    main()
