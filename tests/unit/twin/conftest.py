import shutil

import pytest

from blackstart.twin import emulator


@pytest.fixture(scope="session")
def qemu():
    """The QEMU on the PATH, emulating. Nothing is fetched."""
    path = shutil.which(emulator.PROGRAM)
    if path is None:
        pytest.skip(f"needs {emulator.PROGRAM}")
    return emulator.Emulator((path,), emulator.OLDEST)
