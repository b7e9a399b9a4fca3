"""Copy a host's UEFI boot entries into OVMF's variable store."""

import struct
import uuid
from collections.abc import Mapping

from blackstart.errors import Unproven

_GLOBAL = uuid.UUID("8be4df61-93ca-11d2-aa0d-00e098032b8c").bytes_le
_AUTHENTICATED_STORE = uuid.UUID("aaf32c78-947b-439a-a180-2e144ec37792").bytes_le
_VARIABLE = struct.Struct("<HBBI28xII16s")
_START, _ADDED, _NON_VOLATILE_RUNTIME = 0x55AA, 0x3F, 7
_STORE_HEADER = 28
_PARTITION_NODE = b"\x04\x01"


def portable_entry(entry: bytes) -> bytes | None:
    """Cut a boot entry's device path to begin at its partition; ``None`` if it names none.

    The nodes before that name the host's controller, which is elsewhere in the twin.
    """
    start = next((at + 2 for at in range(6, len(entry), 2) if entry[at : at + 2] == b"\0\0"), 0)
    end = start + int.from_bytes(entry[4:6], "little")
    at = start
    while start and at + 4 <= min(end, len(entry)):
        if entry[at : at + 2] == _PARTITION_NODE:
            return entry[:4] + struct.pack("<H", end - at) + entry[6:start] + entry[at:]
        at += max(4, int.from_bytes(entry[at + 2 : at + 4], "little"))
    return None


def with_boot_entries(template: bytes, efi: Mapping[str, bytes]) -> bytes:
    """Return the variable store with the host's disk entries, in the host's order."""
    listed = efi.get("BootNext", b"")[:2] + efi.get("BootOrder", b"")
    numbers = (int.from_bytes(listed[at : at + 2], "little") for at in range(0, len(listed), 2))
    entries = {
        number: entry
        for number in numbers
        if (entry := portable_entry(efi.get(f"Boot{number:04X}", b"")))
    }
    variables = {f"Boot{number:04X}": entry for number, entry in entries.items()}
    if entries:
        variables["BootOrder"] = struct.pack(f"<{len(entries)}H", *entries)
    store = int.from_bytes(template[48:50], "little")  # after the firmware volume's header
    at = store + _STORE_HEADER
    if template[store : store + 16] != _AUTHENTICATED_STORE or template[at : at + 2] != b"\xff\xff":
        raise Unproven("OVMF's UEFI variable template is not an empty store of a known format")
    data = b""
    for name, value in variables.items():
        encoded = f"{name}\0".encode("utf-16-le")
        data += _VARIABLE.pack(
            _START, _ADDED, 0, _NON_VOLATILE_RUNTIME, len(encoded), len(value), _GLOBAL
        )
        data += encoded + value
        data += b"\xff" * (-len(data) % 4)
    return template[:at] + data + template[at + len(data) :]
