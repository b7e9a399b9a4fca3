import pytest

from tests.support.agent.fake_host import FakeHost


@pytest.fixture
def host(tmp_path, monkeypatch):
    """Return a host made of files, which replaces this computer for the agent."""
    return FakeHost(tmp_path, monkeypatch)
