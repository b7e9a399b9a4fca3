"""A worker's jobs for hosts whose disk is a boot sector. Only reading the host is replaced.

The test's directory is the parent of ``TwinJob.records``. Each QEMU that starts is logged there.
"""

import json
import os
import shutil
import threading
from contextlib import closing
from dataclasses import replace

from blackstart.cli.twins import worker
from blackstart.copies.twin import emulator, judge, trial
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.blocks import DiskBlockCache
from blackstart.copies.twin.loss import UNITS, TwinRegression
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from tests.support.copies import twin_host
from tests.support.copies.twin_states import snapshot

real_boot, real_measure = worker.boot, worker.measure
MEMORY_MIB = {"small": 64, "large": 1900}


def describe(_runner, name):
    return twin_host.host(memory_mib=MEMORY_MIB[name])


def measure(job, report):
    worker.describe = describe
    return real_measure(job, report)


def boot(job, report):
    """Boot for real. While the file ``hold`` exists, a twin stays in its first boot."""
    directory = job.records.parent
    image = twin_host.boot_sector(directory / f"{job.name}.raw", "grub rescue> ")

    def open_disks(_trial, host):
        reader = RemoteDiskReader(twin_host.LocalStreams(), [str(image)])
        return closing(DiskBlockCache(reader, host.disks, 1 << 30))

    def follow(self, kind, newer=None, original=trial.TwinBootTest.follow):
        record = {"host": job.name, "worker": os.getppid(), "process": os.getpid()}
        with (directory / "started").open("a") as file:
            print(json.dumps(record | {"qemu": self.machine.process.pid}), file=file)
        if (directory / "hold").exists():
            self.losses = [TwinRegression(UNITS, "nginx", "nginx has failed")]
            threading.Event().wait()
        return original(self, kind, newer)

    qemu = emulator.QemuInstallation((shutil.which("qemu-system-x86_64"),), emulator.OLDEST)
    emulator.find = lambda *_: qemu
    judge.DEAD_END_S = 0.5
    HostStateReader.read_baseline = HostStateReader.read = lambda *_, **__: snapshot()
    LiveHostFacts.read = lambda *_: LiveHostFacts()
    trial.describe = describe
    trial.TwinVm = lambda plan, cache: TwinVm(replace(plan, memory_mib=64), cache)
    trial.TwinBootTest._sync = lambda _: None
    trial.TwinBootTest._open_disks = open_disks
    trial.TwinBootTest.follow = follow
    return real_boot(job, report)
