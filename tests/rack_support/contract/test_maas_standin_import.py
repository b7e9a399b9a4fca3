"""The image sync really takes memory, processor and disk, ends by itself, and says what became."""

import hashlib
import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.practice.rack.standins.maas.imagesync import (
    MIB,
    ImageImportJob,
    ImageImportSettings,
    load_parameters,
)
from blackstart.practice.rack.standins.maas.importer import CgroupMemoryReader, MemoryBallast, run
from blackstart.practice.rack.topology import PVE
from tests.support.vendors.maas_rack import racks_state
from tests.support.vendors.maas_standin import QUICK, StandIn, image_sets, standing_in, write_images

SLOW = ImageImportSettings(
    resources=3, concurrency=3, mib_each=1, memory_share=0.0, sync_s=60, hold_s=0
)
RUN = """
import sys
from pathlib import Path
from blackstart.practice.rack.standins.maas.importer import MemoryBallast, CgroupMemoryReader
from blackstart.practice.rack.standins.maas.imagesync import ImageImportJob
from blackstart.practice.rack.standins.maas.importer import run
job = ImageImportJob.parse(sys.stdin.readline())
run(job, CgroupMemoryReader(Path(sys.argv[1])), MemoryBallast())
"""


@pytest.fixture
def site(tmp_path: Path) -> Iterator[StandIn]:
    """The rack's MAAS, with its first images."""
    with standing_in(tmp_path, racks_state()) as site:
        write_images(site.layout, site.state)
        yield site


def whole(site: StandIn) -> list[bool]:
    """Of each boot resource, whether its newest set is complete."""
    return [sets[max(sets)]["complete"] for sets in image_sets(site.client()).values()]


def events(site: StandIn) -> list[str]:
    shown = site.client().call("GET", "events/?op=query&level=DEBUG")
    return [event["description"] for event in shown["events"]]


def importing(site: StandIn) -> bool:
    answer: bool = site.client().call("GET", "boot-resources/?op=is_importing")
    return answer


def start(site: StandIn, wanted: ImageImportSettings = QUICK) -> None:
    site.layout.image_sync_parameters_file.write_text(wanted.to_json())
    site.maas.images.start()


def test_image_import_replaces_files_and_reports_their_real_hashes(site: StandIn) -> None:
    before = {path.name for path in site.layout.images_directory.iterdir()}
    start(site)
    site.until_imported()
    assert whole(site) == [True] * 8
    paths = list(site.layout.images_directory.iterdir())
    assert len(paths) == 24
    assert not before & {path.name for path in paths}
    assert {path.stat().st_size for path in paths} == {MIB}
    shown = {
        file["sha256"]
        for sets in image_sets(site.client()).values()
        for file in sets[max(sets)]["files"].values()
    }
    assert shown == {hashlib.sha256(path.read_bytes()).hexdigest() for path in paths}
    assert all(len(sets) == 1 for sets in image_sets(site.client()).values())


def test_repeated_image_imports_do_not_fill_the_disk(site: StandIn) -> None:
    for _ in range(3):
        start(site)
        site.until_imported()
        time.sleep(1.1)  # a version is of a second
    assert sum(path.stat().st_size for path in site.layout.images_directory.iterdir()) == 24 * MIB


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_stopped_image_import_is_reported_as_incomplete(site: StandIn, end: str) -> None:
    start(site, SLOW)
    assert importing(site)
    if end == "stop":
        site.client().call("POST", "boot-resources/?op=stop_import")
        number = signal.SIGTERM
    else:
        process = site.maas.images._process
        assert process is not None
        process.kill()
        site.until_imported()
        number = signal.SIGKILL
    assert not importing(site)
    assert whole(site) == [False, *[True] * 7]
    why = f"the importing process ended by signal {int(number)}"
    assert events(site)[0] == f"Failed to import images: {why}"
    # The old one is there until a new one is whole, and the next import puts all right.
    assert len(image_sets(site.client())[1]) == 2
    time.sleep(1.1)
    start(site)
    site.until_imported()
    assert whole(site) == [True] * 8


def test_incomplete_image_set_stays_incomplete_after_a_daemon_restart(
    tmp_path: Path,
) -> None:
    with standing_in(tmp_path / "one", racks_state()) as site:
        write_images(site.layout, site.state)
        start(site, SLOW)
    left = json.loads(site.layout.state.read_text())
    with standing_in(tmp_path / "two", left) as after:
        write_images(after.layout, left)
        assert whole(after) == [False, *[True] * 7]
        assert not importing(after)


def test_second_concurrent_image_import_returns_at_once_without_effect(site: StandIn) -> None:
    start(site, SLOW)
    first = site.maas.images._process
    site.client().call("POST", "boot-resources/?op=import")
    assert site.maas.images._process is first
    assert events(site) == ["Started importing of boot images from 1 source(s)."]


def test_missing_or_truncated_file_makes_its_image_set_incomplete(site: StandIn) -> None:
    first, second, *_ = sorted(site.layout.images_directory.glob("[12]-*-squashfs"))
    first.unlink()
    os.truncate(second, 100)
    assert whole(site) == [False, False, *[True] * 6]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('{"resources": 25}', "out of bounds: resources"),
        ('{"mib_each": 6}', "out of bounds: mib_each"),
        ('{"memory_share": 1}', "out of bounds: memory_share"),
        ('{"sync_s": 0}', "out of bounds: sync_s"),
        ('{"forever": true}', "has keys other than concurrency"),
        ("{", "Expecting property name"),
    ],
)
def test_image_import_with_invalid_parameters_is_rejected(
    site: StandIn, text: str, said: str
) -> None:
    site.layout.image_sync_parameters_file.write_text(text)
    answer = site.maas.images
    answer.start()
    assert not answer.running
    assert said in events(site)[0]
    assert whole(site) == [True] * 8


def test_image_import_parameters_come_from_a_file_or_the_defaults(tmp_path: Path) -> None:
    assert load_parameters(tmp_path / "none.json") == ImageImportSettings()
    (tmp_path / "some.json").write_text(SLOW.to_json())
    assert load_parameters(tmp_path / "some.json") == SLOW


def cgroup(directory: Path, limit: str, held: int, cached: int) -> Path:
    """Files of a control group, as the kernel shows them."""
    directory.mkdir(exist_ok=True)
    (directory / "memory.max").write_text(f"{limit}\n")
    (directory / "memory.current").write_text(f"{held + cached}\n")
    stat = f"anon {held}\nfile {cached}\ninactive_file {cached}\nactive_file 0\n"
    (directory / "memory.stat").write_text(stat)
    return directory


def test_guest_memory_is_read_as_the_cgroup_limit_and_unreclaimable_usage(tmp_path: Path) -> None:
    memory = CgroupMemoryReader(cgroup(tmp_path / "cgroup", str(384 * MIB), 90 * MIB, 50 * MIB))
    assert (memory.limit_bytes(), memory.used_bytes()) == (384 * MIB, 90 * MIB)


def test_image_import_allocates_no_memory_without_a_cgroup_limit(tmp_path: Path) -> None:
    """A share of a whole host would be an outage of its own."""
    wanted = ImageImportSettings(
        resources=1, concurrency=1, mib_each=1, memory_share=0.9, sync_s=0.1, hold_s=0
    )
    for directory in (cgroup(tmp_path / "open", "max", 0, 0), tmp_path / "none"):
        memory = CgroupMemoryReader(directory)
        assert memory.limit_bytes() == 0
        grown = MemoryBallast()
        run(ImageImportJob(str(tmp_path), ("a",), MIB, wanted), memory, grown)
        assert grown.size == 0


def resident(process: subprocess.Popen[str]) -> int:
    """Anonymous memory of a process that is really there, in bytes."""
    text = Path(f"/proc/{process.pid}/status").read_text()
    found = re.search(r"RssAnon:\s+(\d+) kB", text)
    return int(found[1]) * 1024 if found else 0


def test_image_import_allocates_holds_and_releases_its_share_of_memory(tmp_path: Path) -> None:
    """In small: a limit of 200 MiB of which 40 are taken, and a share of 0.6."""
    wanted = ImageImportSettings(
        resources=2, concurrency=2, mib_each=1, memory_share=0.6, sync_s=3, hold_s=2
    )
    group = cgroup(tmp_path / "cgroup", str(200 * MIB), 40 * MIB, 60 * MIB)
    job = ImageImportJob(str(tmp_path), ("a", "b"), MIB, wanted)
    began = time.monotonic()
    with subprocess.Popen(
        [sys.executable, "-c", RUN, str(group)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(job.to_json_line())
        process.stdin.close()
        seen = []
        while process.poll() is None and time.monotonic() - began < 60:
            seen.append(resident(process))
            time.sleep(0.1)
        reports = [json.loads(line) for line in process.stdout]
    took = time.monotonic() - began
    assert process.returncode == 0
    assert took >= wanted.sync_s + wanted.hold_s
    grown = max(seen) - min(each for each in seen if each)
    assert 0.6 * 200 * MIB - 40 * MIB <= grown <= 100 * MIB
    half_way = [each for each in seen if min(seen) + 10 * MIB < each < max(seen) - 10 * MIB]
    assert half_way, "it grows step by step"
    assert {each.get("file") for each in reports} == {"a", "b", None}
    assert reports[-1] == {"done": True}


def test_simulated_memory_load_reports_allocated_bytes_and_ignores_a_negative_allocation() -> None:
    ballast = MemoryBallast()
    ballast.allocate_more(10 * MIB)
    ballast.allocate_more(-5)
    assert ballast.size == 10 * MIB


def test_image_import_exhausts_node_memory_only_if_the_maas_guest_is_oversized() -> None:
    """As ``imagesync`` explains it: harmless as it is, too much with ``memory: 2304``."""
    pve1 = PVE.machine("pve1")
    maas = next(guest for guest in PVE.guests if guest.role == "maas")
    wanted = ImageImportSettings()
    assert sum(guest.memory_mib for guest in PVE.guests_of("pve1")) <= pve1.memory_mib / 2
    assert 2 * wanted.resources * wanted.mib_each <= 512 / 5
    assert wanted.sync_s + wanted.hold_s <= 60
    services_mib, host_mib = 120, 400
    assert wanted.memory_share * maas.memory_mib > services_mib
    assert (1 - wanted.memory_share) * maas.memory_mib > 64
    assert wanted.memory_share * 2304 + host_mib > pve1.memory_mib
