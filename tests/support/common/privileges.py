"""What an ordinary user, and root in most containers, do not have."""

import os
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from blackstart.observe.collect.host import syscall_supervisor


@cache
def refused(*namespaces: str) -> str:
    """Why this process gets no such namespaces (unshare(1)), with the remedy; empty if it does."""
    if os.geteuid() != 0:
        return "needs root: sudo .tox/test/bin/python -m pytest FILE"
    words = ["unshare", "--fork", *(f"--{it}" for it in namespaces), "true"]
    done = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)
    if done.returncode == 0:
        return ""
    return f"needs a machine, or a privileged container: {done.stderr.strip()}"


def need_namespaces(*namespaces: str) -> None:
    """Skip the test where it gets none."""
    if reason := refused(*namespaces):
        pytest.skip(reason)


@cache
def _has_syscall_supervisor() -> bool:
    command = [sys.executable, "-IS", syscall_supervisor.__file__, "none", "true"]
    status = subprocess.run(command, capture_output=True, timeout=60, check=False).returncode
    return status != syscall_supervisor.NOT_STARTED


def need_syscall_supervisor() -> None:
    """Skip the test where the supervisor of configuration tests cannot load its filter."""
    if not _has_syscall_supervisor():
        pytest.skip("needs seccomp user notifications")


may_mount = pytest.mark.skipif(bool(refused("mount")), reason=refused("mount"))
"""Also for attributes that only the administrator of a whole machine may set."""


def _root_type() -> str:
    mounts = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
    return [words[2] for words in mounts if words[1] == "/"][-1]


needs_own_root = pytest.mark.skipif(
    _root_type() == "overlay",
    reason="the root of a container is not a file system of its own: run this on a machine",
)
