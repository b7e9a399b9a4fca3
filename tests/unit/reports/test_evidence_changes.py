"""Ten thousand changes to packs, each of which ``blackstart evidence verify`` finds."""

import json
import os
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.safety.chain import next_chain_link
from blackstart.errors import BlackstartError
from blackstart.reports.evidence.pack import MANIFEST, as_zip, pack, unzip, verify_pack
from tests.support.reports.drill_directory import Story, make

pytestmark = pytest.mark.extended

DRILLS = 12
BYTES, EDITS = 6000, 1000
"""Of each kind: 10,000 together."""
Chain = list[dict[str, Any]]
Edit = Callable[[Chain, random.Random], None]


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """A small pack of the last of twelve drills: each was refused, and has its place."""
    folder = tmp_path_factory.mktemp("changes") / "drills"
    for number in range(DRILLS):
        link = next_chain_link(folder, "rack").document()
        made = make(folder, Story(refused=("window: closed",), chain=link), number)
    return dict(pack(made, made_at="2026-01-02T00:00:00+00:00", made_by="ops@home"))


def is_found(act: Callable[[], object]) -> bool:
    try:
        act()
    except BlackstartError:
        return True
    return False


def test_evidence_verification_detects_any_changed_byte(
    whole: dict[str, bytes], tmp_path: Path
) -> None:
    """Also in the container itself: its dates, names and lengths."""
    content, file, chosen = as_zip(whole), tmp_path / "pack.zip", random.Random(1)
    file.write_bytes(content)
    verify_pack(unzip(file))
    with file.open("r+b") as opened:  # in place: ext4 writes a truncated file to the disk at once
        for _ in range(BYTES):
            at, other = chosen.randrange(len(content)), chosen.randrange(1, 256)
            os.pwrite(opened.fileno(), bytes([content[at] ^ other]), at)
            assert is_found(lambda: verify_pack(unzip(file))), (at, other)
            os.pwrite(opened.fileno(), content[at : at + 1], at)
    verify_pack(unzip(file))


def dropped(chain: Chain, chosen: random.Random) -> None:
    """One is gone, and the others close the gap or leave it."""
    chain.pop(chosen.randrange(len(chain) - 1))
    if chosen.random() < 0.5:
        for number, place in enumerate(chain, start=1):
            place["number"] = number


def swapped(chain: Chain, chosen: random.Random) -> None:
    """Two change places, with their numbers or without."""
    one, other = chosen.sample(range(len(chain)), 2)
    chain[one], chain[other] = chain[other], chain[one]
    if chosen.random() < 0.5:
        chain[one]["number"], chain[other]["number"] = one + 1, other + 1


def renumbered(chain: Chain, chosen: random.Random) -> None:
    place = chosen.choice(chain)
    place["number"] += chosen.choice([-2, -1, 1, 2, 10])


def backdated(chain: Chain, chosen: random.Random) -> None:
    """A journal with another date, written anew as a whole, ends with another hash."""
    place = chosen.choice(chain)
    place["head"] = place["then"] = f"{chosen.getrandbits(256):064x}"


@pytest.mark.parametrize("edit", [dropped, swapped, renumbered, backdated])
def test_evidence_verification_detects_dropped_swapped_renumbered_or_backdated_drill_entries(
    whole: dict[str, bytes], edit: Edit
) -> None:
    """Though the rest of the manifest was made to agree with it."""
    chosen = random.Random(2)
    for turn in range(EDITS):
        manifest = json.loads(whole[MANIFEST])
        edit(manifest["chain"], chosen)
        changed = {**whole, MANIFEST: json.dumps(manifest).encode()}
        assert is_found(lambda changed=changed: verify_pack(changed)), turn  # type: ignore[misc]
