"""Files in memory, also on a Python without ``os.memfd_create``."""

import errno
import os
from pathlib import Path

import pytest

from blackstart.linux.memory_files import open_memory_file


@pytest.fixture(autouse=True, params=["this Python", "without memfd_create"])
def _python_build(request, monkeypatch):
    if request.param == "without memfd_create":
        monkeypatch.delattr(os, "memfd_create", raising=False)


def test_file_is_in_memory_and_is_not_inherited():
    with open_memory_file("key", "w") as file:
        print("secret", file=file, flush=True)
        path = Path(f"/proc/self/fd/{file.fileno()}")
        assert path.read_text() == "secret\n"
        assert str(path.readlink()).startswith("/memfd:key")
        assert not os.get_inheritable(file.fileno())


def test_error_of_the_kernel_is_raised():
    with pytest.raises(OSError, match=os.strerror(errno.EINVAL)):
        open_memory_file("too long" * 100, "w")
