"""Parses a restricted subset of YAML into plain data, recording the line of every value.

The subset is one document, without tabs, and with limited nesting and alias expansion.
"""

import re
from copy import deepcopy
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import MarkedYAMLError
from ruamel.yaml.events import (
    AliasEvent,
    DocumentStartEvent,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
    SequenceStartEvent,
)
from ruamel.yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode
from ruamel.yaml.parser import Parser
from ruamel.yaml.reader import ReaderError
from ruamel.yaml.scanner import Scanner

from blackstart.model.site.document import Path
from blackstart.model.values.encodings import (
    INVISIBLE,
    ODD_SPACE,
    STRAY,
    find_markdown_fences,
    find_stray_characters,
    stray_problem,
)
from blackstart.runtime.redaction import mask

# Values that YAML parsers disagree on are rejected: numbers that YAML 1.1 reads as octal,
# sexagesimal or grouped must be quoted. Merge keys and tags, which YAML 1.2
# (https://yaml.org/spec/1.2.2/) does not need, are rejected as well.

MAX_BYTES = 1 << 18
MAX_DEPTH = 24
MAX_VALUES = 50_000

_TOO_DEEP = f"the data is nested deeper than {MAX_DEPTH} levels; flatten it"
_TAG = "tag:yaml.org,2002:"
_WHOLE = re.compile(r"-?(0|[1-9][0-9]{0,17})")
_DECIMAL = re.compile(r"-?(0|[1-9][0-9]{0,17})\.[0-9]{1,18}")
_SURROGATE = re.compile("[\ud800-\udfff]")
_PRIVATE = re.compile(r"pass|token|secret|key|credential", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class FileLineDiagnostic:
    """A problem at one line of a file; ``text`` has the form ``what is wrong; remedy``."""

    line: int
    text: str


class UnreadableYamlError(Exception):
    """Raised when a file cannot be read, is not valid YAML, or uses an unsupported feature."""

    def __init__(self, line: int, text: str) -> None:
        self.problem = FileLineDiagnostic(line, text)
        super().__init__(text)


@dataclass
class YamlDocument:
    """A parsed YAML document: its plain data, the line of each value, and non-fatal problems."""

    data: object = None
    lines: dict[Path, int] = field(default_factory=dict)
    problems: dict[Path, FileLineDiagnostic] = field(default_factory=dict)

    def line_of(self, path: Path) -> int:
        """Return the line of the value at ``path``, or of its nearest parent that exists."""
        while path and path not in self.lines:
            path = path[:-1]
        return self.lines.get(path, 1)


def format_value_for_error(value: object, path: Path) -> str:
    """Format a value for an error message: truncated, and hidden if it might be a secret."""
    if _may_be_secret(path):
        return "the value"
    text = str(value).lower() if isinstance(value, bool) else str(value)
    text = repr(value) if isinstance(value, str) else text
    text = mask(text).encode("ascii", "backslashreplace").decode()
    return text if len(text) <= 60 else f"{text[:57]}..."


def _may_be_secret(path: Path) -> bool:
    keys = [step for step in path if isinstance(step, str)]
    return bool(keys) and _PRIVATE.search(keys[-1]) is not None


class YamlNodeConverter:
    """Converts YAML nodes to plain data, expanding each alias wherever it is used.

    ``MAX_DEPTH``, ``MAX_VALUES`` and ``max_characters`` limit the expansion of aliases.
    """

    def __init__(self, document: YamlDocument, max_characters: int) -> None:
        self._document = document
        self._characters_left = max_characters
        self._open: set[int] = set()
        self._values = 0

    def _record_problem(self, path: Path, node: Node, text: str) -> None:
        self._document.problems.setdefault(path, FileLineDiagnostic(node.start_mark.line + 1, text))

    def _count_characters(self, node: ScalarNode) -> None:
        self._characters_left -= len(node.value)
        if self._characters_left < 0:
            problem = f"the file exceeds {MAX_BYTES // 1024} KiB once its aliases are expanded"
            raise UnreadableYamlError(node.start_mark.line + 1, f"{problem}; shorten it")

    def value(self, node: Node, path: Path) -> object:
        """Convert a node to plain data.

        Raises ``UnreadableYamlError`` if it is too deep or too large.
        """
        self._values += 1
        line = node.start_mark.line + 1
        if self._values > MAX_VALUES:
            problem = f"the file has more than {MAX_VALUES} values once its aliases are expanded"
            raise UnreadableYamlError(line, f"{problem}; shorten it")
        if len(path) > MAX_DEPTH:
            raise UnreadableYamlError(line, _TOO_DEEP)
        if isinstance(node, ScalarNode):
            self._count_characters(node)
            return self._read_scalar(node, path)
        if id(node) in self._open:
            raise UnreadableYamlError(
                line, "an alias refers to itself; replace the alias with its value"
            )
        self._open.add(id(node))
        try:
            return self._read_collection(node, path)
        finally:
            self._open.remove(id(node))

    def _read_collection(self, node: Node, path: Path) -> object:
        if isinstance(node, MappingNode):
            return self._read_mapping(node, path)
        assert isinstance(node, SequenceNode)
        return self._read_sequence(node, path)

    def _read_sequence(self, node: SequenceNode, path: Path) -> list[object]:
        items: list[object] = []
        for index, item in enumerate(node.value):
            here = (*path, index)
            self._document.lines[here] = item.start_mark.line + 1
            items.append(self.value(item, here))
        return items

    def _read_mapping(self, node: MappingNode, path: Path) -> dict[str, object]:
        read: dict[str, object] = {}
        for key_node, value_node in node.value:
            key = self._read_key(key_node, path)
            if key is None:
                continue
            here = (*path, key)
            if key in read:
                first = self._document.lines[here]
                text = f"key {key!r} is already on line {first}; keep one of the two"
                self._record_problem(
                    (*here, f"line {key_node.start_mark.line + 1}"), key_node, text
                )
                continue
            self._document.lines[here] = key_node.start_mark.line + 1
            read[key] = self.value(value_node, here)
        return read

    def _read_key(self, node: Node, path: Path) -> str | None:
        """Return the text of a mapping key; if invalid, record a problem and return ``None``."""
        place = (*path, f"line {node.start_mark.line + 1}")
        if not isinstance(node, ScalarNode):
            self._record_problem(place, node, "a list or mapping is used as a key; write a name")
            return None
        self._count_characters(node)
        if node.tag == f"{_TAG}merge":
            self._record_problem(
                place, node, "merge keys ('<<') are not supported; write the keys out"
            )
            return None
        if node.tag not in {f"{_TAG}str", f"{_TAG}value"} or _SURROGATE.search(node.value):
            quoted = format_value_for_error(node.value, ())
            self._record_problem(
                place, node, f"YAML does not read the key {quoted} as text; quote it"
            )
            return None
        return str(node.value)

    def _read_scalar(self, node: ScalarNode, path: Path) -> object:
        text, tag = str(node.value), str(node.tag).removeprefix(_TAG)
        if _SURROGATE.search(text):
            problem = "the text contains an unpaired Unicode surrogate"
            self._record_problem(path, node, f"{problem}; write the character itself")
            return ""
        if tag == "null":
            return None
        if tag == "bool":
            return text.lower() == "true"
        if tag == "int" and _WHOLE.fullmatch(text):
            return int(text)
        if tag == "float" and _DECIMAL.fullmatch(text):
            return float(text)
        if tag in {"int", "float"} and not _may_be_secret(path):
            quoted = format_value_for_error(text, path)
            advice = "quote it if it is text, or write it as a plain decimal number"
            self._record_problem(path, node, f"{quoted} is ambiguous in YAML; {advice}")
        elif tag not in {"str", "timestamp", "value", "int", "float"}:
            self._record_problem(path, node, "YAML tags (!) are not supported; remove the tag")
        return text


# Unusual spaces and invisible characters may be intended in prose, but not as indentation, after a
# key or a dash, or attached to a single word.
_MISPLACED = re.compile(
    rf"([\w.-]+:|-)?{STRAY.pattern}"
    rf"|[!-~]+[ \n]*{STRAY.pattern}\s*($|#)"
    rf"|[!-~]+{INVISIBLE}\S*$"
)
_CURLY_QUOTED = re.compile("[\u2018\u201c\u201e][!-~]+[\u2019\u201c\u201d]")


def read_yaml(text: str) -> YamlDocument:
    """Parse one YAML document. Raises ``UnreadableYamlError`` if it is invalid or exceeds a limit.

    Non-fatal problems, such as a duplicate key or an ambiguous number, are returned in
    ``problems``.
    """
    return deepcopy(_parse_cached(text))


@lru_cache(maxsize=256)
def _parse_cached(text: str) -> YamlDocument:
    """Parse YAML text; cached, as a command, its pytest run and each drill load the same file."""
    try:
        root = _compose_nodes(text)
    except MarkedYAMLError as error:
        problem = _describe_syntax_error(error)
        raise UnreadableYamlError(*(_find_paste_artifact(text, problem) or problem)) from None
    except ReaderError as error:
        line = text.count("\n", 0, error.position) + 1
        what = f"the character U+{ord(text[error.position]):04X} is not allowed in YAML"
        wide = re.match("\0.\0.\0", text[error.position :], re.DOTALL)
        remedy = "this looks like UTF-16: save the file as UTF-8" if wide else "remove it"
        raise UnreadableYamlError(line, f"{what}; {remedy}") from None
    except (OverflowError, ValueError) as error:
        # The scanner passes the number of an escape such as \U99999999 to chr() unchecked.
        raise UnreadableYamlError(1, f"invalid YAML: {error}; correct the \\U escape") from None
    document = YamlDocument()
    if root is not None:
        document.lines[()] = root.start_mark.line + 1
        document.data = YamlNodeConverter(document, max(MAX_BYTES, len(text))).value(root, ())
    return document


def _compose_nodes(text: str) -> Node | None:
    yaml = YAML(typ="safe", pure=True)
    yaml.Scanner = _CachingYamlScanner
    yaml.Parser = _ValidatingYamlParser
    root: Node | None = yaml.compose(text)
    return root


def _find_paste_artifact(text: str, problem: tuple[int, str]) -> tuple[int, str] | None:
    """Return the Markdown fence or stray character that caused a syntax error, if any did."""
    lines = text.split("\n")
    for number, fence in find_markdown_fences(text):
        # otherwise it is in a block scalar
        if number == problem[0] or not lines[number - 1].startswith(" "):
            return number, fence
    nearest = max(
        (stray for stray in find_stray_characters(text) if stray[0] <= problem[0]), default=None
    )
    if nearest is None:
        return None
    try:
        _compose_nodes(re.sub(INVISIBLE, "", re.sub(ODD_SPACE, " ", text)))
    except MarkedYAMLError as error:
        return None if _describe_syntax_error(error) == problem else nearest
    except UnreadableYamlError, OverflowError, ValueError:
        pass  # a problem further down
    return nearest


def _reject_stray_characters(event: Any) -> None:
    """Reject pasted characters that YAML would silently include in an unquoted key or value."""
    start = event.start_mark
    if _CURLY_QUOTED.fullmatch(event.value):
        what = f"U+{ord(event.value[0]):04X} is a typographic quotation mark"
        raise UnreadableYamlError(start.line + 1, f'{what}; replace it with " or remove it')
    if _MISPLACED.match(event.value) and (stray := STRAY.search(start.buffer, start.pointer)):
        below = start.buffer.count("\n", start.pointer, stray.start())
        raise UnreadableYamlError(start.line + below + 1, stray_problem(stray[0]))


def _collapse_whitespace(text: str) -> str:
    return " ".join(text.split())


def _describe_syntax_error(error: MarkedYAMLError) -> tuple[int, str]:
    mark = error.problem_mark or error.context_mark
    line = mark.line + 1 if mark is not None else 1
    what = _collapse_whitespace(error.problem or error.context or "no reason given")
    if "'\\t'" in what:
        return line, "YAML does not allow a tab here; replace the tab with spaces"
    if "single document" in (error.context or ""):
        return line, "a second YAML document begins here (---); keep one site per file"
    return line, f"invalid YAML: {what}; correct this line or the one before"


class _CachingYamlScanner(Scanner):
    """A YAML scanner that caches ``need_more_tokens`` for each token.

    The parser calls it up to ten times per token, which is a tenth of the parsing time.
    """

    _settled = -1

    def need_more_tokens(self) -> bool:
        """Return whether more text must be scanned to know the next token."""
        if self._settled == self.tokens_taken:
            return False
        needed = bool(super().need_more_tokens())
        if not needed:
            self._settled = self.tokens_taken
        return needed


class _ValidatingYamlParser(Parser):
    """A YAML parser that validates each event as it goes; a second pass would double the time."""

    def __init__(self, loader: Any) -> None:
        super().__init__(loader)
        self._depth = 0
        self._anchors: set[str] = set()
        self._checked: object = None

    def peek_event(self) -> Any:
        """Return the next event without consuming it.

        Raises ``UnreadableYamlError`` if forbidden.
        """
        event = super().peek_event()
        if event is not None and event is not self._checked:
            self._validate_event(event)
            self._checked = event
        return event

    def get_event(self) -> Any:
        """Consume and return the next event.

        Raises ``UnreadableYamlError`` if it is not allowed.
        """
        self.peek_event()
        return super().get_event()

    def _validate_event(self, event: Any) -> None:
        if isinstance(event, ScalarEvent) and not event.style and not event.value.isascii():
            _reject_stray_characters(event)
        anchor = getattr(event, "anchor", None)
        if anchor is not None and not isinstance(event, AliasEvent):
            if anchor in self._anchors:
                line = event.start_mark.line + 1
                raise UnreadableYamlError(
                    line, f"the anchor &{anchor} is defined twice; rename one of the two anchors"
                )
            self._anchors.add(anchor)
        if isinstance(event, DocumentStartEvent) and event.version not in {None, (1, 2)}:
            line = event.start_mark.line + 1
            raise UnreadableYamlError(line, "only YAML 1.2 is supported; remove the %YAML line")
        if isinstance(event, MappingStartEvent | SequenceStartEvent):
            self._depth += 1
        elif isinstance(event, MappingEndEvent | SequenceEndEvent):
            self._depth -= 1
        if self._depth > MAX_DEPTH:
            line = event.start_mark.line + 1
            raise UnreadableYamlError(line, _TOO_DEEP)
