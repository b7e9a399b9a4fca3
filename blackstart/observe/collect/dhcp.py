"""Read the configuration and the lease file of an ISC DHCP server in a guest.

Both are read in one round trip, from the first location that exists: that of the MAAS snap, of
MAAS' packages, or of Debian's isc-dhcp-server. Keys in the configuration do not leave the guest.

A ``dhcpd.conf`` of more than 3 MiB is not read.
"""

import base64
import shlex
import zlib
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    ScriptSection,
    ScriptSectionOutput,
    ShellScriptFile,
    run,
    run_section,
    shell_section,
)
from blackstart.drivers.timeouts import observe
from blackstart.errors import DriverError, Malformed, Rejected
from blackstart.model.network.dhcp_facts import DhcpFacts
from blackstart.model.values.observed import Observed, unknown_fact, unknown_record
from blackstart.observe.collect.host.subject import derive_fact
from blackstart.pace import scaled_monotonic
lazy from blackstart.drivers.dhcpd.conf import DhcpServerConfig, read_configuration
lazy from blackstart.drivers.dhcpd.files import DhcpConfigFiles, File
lazy from blackstart.drivers.dhcpd.leases import DhcpLeaseFile, read_leases

# --- Fetching a DHCP server's configuration with every file that it includes

MAX_BYTES = 3 * 1024 * 1024
READ_S = 10
ROUNDS = 6
"""The maximum depth of includes; each round trip fetches all newly referenced files."""

_SH = ShellScriptFile(__file__)


def parse_with_includes[T](
    runner: CommandRunner,
    host: str,
    parse: Callable[[DhcpConfigFiles], T],
    *,
    root: str = "",
    timeout_s: float,
) -> T:
    """Run ``parse`` repeatedly, fetching the files that it asks for until it has them all.

    ``root`` is the DHCP server's root directory, if it runs in a container. Raises ``DriverError``.
    """
    end = scaled_monotonic() + timeout_s
    known: dict[str, tuple[File, ...]] = {}
    for _ in range(ROUNDS):
        files = DhcpConfigFiles(known)
        try:
            found = parse(files)
        except Malformed:
            if not files.wanted:
                raise
        else:
            if not files.wanted:
                return found
        left_s = max(1.0, end - scaled_monotonic())
        known |= _fetch_files(runner, host, files.wanted, root, left_s)
    raise Rejected(
        f"the DHCP server's configuration includes are nested more than {ROUNDS} levels deep"
    )


def files_section(paths: Iterable[str], root: str = "") -> ScriptSection:
    """Build the section that prints these files; for a directory, all files in sorted order."""
    words = " ".join(map(shlex.quote, paths))
    text = _SH("files", ROOT=shlex.quote(root), PLACES=words, MAX_BYTES=MAX_BYTES)
    return shell_section("files", READ_S, text)


def _fetch_files(
    runner: CommandRunner, host: str, paths: Iterable[str], root: str, timeout_s: float
) -> dict[str, tuple[File, ...]]:
    """Fetch the files at these paths, keyed by the requested path."""
    section = files_section(paths, root)
    found: dict[str, list[tuple[str, list[str]]]] = {}
    files: list[tuple[str, list[str]]] = []
    for line in run_section(runner, host, section, timeout_s=timeout_s):
        kind, rest = line[:1], line[1:]
        if kind == "<":
            found[rest] = files = []
        elif kind == "=":
            files.append((rest, []))
        elif kind == "|":
            files[-1][1].append(rest)
    return {
        place: tuple((path, "".join(f"{line}\n" for line in lines)) for path, lines in there)
        for place, there in found.items()
    }


# --- ISC dhcpd's configuration and lease file

Places = tuple[tuple[str, str], ...]
PLACES: Places = (
    ("/var/snap/maas/common/maas/dhcpd.conf", "/var/snap/maas/common/maas/dhcp/dhcpd.leases"),
    ("/var/lib/maas/dhcpd.conf", "/var/lib/maas/dhcp/dhcpd.leases"),
    ("/etc/dhcp/dhcpd.conf", "/var/lib/dhcp/dhcpd.leases"),
)
"""The paths of the configuration and the lease file, for each way of installing dhcpd."""
MAX_CONFIGURATION = 3 * 1024 * 1024
MAX_LEASES = 16 * 1024 * 1024
"""The maximum size of a lease file in bytes, enough for about 1200 busy clients.

dhcpd rewrites the file once an hour, and a client that renews every five minutes adds 13 KiB.
"""

# Every statement ends with a semicolon and a key's base64 has none (dhcpd.conf(5), KEYS).
_WITHOUT_KEYS = 'sed -E \'s/(secret[[:space:]]+)[^;]*;/\\1"";/\' "$file"'
# Compressed, because the lease file may exceed the limit on a command's output.
_PACKED = 'gzip -c "$file" | base64'


def _print_file_script(places: Places, root: str, which: int, command: str, most: int) -> str:
    """Build a script that finds one of dhcpd's files, prints its path and runs ``command`` on it.

    ``places`` are the candidate pairs of configuration and lease file. The first pair whose
    configuration exists is used, and ``which`` is the index of the wanted file in that pair.
    """
    words = " ".join(shlex.quote(f"{pair[0]}:{pair[which]}") for pair in places)
    return _SH("first_server", ROOT=shlex.quote(root), PLACES=words, MAX_BYTES=most, PRINT=command)


def _build_sections(places: Places, root: str) -> tuple[ScriptSection, ...]:
    return (
        shell_section(
            "configuration",
            READ_S,
            _print_file_script(places, root, 0, _WITHOUT_KEYS, MAX_CONFIGURATION),
        ),
        shell_section("leases", READ_S, _print_file_script(places, root, 1, _PACKED, MAX_LEASES)),
    )


def collect_isc_dhcpd(
    runner: CommandRunner,
    guest: str,
    *,
    timeout_s: float,
    places: Places = PLACES,
    root: str = "",
) -> DhcpFacts:
    """Read a guest's dhcpd within ``timeout_s`` seconds. Never raises ``DriverError``.

    A damaged file makes every fact from it an error. ``root`` is the root directory of a server
    that runs in a container.
    """
    try:
        answers = run(runner, guest, _build_sections(places, root), timeout_s=timeout_s)
    except DriverError as error:
        return unknown_record(DhcpFacts, f"ssh {guest}", error)

    def configuration_of(lines: Sequence[str]) -> DhcpServerConfig:
        parse = partial(read_configuration, "\n".join([*lines, ""]))
        return parse_with_includes(runner, guest, parse, root=root, timeout_s=timeout_s)

    configuration = _file_as_fact(guest, answers["configuration"], "dhcpd.conf", configuration_of)
    leases = _file_as_fact(guest, answers["leases"], "dhcpd.leases", _unpack_leases)
    return DhcpFacts(
        configured_host_entries=derive_fact(configuration, lambda found: found.hosts),
        ranges=derive_fact(configuration, lambda found: found.ranges),
        failover_partners=derive_fact(configuration, lambda found: found.partners),
        lease_s=derive_fact(configuration, lambda found: found.lease_s),
        lease_file_host_entries=derive_fact(leases, lambda found: found.hosts),
        leases=derive_fact(leases, lambda found: found.leases),
        failover=derive_fact(leases, lambda found: dict(found.failover)),
    )


def _file_as_fact[T](
    guest: str, answer: ScriptSectionOutput, usual: str, parse: Callable[[Sequence[str]], T]
) -> Observed[T]:
    """Parse a file into a fact; the first line of the output is the file's path."""
    if answer.error is not None or not answer.lines:
        return unknown_fact(f"ssh {guest}: {usual}", answer.error or "the command printed nothing")
    path, *lines = answer.lines
    return observe(f"ssh {guest}: {path}", lambda: parse(lines))


def _unpack_leases(lines: Sequence[str]) -> DhcpLeaseFile:
    """Decompress and parse a lease file. Raises ``Rejected`` if it is incomplete."""
    stream = zlib.decompressobj(zlib.MAX_WBITS | 16)  # with gzip's header
    try:
        # dhcpd may have appended to the file since its size was checked.
        packed = base64.b64decode("".join(lines), validate=True)
        data = stream.decompress(packed, 2 * MAX_LEASES)
    except (ValueError, zlib.error) as error:
        raise Rejected(f"the lease file was not transferred completely: {error}") from None
    if not stream.eof:
        raise Rejected("the lease file was not transferred completely")
    return read_leases(data.decode(errors="replace"))
