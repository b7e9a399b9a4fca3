"""What is recovered from a twin that accepts no login."""

import struct
import time
from types import SimpleNamespace

import pytest

from blackstart.copies.twin import overlay, screen
from blackstart.copies.twin.console import TwinConsole

VGA_A = bytes.fromhex("000010386cc6c6fec6c6c6c600000000")


def framebuffer(cells, left=0, top=0):
    """A screen of 4 by 4 cells, with the letter A in these cells."""
    pixels = bytearray(32 * 64 * 3)
    for row, column in cells:
        for y, bits in enumerate(VGA_A):
            for x in (x for x in range(8) if bits & 0x80 >> x):
                pixels[((top + row * 16 + y) * 32 + left + column * 8 + x) * 3] = 0xAA
    return b"P6\n32 64\n255\n" + pixels


def test_framebuffer_text_extraction_joins_a_wrapped_line():
    cells = [(0, 0), (0, 1), (0, 2), (0, 3), (1, 0), (2, 0), (2, 2)]
    assert screen.screen_lines(framebuffer(cells)) == ["AAAAA", "A A"]


def test_framebuffer_ocr_finds_text_offset_from_the_character_grid_only_in_search_mode():
    image = framebuffer([(0, 0), (0, 1)], left=3, top=5)
    assert screen.screen_lines(image) == []
    assert screen.screen_lines(image, search=True) == ["AA"]


def console_with(output):
    machine = SimpleNamespace(
        busy_seconds=time.monotonic,
        bytes_read=int,
        screen=bytes,
        serial_output=output.encode,
    )
    console = TwinConsole(machine)
    console.read()
    return console


@pytest.mark.parametrize(
    ("output", "text"),
    [
        ("[ 1.2] Kernel panic - not syncing: VFS: Unable to mount root fs", "the kernel panics"),
        ("ALERT! UUID=1 does not exist.\r\n\x1b[1m(initramfs) ", "the initrd stops in its shell"),
        ("You are in emergency mode. After logging in", "the boot stops in emergency mode"),
        ("BdsDxe: No bootable option or device was found.", "the firmware finds nothing to boot"),
        ("Started emergency-lights.service\r\nnas login: ", None),
    ],
)
def test_console_recognizes_fatal_boot_messages_such_as_a_kernel_panic(output, text):
    dead_end = console_with(output).dead_end()
    assert (dead_end and dead_end.text) == text


def test_console_reports_a_passphrase_prompt_only_until_the_disk_is_unlocked():
    prompt = "Please unlock disk root:\r\n[  3.10] usb 1-1: new device\r\n"
    assert console_with(prompt).passphrase_prompt() == ("Please unlock disk root:", True)
    assert console_with(f"{prompt}cryptsetup: root: set up\r\n").passphrase_prompt() is None


def test_console_lines_omit_kernel_call_traces():
    output = "[ 1.0] Call Trace:\n[ 1.1]  ? panic+0x118/0x2f0\n[ 1.2] Kernel Offset: 0x0\n"
    assert console_with(output).lines == ["[ 1.2] Kernel Offset: 0x0"]


@pytest.mark.parametrize("header", [64, 72])
def test_journal_messages_are_extracted_from_raw_journal_objects_in_the_disk_overlay(header):
    payload = b"MESSAGE=Bad configuration option"
    entry = struct.pack("<B7xQ", 1, header + len(payload)).ljust(header, b"\0") + payload
    with overlay.create(1 << 30) as file:
        file.seek(0, 2)
        file.write(entry + b"\1next object" + bytes(100) + b"MESSAGE=in some other file")
        assert list(overlay.journal_messages(file)) == ["Bad configuration option"]
