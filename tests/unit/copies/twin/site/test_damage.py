"""Damage that a drill's fault causes on a twin is a result, and not an inconsistent copy."""

import pytest

from blackstart.copies.twin.site.running import find_unexplained_damage

ABORTED = (
    "[  666.288205] JBD2: I/O error when updating journal superblock for loop0-8.\n"
    "[  671.1] EXT4-fs error (device loop0): Detected aborted journal\n"
)
INCONSISTENT = "[  700.2] EXT4-fs error (device {}): ext4_lookup:1855: deleted inode referenced"


def test_damage_after_an_io_error_is_explained():
    assert find_unexplained_damage(ABORTED) is None


@pytest.mark.parametrize("device", ["vda1", "loop1", "loop01"])
def test_damage_on_another_device_is_not(device):
    line = INCONSISTENT.format(device)
    assert find_unexplained_damage(ABORTED + line) == line
