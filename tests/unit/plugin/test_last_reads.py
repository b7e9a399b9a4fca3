"""Drills share their last reads unchecked only in a session without the user's own code."""

from types import SimpleNamespace

import pytest

from blackstart.model.site.site_kind import SiteKind
from blackstart.plugin.core import last_reads_of
from blackstart.runtime.shipped import PACKAGE

pytestmark = pytest.mark.extended

SHIPPED = str(PACKAGE / "scenarios/test_node_reboot.py")
FIXTURE = "import pytest\n@pytest.fixture(autouse=True)\ndef stop_backups(): ..."


@pytest.mark.parametrize(
    ("files", "kind", "is_exclusive"),
    [
        pytest.param({}, SiteKind.REAL, True, id="shipped scenarios"),
        pytest.param({"conftest": "LIMIT = 3"}, SiteKind.REAL, True, id="conftest without code"),
        pytest.param({"conftest": FIXTURE}, SiteKind.REAL, False, id="fixture"),
        pytest.param({"test_mine": "def test_mine(): ..."}, SiteKind.REAL, False, id="test"),
        pytest.param({}, SiteKind.SIMULATED, False, id="simulated"),
    ],
)
def test_last_reads_are_exclusive_only_without_user_code(pytester, files, kind, is_exclusive):
    pytester.makepyfile(**{"unused": "", **files})
    items, _ = pytester.inline_genitems(
        ".", SHIPPED, "--inventory", PACKAGE / "inventory/rack-demo.yaml", "--simulated"
    )
    session = items[0].session

    assert last_reads_of(session, SimpleNamespace(kind=kind)).is_exclusive is is_exclusive
