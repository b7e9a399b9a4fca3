"""Write blackstart/observe/hoststate/guests/glyphs.txt from the fonts of four Debian packages.

    python tests/unit/copies/twin/make_glyphs.py ROOT

ROOT has the files of seabios, ovmf, console-setup-linux and grub-common; it may be /.
"""

import gzip
import lzma
import re
import struct
import sys
import zlib
from pathlib import Path

from blackstart.observe.hoststate.guests import screen

VGA_A = bytes.fromhex("000010386cc6c6fec6c6c6c600000000")
KERNEL = {
    "`": bytes.fromhex("0030180c000000000000000000000000"),
    "~": bytes.fromhex("0076dc00000000000000000000000000"),
    "f": bytes.fromhex("00001c36323078303030307800000000"),
    "v": bytes.fromhex("0000000000c6c6c6c6c66c3800000000"),
}
"""The glyphs of the kernel's own font that none of the other fonts has."""


def vga(path):
    """The font of the VGA BIOS."""
    data = path.read_bytes()
    start = data.index(VGA_A) - 16 * ord("A")
    return {it: data[start + 16 * ord(it) :][:16] for it in screen.CHARACTERS}


def psf(path):
    """A font of console-setup, in PSF version 1; ASCII is at its own positions."""
    data = gzip.decompress(path.read_bytes())
    return {it: data[4 + 16 * ord(it) :][:16] for it in screen.CHARACTERS}


def pf2(path):
    """GRUB's Unifont."""
    data = path.read_bytes()
    start = data.index(b"CHIX") + 8
    index = data[start : start + int.from_bytes(data[start - 4 : start])]
    offsets = {code: offset for code, _, offset in struct.iter_unpack(">IBI", index)}
    font = {}
    for character in screen.CHARACTERS:
        at = offsets[ord(character)]
        width, height, left, bottom, _ = struct.unpack_from(">HHhhh", data, at)
        bits = "".join(f"{byte:08b}" for byte in data[at + 10 : at + 42])
        rows = [int(bits[y * width :][:width], 2) << (8 - width - left) for y in range(height)]
        font[character] = (bytes(14 - height - bottom) + bytes(rows)).ljust(16, b"\0")
    return font


def uefi(firmware: Path) -> dict[str, bytes]:
    """Read the font of OVMF from its compressed volume: a code, an attribute and 19 rows each."""
    image = firmware.read_bytes()
    start = image.index(bytes.fromhex("98584eee143959429d6edc7bd79403cf")) + 20
    data = lzma.LZMADecompressor(lzma.FORMAT_ALONE).decompress(image[start:])
    start = re.search(rb'!\0\0.{19}"\0\0.{19}#\0\0', data, re.DOTALL).start()
    rows = (data[offset + 3 : offset + 22] for offset in range(start, len(data), 22))
    return dict(zip(screen.CHARACTERS, rows, strict=False))


if __name__ == "__main__":
    share = Path(sys.argv[1], "usr/share")
    faces = ("Fixed", "Terminus", "TerminusBold", "VGA")
    fonts = [
        vga(share / "seabios/vgabios-stdvga.bin"),
        vga(share / "seabios/vgabios-stdvga.bin") | KERNEL,
        *(psf(share / f"consolefonts/Lat15-{face}16.psf.gz") for face in faces),
        *(psf(share / f"consolefonts/Uni2-{face}16.psf.gz") for face in faces),
        pf2(share / "grub/ascii.pf2"),
        uefi(share / "OVMF/OVMF_CODE_4M.fd"),
    ]
    lines = [
        " ".join([it, *sorted({f"{zlib.crc32(font[it]):08x}" for font in fonts})])
        for it in screen.CHARACTERS
    ]
    Path(screen.__file__).with_name("glyphs.txt").write_text("\n".join(lines) + "\n")
