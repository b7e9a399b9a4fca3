"""Evidence is readable by its owner alone, whoever writes it."""

import os
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.runtime.permissions import make_tree_private, private_directory, write_private
from tests.support.common.unprivileged_user import needs_root
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness

ANNA, BOB = 1234, 1235


@pytest.fixture(autouse=True)
def everyone_reads() -> Iterator[None]:
    """The umask with which most shells start, or a more generous one."""
    before = os.umask(0o002)
    yield
    os.umask(before)


def shown(root: Path) -> dict[str, tuple[str, int]]:
    """Mode and owner of everything below a directory."""
    found = {}
    for path in sorted(root.rglob("*")):
        status = path.lstat()
        found[str(path.relative_to(root))] = (oct(stat.S_IMODE(status.st_mode)), status.st_uid)
    return found


def test_drill_files_are_readable_only_by_their_owner(tmp_path: Path) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    assert harness.run(fault_of("nas-block")) == "pass"
    (harness.drills / "one" / "recovery.svg").write_text("of a library")
    make_tree_private(harness.drills / "one")
    modes = {name: mode for name, (mode, _) in shown(harness.drills).items()}
    assert {"one/journal.jsonl", "one/facts-before.json", "one/rescue/nas1.txt"} <= modes.keys()
    for name, mode in modes.items():
        assert mode == ("0o700" if name in ("one", "one/rescue") else "0o600"), name


def test_drill_files_are_private_while_the_drill_is_still_running(tmp_path: Path) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    seen: list[dict[str, tuple[str, int]]] = []
    harness.run(fault_of("nas-block"), body=lambda _: seen.append(shown(harness.drills)))
    assert seen[0]["one"][0] == "0o700"
    assert {mode for name, (mode, _) in seen[0].items() if "." in name} == {"0o600"}


def test_failed_write_of_a_private_file_keeps_the_old_content(tmp_path: Path) -> None:
    write_private(tmp_path / "file", "old")
    with pytest.raises(UnicodeEncodeError):
        write_private(tmp_path / "file", "new \ud800")
    assert (tmp_path / "file").read_text() == "old"
    write_private(tmp_path / "file", "new")
    assert [path.name for path in tmp_path.iterdir()] == ["file"]


def test_restricting_permissions_of_a_drill_directory_does_not_follow_symlinks(
    tmp_path: Path,
) -> None:
    victim = tmp_path / "victim"
    victim.write_text("")
    (tmp_path / "drill").mkdir()
    (tmp_path / "drill" / "link").symlink_to(victim)
    make_tree_private(tmp_path / "drill")
    assert stat.S_IMODE(victim.stat().st_mode) == 0o664


@pytest.mark.extended(keep=1)
@needs_root
@pytest.mark.parametrize(
    ("home", "caller", "owner"),
    [(ANNA, None, ANNA), (ANNA, BOB, ANNA), (0, BOB, BOB), (0, None, 0)],
)
def test_files_written_as_root_belong_to_the_directory_owner_or_sudo_caller(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    home: int,
    caller: int | None,
    owner: int,
) -> None:
    for name in ("SUDO_UID", "SUDO_GID"):
        monkeypatch.delenv(name, raising=False)
        if caller is not None:
            monkeypatch.setenv(name, str(caller))
    os.chown(tmp_path, home, home)
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    assert harness.run(fault_of("nas-block")) == "pass"
    harness.recover()
    owners = {name: uid for name, (_, uid) in shown(tmp_path).items() if "leases" not in name}
    assert set(owners.values()) == {owner}, owners


def test_creating_a_private_directory_that_already_exists_keeps_its_permissions(
    tmp_path: Path,
) -> None:
    (tmp_path / "there").mkdir(mode=0o755)
    private_directory(tmp_path / "there")
    assert stat.S_IMODE((tmp_path / "there").stat().st_mode) == 0o755
