"""This very process inside the rack's network, for tests that drive it by library."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from blackstart.practice.rack import enter
from blackstart.practice.rack.network import HANDLE


@contextmanager
def rack_network() -> Iterator[None]:
    """Inside the rack's network; threads that are started within are inside as well."""
    if enter.is_inside_rack():
        yield
        return
    with within(HANDLE):
        yield


@contextmanager
def within(namespace: Path) -> Iterator[None]:
    """Inside a network namespace; sockets and processes that are made there stay there."""
    if os.geteuid() != 0:
        pytest.skip("entering a network namespace within the process needs root")
    with Path("/proc/thread-self/ns/net").open() as before, namespace.open() as network:
        os.setns(network, os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(before, os.CLONE_NEWNET)
