"""Decode the PNG screenshots of libvirt and Incus."""

import struct
import zlib

_SIGNATURE = b"\x89PNG\r\n\x1a\n"
_CHANNELS = {2: 3, 6: 4}
_NONE, _SUB, _UP, _AVERAGE, _PAETH = range(5)


def to_ppm(image: bytes) -> bytes:
    """Convert an 8-bit RGB or RGBA image, as QEMU writes it. Anything else is left as it is."""
    if not image.startswith(_SIGNATURE):
        return image
    try:
        width, height, depth, colour, interlace = struct.unpack_from(">IIBBxxB", image, 16)
        data = zlib.decompress(_image_data(image))
    except struct.error, zlib.error:
        return image
    channels = _CHANNELS.get(colour, 0)
    stride = 1 + width * channels
    if depth != 8 or interlace or len(data) != stride * height:
        return image
    pixels, row = bytearray(), bytes(stride - 1)
    for start in range(0, len(data), stride):
        row = _unfilter(data[start], data[start + 1 : start + stride], row, channels)
        pixels += row
    if channels == 4:
        del pixels[3::4]
    return b"P6\n%d %d\n255\n" % (width, height) + pixels


def _image_data(image: bytes) -> bytes:
    chunks, start = [], len(_SIGNATURE)
    while start < len(image):
        size, name = struct.unpack_from(">I4s", image, start)
        if name == b"IDAT":
            chunks.append(image[start + 8 : start + 8 + size])
        start += size + 12
    return b"".join(chunks)


def _unfilter(method: int, line: bytes, previous: bytes, step: int) -> bytes:
    if method == _NONE:
        return line
    if method in (_UP, _PAETH) and not any(line):
        return previous
    row, above = bytearray(step) + line, bytes(step) + previous
    for index in range(step, len(row)):
        left, up, corner = row[index - step], above[index], above[index - step]
        if method == _PAETH:
            distances = [abs(up - corner), abs(left - corner), abs(left + up - 2 * corner)]
            prediction = (left, up, corner)[distances.index(min(distances))]
        else:
            prediction = left if method == _SUB else up if method == _UP else (left + up) // 2
        row[index] = (row[index] + prediction) % 256
    return bytes(row[step:])
