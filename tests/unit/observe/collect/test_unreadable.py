"""A file that the login cannot read is never taken for an empty or a missing one."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.drivers.sections import (
    _BLOCKED,
    NO_RIGHT,
    ScriptSection,
    ScriptSectionOutput,
    build_script,
    builtin_section,
    only_if_path_exists,
    require_file_access,
    shell_section,
    split_output,
)
from blackstart.model.results.cause import needs_root_cause
from blackstart.observe.collect.host import access, boot
from blackstart.observe.collect.host.files import files_section
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, split_unreadable
from blackstart.predict.upgrades import collect as due
from tests.support.hosts.read_only_commands import objections

NOBODY = 65534


@pytest.fixture
def top() -> Iterator[Path]:
    """A tree in which a user can read only ``open/a.conf`` and ``unlisted/a.conf``."""
    with tempfile.TemporaryDirectory() as name:
        top = Path(name)
        modes = {"open": 0o755, "secret": 0o755, "closed": 0o000, "unlisted": 0o111}
        for directory, mode in modes.items():
            (top / directory).mkdir()
            (top / directory / "a.conf").write_text("text\n")
            (top / directory / "a.conf").chmod(0o000 if directory == "secret" else 0o644)
            (top / directory).chmod(mode)
        top.chmod(0o755)
        yield top


def as_user(*sections: ScriptSection) -> dict[str, ScriptSectionOutput]:
    user = NOBODY if os.geteuid() == 0 else None
    done = subprocess.run(
        ["sh", "-s"],
        input=build_script(sections, "token"),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        user=user,
        cwd="/",
    )
    return dict(split_output(sections, "token", done.stdout, done.stderr))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("need", "pattern", "blocked"),
    [
        ("read", "open/*.conf", None),
        ("read", "open/missing", None),
        ("read", "missing/*/a.conf", None),
        ("read", "secret/*.conf", "secret/a.conf"),
        ("find", "secret/*.conf", None),
        ("find", "closed/a.conf", "closed/a.conf"),
        ("find", "closed/deep/*/a.conf", "closed/deep/*/a.conf"),
        ("find", "c*/a.conf", "closed/a.conf"),
        ("read", "unlisted/a.conf", None),
        ("find", "unlisted/*.conf", "unlisted/*.conf"),
    ],
)
def test_a_section_fails_without_access(
    top: Path, need: str, pattern: str, blocked: str | None
) -> None:
    section = require_file_access(builtin_section("s", "echo ran"), **{need: [f"{top}/{pattern}"]})
    expected = (
        ScriptSectionOutput(error=f"{NO_RIGHT}{top}/{blocked}")
        if blocked
        else ScriptSectionOutput(lines=("ran",))
    )
    assert as_user(builtin_section("before", "set -f; IFS=/"), section)["s"] == expected


def test_a_section_is_not_skipped_for_a_path_that_the_login_cannot_see(top: Path) -> None:
    answers = as_user(
        only_if_path_exists(
            builtin_section("hidden", "echo ran"), f"{top}/closed/a.conf", otherwise="echo no"
        ),
        only_if_path_exists(
            builtin_section("absent", "echo ran"), f"{top}/open/b.conf", otherwise="echo no"
        ),
    )
    assert answers["hidden"].error == f"{NO_RIGHT}{top}/closed/a.conf"
    assert answers["absent"] == ScriptSectionOutput(lines=("no",))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("command", ["grep text {}", "cat {}", "read -r line <{}"])
def test_a_section_that_goes_on_after_a_denied_read_fails(top: Path, command: str) -> None:
    answer = as_user(shell_section("s", 30, f"{command.format(top / 'secret/a.conf')}; echo done"))[
        "s"
    ]
    assert "secret/a.conf: Permission denied" in str(answer.error)


def test_only_the_facts_that_use_an_unreadable_file_are_unknown(top: Path) -> None:
    paths = [f"{top}/{it}" for it in ("open/a.conf", "secret/a.conf", "closed/*.conf")]
    section = files_section([HostFactTopic(lambda _: {}, files=dict.fromkeys(paths, "all"))])
    container = builtin_section("container", "echo container; echo user 1000")
    reader = FactParser("a1", [section, container], as_user(section, container))
    assert reader.fact_from_file(paths[0], tuple).value == ((1, "text"),)
    assert reader.fact_from_file(f"{top}/open/missing", tuple).value == ()
    for fact in (
        reader.fact_from_file(paths[1], tuple),
        reader.fact_from_file(f"{top}/closed/a.conf", tuple),
        reader.fact_from_files(f"{top}/closed", lambda _: "nothing"),
        reader.fact_from_files(
            "all files", lambda files: [row for it in files.values() for row in it]
        ),
    ):
        assert fact.value is None
        assert fact.because == needs_root_cause("a1")


def test_the_text_of_a_file_cannot_mark_another_as_unreadable() -> None:
    lines = ["file /etc/x", "1:a", "hidden /etc/fstab|"]
    assert split_unreadable(lines) == (lines, {})


def test_the_table_of_access_names_existing_sections() -> None:
    assert {*access.READ, *access.FIND} <= {it.name for it in (*boot.SECTIONS, *due.SECTIONS)}


def test_the_function_that_tests_access_only_reads() -> None:
    assert objections(_BLOCKED) == []
