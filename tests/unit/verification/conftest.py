import pytest

from tests.unit.verification.home import scripted_home


@pytest.fixture
def home(tmp_path):
    with scripted_home(tmp_path) as made:
        yield made
