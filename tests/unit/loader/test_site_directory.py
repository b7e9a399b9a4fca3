"""A site's results and checks are found from its inventory."""

from pathlib import Path

import pytest

from blackstart.loader.site_directory import find_site_directories

RESULT = "reports/verify/home.json"


def find(root, inventory, *files):
    for name in (inventory, *files):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch()
    directories, others = find_site_directories(root / inventory, "home")
    return " ".join(str(it.absolute().relative_to(root)) for it in (*directories, *others))


@pytest.fixture(autouse=True)
def _in_another_directory(tmp_path, monkeypatch):
    (tmp_path / "cwd").mkdir()
    monkeypatch.chdir(tmp_path / "cwd")


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (["site/home.yaml"], "site site"),
        (["site/inventory/home.yaml", "site/checks/a.py"], "site site"),
        (["site/home.yaml", "cwd/checks/a.py"], "cwd cwd"),
        (["site/home.yaml", "site/checks/a.py", "cwd/checks/a.py"], "site site"),
        (["site/home.yaml", "site/checks/a.py", f"cwd/{RESULT}"], "cwd site"),
        (["site/home.yaml", "cwd/reports/verify/other.json"], "site site"),
        (["site/home.yaml", f"site/{RESULT}", f"cwd/{RESULT}"], "cwd cwd site"),
    ],
)
def test_results_and_checks_directories_are_located_relative_to_the_inventory_file(
    tmp_path, files, expected
):
    assert find(tmp_path, *files) == expected


def test_site_keeps_using_an_earlier_working_directory_that_holds_its_results(
    tmp_path, monkeypatch
):
    find(tmp_path, "site/home.yaml", f"cwd/{RESULT}", "cwd/checks/a.py")
    monkeypatch.chdir(Path(tmp_path))
    assert find(tmp_path, "site/home.yaml") == "cwd cwd"
