"""Time the twin of a guest whose disk is read over ssh, beside QEMU on a local copy.

The guest is the machine of ``blackstart rack twin``, as a qcow2 image with a backing file. An
ordinary sshd on loopback stands for its hypervisor. A boot ends when the guest's sshd accepts a
connection.
"""

import argparse
import json
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, suppress
from functools import partial
from ipaddress import IPv4Interface
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

import results
from twin import TIMEOUT_S, delayed

from blackstart.copies.twin.blocks import DiskBlockCache
from blackstart.copies.twin.emulator import X86, QemuInstallation
from blackstart.copies.twin.guests import images, proxmox, sibling
from blackstart.copies.twin.guests.answers import LiveVmAddress, LiveVmProbeResults
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.practice.rack.phases import PhaseProgressDisplay
from blackstart.practice.rack.twin_demo import host as demo
from blackstart.practice.rack.twin_demo.tour import prepare
from tests import programs
lazy from tests.support.servers.sshd import running

MAC, ADDRESS = "52:54:00:00:00:10", IPv4Interface("10.0.2.15/24")
ANSWERS = LiveVmProbeResults((LiveVmAddress(MAC, ADDRESS, (22,), str(ADDRESS.network[2])),))
HYPERVISOR = HostHardwareProfile(X86, 0, 0, 1, (), (), ())


class LocalMachine(TwinVm):
    """The same virtual machine, but QEMU opens the image and its backing file by itself."""

    def _block_nodes(self, *arguments: Any) -> Iterator[dict[str, Any]]:
        *_, overlay = super()._block_nodes(*arguments)
        file = {"driver": "file", "filename": self.cache.disks[0].name}
        yield {"node-name": overlay["backing"], "driver": "qcow2", "read-only": True, "file": file}
        yield overlay


def boot(kind: type[TwinVm], emulator: QemuInstallation, server: SshTarget, image: Path) -> float:
    """Return the seconds from the first command on the hypervisor to the guest's open port."""
    config = f"memory: {demo.MEMORY_MIB}\nvirtio0: {image}\nnet0: virtio={MAC}\n"
    vm, began = proxmox.parse("100", config), time.monotonic()
    with closing(SshRunner({"node": server})) as runner:
        guest = sibling.VmWithDisks(vm, images.resolve(runner, "node", vm))
        began = time.monotonic() if kind is LocalMachine else began
        plan = guest.plan(sibling.as_host(vm, ANSWERS, HYPERVISOR), emulator, demo.MEMORY_MIB, 1)
        reader = RemoteDiskReader(partial(runner.stream, "node", timeout_s=60), guest.paths)
        with (
            closing(DiskBlockCache(reader, guest.files, 4 << 30)) as cache,
            kind(plan, cache) as twin,
        ):
            while time.monotonic() - began < TIMEOUT_S:
                with suppress(OSError):
                    twin.network.connect(str(ADDRESS.ip), 22, 1).close()
                    return time.monotonic() - began
                time.sleep(0.2)
    raise TimeoutError("the guest did not boot")


def main() -> None:
    """Measure, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    programs.to_path()
    base, emulator = prepare(PhaseProgressDisplay())
    runs: dict[str, list[float]] = defaultdict(list)
    with (
        TemporaryDirectory(dir="/var/tmp") as scratch,
        running(Path(scratch)) as sshd,
        delayed(sshd.target(), sshd.host_key, 1) as server,
    ):
        image = Path(scratch, "guest.qcow2")
        create = ["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", base.disk, image]
        subprocess.run(create, check=True)
        for _ in range(rounds):
            runs["local"].append(boot(LocalMachine, emulator, server, image))
            runs["twin"].append(boot(TwinVm, emulator, server, image))
            print(json.dumps(runs), flush=True)
    seconds = {f"{name}_s": round(median(found), 1) for name, found in runs.items()}
    ratios = [twin / local for twin, local in zip(runs["twin"], runs["local"], strict=True)]
    result = {"emulator": str(emulator), "rounds": rounds, **seconds}
    results.keep("sibling", result, {"guest's boot, relative": ratios})


if __name__ == "__main__":
    main()
