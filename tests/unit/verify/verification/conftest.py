import pytest

from tests.support.verify.scripted_host import scripted_home


@pytest.fixture
def home(tmp_path):
    with scripted_home(tmp_path) as made:
        yield made
