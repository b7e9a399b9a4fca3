"""Parse the files that are open for writing from the output of smbstatus(1)."""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress

from blackstart.drivers.sections import UnexpectedOutputError
from blackstart.model.hosts.open_writes import NasClientOpenFile
from blackstart.observe.collect.writes.addresses import normalise_address
from blackstart.observe.collect.writes.contents import content_by_name

_WRITE_ACCESS = 0x2 | 0x4
"""FILE_WRITE_DATA and FILE_APPEND_DATA in an access mask (MS-SMB2, 2.2.13.1.1)."""
_ENDPOINT = re.compile(r"ipv[46]:(\S+):\d+")
_SESSION = re.compile(r"(\d[\d:]*)\s.*\((ipv[46]:\S+)\)")
_OPEN = re.compile(
    r"(?P<pid>\S+)\s.*?\sDENY_\w+\s+(?P<mask>0x[0-9a-f]+)\s+\S+\s+\S+\s+"
    r"(?P<share>.*?)   (?P<name>.*)   \w{3} \w{3} [ \d]\d [\d:]{8} \d{4}"
)


def parse_smbstatus(lines: Sequence[str]) -> tuple[NasClientOpenFile, ...]:
    """Parse the JSON or text form, or no output if Samba is not running. Raises ``ValueError``."""
    text = "\n".join(lines).strip()
    if not text:
        return ()
    return tuple(_parse_json(text) if text.startswith("{") else _parse_text(lines))


def _parse_json(text: str) -> Iterator[NasClientOpenFile]:
    status = json.loads(text)
    clients = {
        entry["server_id"]["pid"]: _address(entry[key])
        for table, key in (("tcons", "machine"), ("sessions", "hostname"))
        for entry in status.get(table, {}).values()
    }
    for file in status.get("open_files", {}).values():
        for handle in file["opens"].values():
            if int(handle["access_mask"]["hex"], 16) & _WRITE_ACCESS:
                client = clients.get(handle["server_id"]["pid"], "")
                yield _served_file(client, file["service_path"], file["filename"])


def _parse_text(lines: Sequence[str]) -> Iterator[NasClientOpenFile]:
    if not any(line.startswith("Samba version") for line in lines):
        raise UnexpectedOutputError.quoting(f"smbstatus printed {' '.join(lines)!r}")
    clients = {match[1]: _address(match[2]) for line in lines if (match := _SESSION.match(line))}
    for line in (line for line in lines if " DENY_" in line):
        match = _OPEN.match(line)
        if match is None:
            raise UnexpectedOutputError.quoting(f"smbstatus printed {line!r}")
        if int(match["mask"], 16) & _WRITE_ACCESS:
            yield _served_file(clients.get(match["pid"], ""), match["share"], match["name"])


def _address(machine: str) -> str:
    """Return the address in ``ipv4:ADDRESS:PORT`` or ``ADDRESS``, or else the text as it is."""
    match = _ENDPOINT.fullmatch(machine)
    with suppress(ValueError):
        return normalise_address(match[1] if match else machine)
    return machine


def _served_file(client: str, share: str, name: str) -> NasClientOpenFile:
    path = f"{share.rstrip('/')}/{name}"
    return NasClientOpenFile(
        protocol="smb", client=client, path=path, content=content_by_name(path)
    )
