"""A pytest plugin that adds the agent's processes to a run of coverage.py."""

from tests.coverage.agent_processes import trace_agent
from tests.coverage.report import AGENT_LOG


def pytest_sessionstart():
    AGENT_LOG.parent.mkdir(parents=True, exist_ok=True)
    trace_agent(AGENT_LOG)
