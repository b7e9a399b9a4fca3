"""Hardware virtualisation is used once proven, on made-up hosts; how fast one emulates."""

import json
import os
import time
from pathlib import Path

import pytest

from blackstart.practice.rack import kvm, speed
from blackstart.practice.rack.image import RackImage
from blackstart.practice.rack.topology import DEMO, PVE
from tests.rack_support.unit.programs import program


@pytest.fixture
def virtual(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A host that has /dev/kvm; the image's QEMU is what a test writes to the directory."""
    monkeypatch.setattr(os, "access", lambda path, mode: path == "/dev/kvm")
    return tmp_path / "emulator"


def proven(tmp_path: Path) -> bool:
    return kvm.works(RackImage(tmp_path), tmp_path / "cache")


def test_kvm_is_used_if_the_test_boot_reaches_user_space(virtual: Path, tmp_path: Path) -> None:
    program(virtual, "qemu-system-x86_64", "echo '[ 0.5] Run /init as init process'; exec sleep 60")
    begun = time.monotonic()
    assert proven(tmp_path)
    assert time.monotonic() - begun < 50  # it sleeps for 60 s


def test_kvm_is_not_used_if_the_test_boot_hangs_after_the_firmware(
    virtual: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kvm, "PROOF_LIMIT_S", 0.5)
    program(virtual, "qemu-system-x86_64", "echo SeaBIOS; exec sleep 60")
    assert not proven(tmp_path)


def test_cached_kvm_test_result_is_valid_only_until_the_host_reboots(
    virtual: Path, tmp_path: Path
) -> None:
    program(virtual, "qemu-system-x86_64", "exit 1")
    assert not proven(tmp_path)
    program(virtual, "qemu-system-x86_64", "echo Run /init as init process")
    assert not proven(tmp_path), "the result of this boot is kept"
    kept = tmp_path / "cache/kvm.json"
    kept.write_text(json.dumps({"boot": "an earlier one", "works": False}))
    assert proven(tmp_path)


def test_kvm_is_not_tested_when_dev_kvm_is_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "access", lambda *_: False)
    assert not proven(tmp_path)
    assert not (tmp_path / "cache").exists()


SPINS = "i=0; while [ $i -lt {} ]; do i=$((i+1)); done; echo Run /init as init process"


def slowness(tmp_path: Path, *, accelerated: bool = False) -> float:
    return speed.slowness(RackImage(tmp_path), tmp_path / "cache", accelerated=accelerated)


def test_slowness_factor_is_measured_from_the_cpu_time_of_an_emulated_boot(
    virtual: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("BLACKSTART_SLOWNESS", raising=False)
    monkeypatch.setattr(speed, "measure_contention", lambda: 1.0)
    program(virtual, "qemu-system-x86_64", SPINS.format(200_000))
    used = kvm.time_test_boot(RackImage(tmp_path), speed.EMULATED, 60)
    assert used is not None
    monkeypatch.setattr(speed, "USUAL_S", used / 3)
    assert 1.5 < slowness(tmp_path) < 6
    program(virtual, "qemu-system-x86_64", "exit 1")
    assert 1.5 < slowness(tmp_path) < 6, "what was measured since the host booted is kept"


def test_cpu_contention_increases_the_timeout_multiplier(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("BLACKSTART_SLOWNESS", raising=False)
    moments = iter([0.0, 4.0])  # four seconds for half a second of work on each of two processors
    monkeypatch.setattr(os, "cpu_count", lambda: 2)
    monkeypatch.setattr(speed.time, "monotonic", lambda: next(moments))
    monkeypatch.setattr(kvm, "children_cpu_seconds", iter([10.0, 12.0]).__next__)
    assert slowness(tmp_path, accelerated=True) == 4.0


def test_slowness_environment_variable_overrides_the_measurement(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("BLACKSTART_SLOWNESS", "3.5")
    assert slowness(tmp_path) == 3.5


def test_slowness_factor_is_derived_from_the_timeout_when_the_qemu_benchmark_fails(
    virtual: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("BLACKSTART_SLOWNESS", raising=False)
    monkeypatch.setattr(speed, "measure_contention", lambda: 1.0)
    monkeypatch.setattr(speed, "USUAL_S", 10.0)
    program(virtual, "qemu-system-x86_64", "exit 1")
    assert slowness(tmp_path) == speed.LIMIT_S / 10


@pytest.mark.parametrize(
    ("topology", "cores", "contention", "is_enough"),
    [(DEMO, 2, 1.1, True), (DEMO, 2, 2.0, False), (PVE, 2, 1.0, False), (PVE, 4, 1.1, True)],
)
def test_second_emulated_cpu_requires_a_free_core(
    monkeypatch, topology, cores, contention, is_enough
):
    monkeypatch.setattr(os, "cpu_count", lambda: cores)
    monkeypatch.setattr(speed, "measure_contention", lambda: contention)
    assert speed.has_cpus_for(topology) is is_enough
