import shutil

import pytest

from blackstart.copies.twin import emulator


@pytest.fixture(scope="session")
def qemu():
    """The QEMU on the PATH, emulating. Nothing is fetched."""
    path = shutil.which("qemu-system-x86_64")
    if path is None:
        pytest.skip("needs qemu-system-x86_64")
    return emulator.QemuInstallation((path,), emulator.OLDEST)
