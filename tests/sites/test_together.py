"""``--together``, with which ``verify`` runs the checks: fewer items, and the same findings."""

import shutil
from pathlib import Path

import pytest

from blackstart.connect import wiring
from blackstart.errors import UsageError
from blackstart.model.results.finding import FINDINGS, Finding
from tests.support.checks.check_runner import CHECKS
from tests.support.common import inline_pytest
from tests.support.sites import site_loader

pytestmark = pytest.mark.extended

FILES = ("test_last_boot.py", "test_guest_boot.py", "test_addresses.py", "test_backups.py")
SKIPS_ONE = """
import pytest

def pytest_runtest_setup(item):
    if item.name.endswith("[pve2]"):
        pytest.skip("being repaired")
"""


@pytest.fixture
def site(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Two nodes: a guest would stay off, and a fact of the second is not read."""
    path = shutil.copytree(site_loader.HERE / "two-nodes", pytester.path / "site")
    api = path / "proxmox.yaml"
    api.write_text(api.read_text().replace("onboot: 1", "onboot: 0", 1))
    with (path / "pve2.look").open("a") as look:
        look.write("== killed !\nno answer within 5 s\n")
    monkeypatch.setattr(wiring, "connect", lambda *_, **__: site_loader.connect(path))
    return path


def ran(pytester: pytest.Pytester, site: Path, *more: str) -> tuple[int, int, tuple[Finding, ...]]:
    """The number of items, the exit code, and the findings."""
    words = ("--inventory", str(site / "inventory.yaml"), "--findings", "found.json")
    files = (str(CHECKS / name) for name in FILES)
    result = inline_pytest.run(pytester, *files, *words, "--noconftest", "-q", "--tb=no", *more)
    found = FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
    return sum(result.parseoutcomes().values()), result.ret, found


def test_fewer_items_find_the_same(pytester: pytest.Pytester, site: Path) -> None:
    items, *apart = ran(pytester, site)
    fewer, *together = ran(pytester, site, "--together")
    assert together == apart
    assert fewer < items
    assert {it.verdict for it in apart[1]} == {"pass", "fail", "unproven"}


def test_a_site_that_cannot_be_connected_is_wrong_usage(
    pytester: pytest.Pytester, site: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def connect(*_: object, **__: object) -> None:
        raise UsageError("TOKEN is not set")

    monkeypatch.setattr(wiring, "connect", connect)
    _, code, found = ran(pytester, site, "--together")
    assert code == UsageError.exit_code
    assert {"pve1", "pve2"} <= {it.target for it in found if it.problem == "TOKEN is not set"}


def test_an_owners_hook_still_sees_each_target(pytester: pytest.Pytester, site: Path) -> None:
    pytester.makepyfile(repairs=SKIPS_ONE)
    pytester.syspathinsert()
    items, _, found = ran(pytester, site, "--together", "-p", "repairs")
    assert items == len(found)
    skipped = {(it.target, it.verdict) for it in found if "being repaired" in it.problem}
    assert skipped == {("pve2", "unproven")}
