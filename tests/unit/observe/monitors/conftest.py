import pytest

from tests.support.vendors.monitor_responses import Stack, Target


@pytest.fixture
def stack(monkeypatch):
    return Stack().install(monkeypatch)


@pytest.fixture
def node(stack):
    stack.targets.append(Target("node", "app:9100", down=[(5, 50)]))
    return stack.targets[-1]


@pytest.fixture
def login(stack):
    stack.targets.append(Target("login", "http://app:8100/pages", red=[(5, 50)]))
    return stack.targets[-1]
