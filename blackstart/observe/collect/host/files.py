"""Transfer a host's configuration files in one section, with line numbers for evidence.

A marker ends each line, so that a carriage return is visible. Possible secrets stay on the host.

A file with more than 3,000 lines makes the checks that need it unproven. A server's configuration
may have a million lines if the host has awk.
"""

from collections.abc import Iterable
from itertools import chain

from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    builtin_section,
    print_blocked,
)
from blackstart.observe.collect.host.subject import HIDDEN_FILE, HostFactTopic

MOST_ROWS = 3000
MAX_SCANNED_ROWS = 1_000_000
"""The limit for a server's configuration, in which only the listen addresses are of interest."""
SHELL_ROWS = 100
"""The number of lines after which starting awk costs less than reading on in the shell."""
_BOUND_KEYS = (
    *("[Ll]isten", "bind", "listen_addresses", "bind[-_]address", "listener", "listen-address"),
    *("bind-interfaces", "interface", "ip-address", "ip-freebind", "ip-transparent"),
    *("interface-automatic", "default_bind", "ListenStream", "ListenDatagram", "FreeBind"),
    "server[.]bind",
)
"""The settings that say where a server listens. Each is a shell pattern and an awk pattern."""

_SH = ShellScriptFile(__file__)
_SHOW = _SH(
    "show",
    MOST_ROWS=MOST_ROWS,
    MAX_SCANNED_ROWS=MAX_SCANNED_ROWS,
    SHELL_ROWS=SHELL_ROWS,
    BOUND_KEYS="|".join(_BOUND_KEYS),
)


def files_section(subjects: Iterable[HostFactTopic]) -> ScriptSection:
    """Build the one script section that prints all configuration files that the topics need."""
    subjects = tuple(subjects)
    kept: dict[str, list[str]] = {}
    for subject in subjects:
        for path, what in subject.files.items():
            kept.setdefault(what, []).append(path)
    loops = "".join(
        f'for file in {" ".join(paths)}; do show "$file" {what}; done\n'
        for what, paths in kept.items()
    )
    loops += print_blocked(HIDDEN_FILE, "find", chain(*kept.values())) + "\n"
    more = "".join(subject.more_files for subject in subjects)
    return builtin_section("files", f"{_SHOW}{loops}{more}:", source="/etc")
