"""Another user of the same machine: a child process that has given its rights away."""

import json
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.drills.kill_points import fork

STRANGER = 65534
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")


@pytest.fixture
def shared(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """This machine's own place, below a directory that every user may search."""
    top = Path(tempfile.mkdtemp(prefix="blackstart-users-"))
    top.chmod(0o1777)
    monkeypatch.setenv("BLACKSTART_STATE", str(top / "blackstart"))
    monkeypatch.delenv("SUDO_UID", raising=False)
    yield top / "blackstart"
    shutil.rmtree(top)


def as_stranger(run: Callable[[], Any], user: int = STRANGER) -> Any:
    """What ``run`` answers (JSON) as another user; a string for what it raises."""
    reading, writing = os.pipe()
    if (child := fork()) == 0:
        said: Any = "the child died"
        try:
            os.setgroups([])
            os.setgid(user)
            os.setuid(user)
            said = run()
        except BaseException as error:
            said = f"{type(error).__name__}: {error}"
        finally:
            os.write(writing, json.dumps(said).encode())
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading) as pipe:
        said = json.loads(pipe.read())
    os.waitpid(child, 0)
    return said
