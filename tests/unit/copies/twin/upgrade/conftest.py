import shutil

import pytest

from blackstart.copies.twin.upgrade import session
from tests.support.servers.repositories import isolate, web
from tests.unit.copies.twin.upgrade.system import System


@pytest.fixture
def system(tmp_path, monkeypatch):
    if shutil.which("apt-get") is None:
        pytest.skip("needs apt")
    isolate(monkeypatch, tmp_path)
    monkeypatch.setattr(session, "POLL_S", 0.1)
    with web() as server:
        yield System(tmp_path, server)
