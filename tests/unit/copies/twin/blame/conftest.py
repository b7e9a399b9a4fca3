import pytest

from blackstart.copies.twin.blame import experiment, inquiry
from tests.unit.copies.twin.blame.twin import Twin


@pytest.fixture
def twin(tmp_path, monkeypatch):
    monkeypatch.setattr(experiment, "DIRECTORY", str(tmp_path / "observer"))
    monkeypatch.setattr(experiment, "POLL_S", 0.02)
    monkeypatch.setattr(experiment, "WATCH_S", 0)
    monkeypatch.setattr(inquiry, "LIMIT_S", 1.0)
    return Twin(tmp_path)
