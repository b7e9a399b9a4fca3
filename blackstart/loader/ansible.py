"""Parses the hosts of an Ansible inventory (INI or YAML) without executing any of it.

Only each host's ssh settings are read: from the host, or else from its groups, where the most
deeply nested group wins, as in Ansible. ``group_vars/`` and ``host_vars/`` are not read.
"""

import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import product
from pathlib import Path
from string import ascii_letters

from blackstart.errors import DocumentError
from blackstart.loader.document import UnreadableYamlError, YamlDocument, read_yaml
from blackstart.loader.file import format_problems, read_text_file
from blackstart.model.values.encodings import find_markdown_fences, find_stray_characters
from blackstart.model.values.ip_addresses import family
from blackstart.runtime.redaction import mask_and_shorten

MOST_HOSTS = 256
MOST_GROUPS = 1000
ALL = "all"
_REMEDY = "pass an Ansible inventory in INI or YAML format"
_EXPORT_HINT = (
    "save the output of this command and pass that file: ansible-inventory -i FILE --list --yaml"
)
_SECTION = re.compile(r"^\[([^:\]\s]+)(?::(\w+))?\]\s*(?:[#;].*)?$")
_RANGE = re.compile(r"\[(\d+|[A-Za-z]):(\d+|[A-Za-z])(?::(\d+))?\]")
_PORT = re.compile(r"^(\[[^\]]+\]|[^:]+):(\d{1,5})$")
_BEGINS_YAML = re.compile(r"^(---|[\w.-]+:)(\s|$)")
# Ansible's variable names for each setting. The first one that is set wins; the others are legacy
# aliases.
_VARIABLES = {
    "address": ("ansible_host", "ansible_ssh_host"),
    "user": ("ansible_user", "ansible_ssh_user"),
    "port": ("ansible_port", "ansible_ssh_port"),
    "key": ("ansible_ssh_private_key_file", "ansible_private_key_file"),
    "connection": ("ansible_connection",),
}
_SETTING_BY_VARIABLE = {name: kept for kept, names in _VARIABLES.items() for name in names}
_BY_SSH = {"", "ssh", "smart", "paramiko", "paramiko_ssh"}
Variables = dict[str, str]


@dataclass(frozen=True, slots=True)
class AnsibleHost:
    """A host of an Ansible inventory; settings that the file omits are empty.

    ``apart`` is the reason why the host cannot be reached over ssh, if there is one.
    """

    name: str
    line: int
    address: str
    user: str = ""
    port: int | None = None
    key: str = ""
    apart: str = ""


@dataclass
class _AnsibleGroup:
    variables: Variables = field(default_factory=dict)
    children: dict[str, int] = field(default_factory=dict)
    hosts: dict[str, None] = field(default_factory=dict)


@dataclass
class _ParsedAnsibleInventory:
    """The groups and hosts parsed so far; ``lines`` has the line where each host first appears."""

    groups: dict[str, _AnsibleGroup] = field(default_factory=dict)
    hosts: dict[str, Variables] = field(default_factory=dict)
    lines: dict[str, int] = field(default_factory=dict)

    def group(self, name: str, line: int) -> _AnsibleGroup:
        if len(self.groups) >= MOST_GROUPS and name not in self.groups:
            raise UnreadableYamlError(
                line, f"more than {MOST_GROUPS} groups; pass a smaller inventory"
            )
        return self.groups.setdefault(name, _AnsibleGroup())

    def add(
        self, pattern: str, variables: Variables, group: _AnsibleGroup | None, line: int
    ) -> None:
        """Add the hosts that a pattern expands to; a repeated host keeps its earlier variables."""
        for name in _expand_host_pattern(pattern, line):
            if name not in self.hosts and len(self.hosts) >= MOST_HOSTS:
                raise UnreadableYamlError(
                    line, f"more than {MOST_HOSTS} hosts; pass a smaller inventory"
                )
            self.lines.setdefault(name, line)
            self.hosts.setdefault(name, {}).update(variables)
            if group is not None:
                group.hosts[name] = None


def read_ansible(path: Path) -> tuple[AnsibleHost, ...]:
    """Return the hosts of an Ansible inventory, in file order.

    Raises ``DocumentError`` with the line and a remedy.
    """
    try:
        text = read_text_file(path, _REMEDY)
        if text.startswith("#!"):
            raise UnreadableYamlError(
                1, f"the file is a script, which blackstart does not run; {_EXPORT_HINT}"
            )
        found = _parse_yaml(text) if _is_yaml(path, text) else _parse_ini(text)
        hosts = tuple(_resolve_hosts(found))
        if not hosts:
            raise UnreadableYamlError(1, f"the file lists no hosts; {_REMEDY}")
    except UnreadableYamlError as error:
        raise DocumentError(format_problems(str(path), [error.problem])) from None
    return hosts


def _is_yaml(path: Path, text: str) -> bool:
    if path.suffix in (".yaml", ".yml", ".json"):
        return True
    lines = (line.strip() for line in text.splitlines())
    first = next((line for line in lines if line and line[0] not in "#;"), "")
    return path.suffix != ".ini" and _BEGINS_YAML.match(first) is not None


def _parse_ini(text: str) -> _ParsedAnsibleInventory:
    found, name, kind = _ParsedAnsibleInventory(), "ungrouped", "hosts"
    if fence := next(find_markdown_fences(text), None):
        raise UnreadableYamlError(*fence)
    for number, whole in enumerate(text.splitlines(), 1):
        line = whole.strip()
        if not line or line[0] in "#;":
            continue
        names = line.partition("=")[0].strip() if kind == "vars" else line
        section = _SECTION.match(line)
        if stray := next(find_stray_characters(section[1] if section else names), None):
            raise UnreadableYamlError(number, stray[1])
        if section is not None:
            name, kind = section[1], section[2] or "hosts"
            if kind not in ("hosts", "children", "vars"):
                what = f"[{name}:{kind}] is not a valid section header"
                raise UnreadableYamlError(number, f"{what}; write :children or :vars")
            found.group(name, number)
        elif line.startswith("[") and line.endswith("]"):
            raise UnreadableYamlError(
                number, "invalid section header; write [NAME], without spaces"
            )
        elif kind == "vars":
            key, _, value = line.partition("=")
            found.group(name, number).variables |= _connection_variables(
                {key.strip(): _strip_quotes(value)}
            )
        elif kind == "children":
            child = line.partition("#")[0].strip()
            found.group(name, number).children.setdefault(child, number)
            found.group(child, number)
        else:
            pattern, variables = _parse_host_line(line, number)
            found.add(pattern, variables, found.group(name, number), number)
    return found


def _parse_host_line(line: str, number: int) -> tuple[str, Variables]:
    try:
        pattern, *words = shlex.split(line, comments=True)
    except ValueError as error:
        what = str(error).lower()
        raise UnreadableYamlError(
            number, f"cannot parse this line: {what}; close the quotes"
        ) from None
    for word in words:
        if "=" not in word:
            what = f"the variable '{mask_and_shorten(word, 40)}' has no value"
            raise UnreadableYamlError(number, f"{what}; write NAME=VALUE, and one host per line")
    said = dict(word.partition("=")[::2] for word in words)
    return pattern, _connection_variables(said)


def _strip_quotes(text: str) -> str:
    text = text.strip()
    return text[1:-1] if len(text) > 1 and text[0] == text[-1] and text[0] in "'\"" else text


def _parse_yaml(text: str) -> _ParsedAnsibleInventory:
    document, found = read_yaml(text), _ParsedAnsibleInventory()
    # Ambiguous values do not matter here, but invalid and duplicate keys would lose hosts.
    for path, problem in document.problems.items():
        if str(path[-1]).startswith("line "):
            raise UnreadableYamlError(problem.line, problem.text)
    data = document.data
    if not isinstance(data, Mapping):
        raise UnreadableYamlError(1, f"the file is not a mapping of groups; {_REMEDY}")
    if "plugin" in data:
        what = "the file uses an Ansible inventory plugin, which blackstart does not run"
        raise UnreadableYamlError(document.line_of(("plugin",)), f"{what}; {_EXPORT_HINT}")
    for name, body in data.items():
        _parse_yaml_group(document, found, (name,), body)
    return found


def _parse_yaml_group(
    document: YamlDocument,
    found: _ParsedAnsibleInventory,
    path: tuple[str | int, ...],
    body: object,
) -> None:
    line = document.line_of(path)
    group = found.group(str(path[-1]), line)
    said = _require_mapping(document, path, body)
    group.variables |= _connection_variables(
        _require_mapping(document, (*path, "vars"), said.get("vars"))
    )
    for pattern, variables in _require_mapping(
        document, (*path, "hosts"), said.get("hosts")
    ).items():
        here = (*path, "hosts", pattern)
        own = _connection_variables(_require_mapping(document, here, variables))
        found.add(pattern, own, group, document.line_of(here))
    for child, inside in _require_mapping(
        document, (*path, "children"), said.get("children")
    ).items():
        here = (*path, "children", child)
        group.children.setdefault(child, document.line_of(here))
        _parse_yaml_group(document, found, here, inside)


def _require_mapping(
    document: YamlDocument, path: tuple[str | int, ...], value: object
) -> Mapping[str, object]:
    if value is None:
        return {}
    if not isinstance(value, Mapping):
        what = f"'{path[-1]}' is not a mapping"
        raise UnreadableYamlError(
            document.line_of(path), f"{what}; write its entries as `NAME:` below it"
        )
    return value


def _connection_variables(variables: Mapping[str, object]) -> Variables:
    """Return the connection variables under blackstart's names; passwords are never read."""
    found: Variables = {}
    for name, kept in _SETTING_BY_VARIABLE.items():
        if variables.get(name) is not None:
            found.setdefault(kept, str(variables[name]))
    return found


def _expand_host_pattern(pattern: str, line: int) -> Iterator[str]:
    """Expand a host pattern: ``web[01:03]`` yields web01, web02 and web03."""
    parts, at, many = [], 0, 1
    for match in _RANGE.finditer(pattern):
        choices = _expand_range(match, line)
        many *= len(choices)
        if many > MOST_HOSTS:
            raise UnreadableYamlError(
                line, f"more than {MOST_HOSTS} hosts; pass a smaller inventory"
            )
        parts += [[pattern[at : match.start()]], choices]
        at = match.end()
    for words in product(*parts, [pattern[at:]]):
        yield "".join(words)


def _expand_range(match: re.Match[str], line: int) -> list[str]:
    first, last, step = match[1], match[2], int(match[3] or 1)
    found: list[str] = []
    if first.isdigit() and last.isdigit() and step and len(last) < 10:
        numbers = range(int(first), int(last) + 1, step)[: MOST_HOSTS + 1]
        found = [str(number).zfill(len(first)) for number in numbers]
    elif first.isalpha() and last.isalpha() and step:
        found = [*ascii_letters[ascii_letters.index(first) : ascii_letters.index(last) + 1 : step]]
    if not found:
        raise UnreadableYamlError(
            line, f"the range {match[0]} is empty; write it as [01:20] or [a:f]"
        )
    return found


def _resolve_hosts(found: _ParsedAnsibleInventory) -> Iterator[AnsibleHost]:
    depths = _group_depths(found)
    order = sorted(found.groups, key=lambda name: (depths[name], name))
    for name, own in found.hosts.items():
        above = {group for group, body in found.groups.items() if name in body.hosts}
        for group in reversed(order):  # a parent comes before its children
            if above & found.groups[group].children.keys():
                above.add(group)
        said: Variables = {}
        for group in order:
            said |= found.groups[group].variables if group in above | {ALL} else {}
        yield _build_host(name, found.lines[name], said | own)


def _group_depths(found: _ParsedAnsibleInventory) -> dict[str, int]:
    """Return the nesting depth of each group; the group ``all`` has depth 0."""
    depths = {name: 0 if name == ALL else 1 for name in found.groups}
    for _ in range(len(found.groups) + 1):
        deeper = {
            child: depths[name] + 1
            for name, group in found.groups.items()
            for child in group.children
            if depths[child] <= depths[name]
        }
        if not deeper:
            return depths
        depths |= deeper
    name, line = next(
        (child, at) for it in found.groups.values() for child, at in it.children.items()
    )
    raise UnreadableYamlError(line, f"groups such as {name} contain each other; remove the cycle")


def _build_host(name: str, line: int, said: Variables) -> AnsibleHost:
    connection, port = said.get("connection", ""), said.get("port", "")
    plain, own_port = _split_port(name)
    used = {key: said.get(key, "") for key in ("address", "user", "port", "key")}
    template = next((key for key, value in used.items() if "{{" in value), None)
    apart = ""
    if connection == "local":
        apart = "it is the local machine (ansible_connection is local)"
    elif connection not in _BY_SSH:
        apart = f"it is not reached by ssh (ansible_connection is {connection})"
    elif template is not None:
        apart = f"its {_VARIABLES[template][0]} is a Jinja template, which is not evaluated"
    elif port and not (port.isdigit() and 0 < int(port[:6]) < 65536):
        raise UnreadableYamlError(
            line, f"the ansible_port of {name} is not a port; write 1 to 65535"
        )
    return AnsibleHost(
        name=plain,
        line=line,
        address=said.get("address") or plain,
        user=said.get("user", ""),
        port=int(port) if port.isdigit() and not apart else own_port,
        key=said.get("key", ""),
        apart=apart,
    )


def _split_port(name: str) -> tuple[str, int | None]:
    """Split ``HOST:PORT`` or ``[IPV6]:PORT`` into the host and the optional port."""
    match = _PORT.match(name)
    if match is None or family(name) == 6:
        return name.strip("[]"), None
    return match[1].strip("[]"), int(match[2])
