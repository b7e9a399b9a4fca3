"""Read the text on a virtual machine's screen, and save the screen as an image.

Consoles draw bitmap fonts on a grid, so a character is recognised by the checksum of its cell.
``glyphs.txt`` has the checksums of common console fonts; ``make_glyphs.py`` in the tests writes it.
"""

import re
import struct
import zlib
from collections.abc import Iterator
from functools import cache
from pathlib import Path

CHARACTERS = "".join(map(chr, range(33, 127)))
CELL_HEIGHT = 16
UEFI_CELL_HEIGHT = 19
TEXT_MODE_WIDTH = 720
"""VGA's text mode, whose cells have a ninth column."""
_PPM = re.compile(rb"P6\s(\d+)\s(\d+)\s255\s")
_BRIGHT = bytes(ord("1") if value > 0x60 else ord("0") for value in range(256))


@cache
def _glyphs() -> dict[int, str]:
    lines = Path(__file__).with_name("glyphs.txt").read_text("ascii").splitlines()
    rows = (line.split() for line in lines)
    return {int(checksum, 16): row[0] for row in rows for checksum in row[1:]}


def _pixels(ppm: bytes) -> tuple[int, int, bytes]:
    header = _PPM.match(ppm)
    return (int(header[1]), int(header[2]), ppm[header.end() :]) if header else (0, 0, b"")


def screen_lines(ppm: bytes, *, search: bool = False, cell_height: int = CELL_HEIGHT) -> list[str]:
    """Return the lines of text on a screen; unknown fonts give none.

    With ``search`` the grid may begin anywhere, as in GRUB's graphical terminal. That takes a
    hundred times as long.
    """
    width, height, pixels = _pixels(ppm)
    if not pixels:
        return []
    channels = [bytearray(pixels[channel::3].translate(_BRIGHT)) for channel in range(3)]
    if width == TEXT_MODE_WIDTH:
        width = width // 9 * 8
        for channel in channels:
            del channel[8::9]
    bits = int(channels[0], 2) | int(channels[1], 2) | int(channels[2], 2)
    if width % 8:
        return []
    best: list[str] = []
    for left in range(8 if search else 1):
        bitmap = (bits << left).to_bytes(width * height // 8 + 1)[1:]
        for top in range(cell_height if search else 1):
            lines = [line for line in _lines(bitmap, width // 8, top, cell_height) if line]
            best = max(best, lines, key=lambda it: sum(map(str.isalpha, "".join(it))))
    return best


def _lines(bitmap: bytes, columns: int, top: int, cell_height: int) -> Iterator[str]:
    glyphs, size, line = _glyphs(), columns * cell_height, ""
    for start in range(top * columns, len(bitmap) - size + 1, size):
        row = bitmap[start : start + size]
        text = " "
        if row.count(0) < size:
            text = "".join(glyphs.get(zlib.crc32(row[at::columns]), " ") for at in range(columns))
        line += text
        if text.endswith(" "):  # a full row continues in the next
            yield line.rstrip(" _").strip()  # the cursor blinks
            line = ""
    yield line


def to_png(ppm: bytes) -> bytes:
    """Convert a screen to PNG."""
    width, height, pixels = _pixels(ppm)
    rows = b"".join(b"\0" + pixels[y * width * 3 : (y + 1) * width * 3] for y in range(height))
    chunks = (
        b"IHDR" + struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0),
        b"IDAT" + zlib.compress(rows),
        b"IEND",
    )
    return b"\x89PNG\r\n\x1a\n" + b"".join(
        (len(chunk) - 4).to_bytes(4) + chunk + zlib.crc32(chunk).to_bytes(4) for chunk in chunks
    )
