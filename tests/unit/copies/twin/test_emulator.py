"""The messages for a computer that lacks QEMU, OVMF or mmdebstrap."""

import pytest

from blackstart.copies.twin import emulator
from blackstart.errors import Unproven


@pytest.fixture(autouse=True)
def bare_computer(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("shutil.which", lambda *_, **__: None)
    monkeypatch.setattr("platform.machine", lambda: emulator.X86)
    monkeypatch.setattr(emulator, "FIRMWARE", ())


@pytest.mark.parametrize(
    ("find", "need"),
    [(emulator.find, "qemu-system-x86_64"), (emulator.uefi_firmware, "the OVMF firmware")],
)
def test_missing_qemu_or_ovmf_raises_unproven_with_the_install_command(find, need):
    with pytest.raises(Unproven) as error:
        find(print)
    assert str(error.value) == (
        f"a twin needs {need}; on Debian and Ubuntu, install qemu-system-x86 and ovmf"
    )


def test_old_qemu_is_used_with_advice_to_install_mmdebstrap_when_mmdebstrap_is_missing(monkeypatch):
    old, messages = emulator.QemuInstallation(("qemu",), (7, 2)), []
    monkeypatch.setattr("shutil.which", lambda name, **_: name if "qemu" in name else None)
    monkeypatch.setattr(emulator, "_examine", lambda *_: old)
    assert emulator.find(messages.append) == old
    assert messages[0].endswith("sudo apt install mmdebstrap)")
