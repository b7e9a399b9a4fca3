"""``python -m pytest tests/looks --looks DIRECTORY``: further hosts, one file each."""

from pathlib import Path

import pytest

from tests.support.checks.look_files import Look

HOSTS = Path(__file__).with_name("hosts")


def pytest_addoption(parser: pytest.Parser) -> None:
    """Where further hosts are."""
    parser.addoption(
        "--looks",
        metavar="DIR",
        type=Path,
        help="directory with further .look files (docs/development/cases.md)",
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """One test a case, called as its file is."""
    if "look" not in metafunc.fixturenames:
        return
    further = metafunc.config.getoption("--looks", default=None)
    if further is not None and not further.is_dir():
        raise pytest.UsageError(f"--looks {further}: there is no such directory")
    found = [
        pytest.param(look, id=path.stem if len(looks) == 1 else f"{path.stem}: {look.what}")
        for top in (HOSTS, further)
        if top
        for path in sorted(top.rglob("*.look"))
        for looks in [Look.all(path)]
        for look in looks
    ]
    metafunc.parametrize("look", found)
