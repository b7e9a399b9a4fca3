"""Read the kernel modules in use, and which installed kernels have them (modules.dep(5))."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, UnexpectedOutputError, shell_section
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_SH = ShellScriptFile(__file__)
# With a single kernel there is nothing to compare.
_IF_SEVERAL_KERNELS = """kernels=0
for file in /lib/modules/*/modules.dep; do kernels=$((kernels + 1)); done
if [ $kernels -gt 1 ] || [ -e /var/lib/dkms ]; then %s; fi"""
_MODULE = re.compile(r"^/lib/modules/([^/]+)/modules\.(?:dep|builtin):(.*/([^/]+)\.ko)[.a-z]*$")


def _parse_module_lines(lines: Lines) -> Iterator[tuple[str, str, str]]:
    """Yield each module's name, kernel release and file; ``-`` and ``_`` in names are equal."""
    names: dict[str, str] = {}
    for line in lines:
        match = _MODULE.match(line)
        if match is None:
            raise UnexpectedOutputError.quoting(line)
        yield names.setdefault(match[3].replace("-", "_"), match[3]), match[1], match[2]


def kernels_by_module(lines: Lines) -> dict[str, tuple[str, ...]]:
    """Map each module to the kernel releases that have it."""
    releases: dict[str, set[str]] = {}
    for name, release, _ in _parse_module_lines(lines):
        releases.setdefault(name, set()).add(release)
    return {name: tuple(sorted(having)) for name, having in releases.items()}


def read_module_files(lines: Lines) -> dict[str, str]:
    """Map each module to one of its files."""
    return {name: file for name, _, file in _parse_module_lines(lines)}


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "kernels_by_needed_module": reader.fact("built_modules", kernels_by_module),
        "module_files": reader.fact("built_modules", read_module_files),
    }


IN_USE = _SH("built_modules")
"""Shell text that prints the modules in use, as each kernel lists them."""
_COMPARED = shell_section("built_modules", 8, IN_USE, source="/lib/modules/*/modules.dep")
MODULES = HostFactTopic(
    _parse_facts, (replace(_COMPARED, line=_IF_SEVERAL_KERNELS % _COMPARED.line),)
)
