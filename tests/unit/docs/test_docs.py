"""The manual says what the code does: tables that list what the code knows are complete."""

import os
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from blackstart.cli.main import COMMANDS
from blackstart.drills.safety.guard import GUARDS
from blackstart.model.faults.table import SHIPPED
from tests.support.docs.authoring import (
    API_PAGE,
    HELPERS_PAGE,
    MADE,
    PAGE,
    api_page,
    helpers_page,
    sections,
    write_page,
)
from tests.support.docs.pages import PAGES
from tests.support.docs.public_api import MODULES, exported_names
from tests.support.docs.reference import commands_page, inventory_page, worlds_page
from tests.support.docs.self_explanatory import HELPER_NAMES, TYPE_NAMES
from tests.support.paths import ROOT


def first_column(page: str) -> set[str]:
    return set(re.findall(r"^\| `([^`]+)` \|", (ROOT / "docs" / page).read_text(), re.MULTILINE))


def test_every_fault_is_described() -> None:
    assert set(SHIPPED) <= first_column("reference/faults.md")


def test_every_guard_is_described() -> None:
    assert {guard.name for guard in GUARDS} <= first_column("reference/guards.md")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("name", "page"),
    [
        ("reference/inventory.md", inventory_page),
        ("reference/commands.md", commands_page),
        ("how-to/write.md", write_page),
        ("reference/worlds.md", worlds_page),
        ("reference/api.md", api_page),
        ("reference/helpers.md", helpers_page),
    ],
)
def test_generated_page_is_up_to_date(name: str, page: Callable[[], str]) -> None:
    path = ROOT / "docs" / name
    if os.environ.get("BLACKSTART_WRITE_GOLDEN"):
        path.write_text(page())
    assert path.read_text() == page(), f"{name} is out of date; its first line says how to renew it"


@pytest.mark.extended
def test_every_generated_section_is_on_exactly_one_page() -> None:
    marks = [
        it["name"]
        for page in (PAGE, API_PAGE, HELPERS_PAGE)
        for it in MADE.finditer(page.read_text())
    ]
    assert sorted(marks) == sorted(sections())


def test_the_api_reference_has_no_private_empty_or_repeated_entries() -> None:
    page = api_page()
    assert re.findall(r"(?m)^\| `_.*|^.*\|  \|$", page) == []
    records = re.findall(r"(?m)^\| (.*?) \|", page.partition("### Smaller records")[2])
    assert len(records) == len(set(records)) > 1


def test_every_name_that_is_listed_without_a_description_is_public() -> None:
    public = {name for module in MODULES for name in exported_names(module)}
    assert {*HELPER_NAMES, *TYPE_NAMES} <= public


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize("page", PAGES, ids=[str(page.relative_to(ROOT)) for page in PAGES])
def test_commands_and_pages_that_are_named_exist(page: Path) -> None:
    text = page.read_text()
    commands = set(re.findall(r"^    (?:sudo )?blackstart ([a-z]+)\b", text, re.MULTILINE))
    assert commands <= set(COMMANDS)
    named = re.findall(r"`([\w/-]+\.md)`", text)
    missing = [it for it in named if not any((at / it).exists() for at in (ROOT, page.parent))]
    assert [it for it in missing if not (ROOT / "docs" / it).exists()] == []


def links(page: Path) -> list[tuple[Path, str]]:
    """Return the file and the anchor of every relative link on a page, ignoring code."""
    prose = re.sub(r"(?s)```.*?```|`[^`\n]*`", "", page.read_text())
    targets = re.findall(r"\]\((?!\w+:)([^)#]*)#?([^)]*)\)", prose)
    return [((page.parent / file).resolve() if file else page, anchor) for file, anchor in targets]


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of a page."""
    headings = re.findall(r"(?m)^#+ (.*)", page.read_text())
    return {re.sub(r"[^\w -]", "", it).lower().replace(" ", "-") for it in headings}


def broken_links(page: Path) -> list[str]:
    return [
        f"{file.name}#{anchor}" if anchor else file.name
        for file, anchor in links(page)
        if not file.exists() or (anchor and anchor not in anchors(file))
    ]


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize("page", PAGES, ids=[str(page.relative_to(ROOT)) for page in PAGES])
def test_links_are_not_broken(page: Path) -> None:
    assert broken_links(page) == []


def test_a_missing_page_or_heading_is_a_broken_link(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(
        "## What `doctor` tests\n"
        "[a](page.md) [b](#what-doctor-tests) [c](https://example.org/) `[d](code.md)`\n"
        "[e](gone.md) [f](page.md#gone)\n"
    )
    assert broken_links(page) == ["gone.md", "page.md#gone"]


def test_an_index_links_to_every_page() -> None:
    docs = (ROOT / "docs").resolve()
    linked = {file for index in docs.rglob("README.md") for file, _ in links(index)}
    assert set(docs.rglob("*.md")) - linked - {docs / "README.md"} == set()


@pytest.mark.extended
def test_pages_that_the_source_refers_to_exist() -> None:
    folders = ("blackstart", "checks", "scenarios", "inventory", "incidents", "benchmarks")
    missing = [
        f"{file.relative_to(ROOT)}: {page}"
        for folder in folders
        for file in (ROOT / folder).rglob("*")
        if file.suffix in {".py", ".sh", ".yaml"}
        for page in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", file.read_text())
        if not (ROOT / page).exists()
    ]
    assert missing == []
