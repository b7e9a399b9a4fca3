"""Reads YAML text within bounds: one document, no tabs, limited depth and repetition."""

from __future__ import annotations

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

from blackstart.model.document import Path
from blackstart.model.saved_text import INVISIBLE, ODD_SPACE, STRAY, fences, stray_problem, strays

# --- Turns YAML nodes into plain data in which every value has its line.
#
# Values that readers interpret differently are refused: numbers that older readers see as octal,
# sexagesimal or grouped must be quoted. Merge keys and tags, which YAML 1.2
# (https://yaml.org/spec/1.2.2/) does not need, are refused as well.

MAX_DEPTH = 24
MAX_VALUES = 50_000

_TOO_DEEP = f"the data is nested deeper than {MAX_DEPTH} levels; flatten it"
_TAG = "tag:yaml.org,2002:"
_WHOLE = re.compile(r"-?(0|[1-9][0-9]{0,17})")
_DECIMAL = re.compile(r"-?(0|[1-9][0-9]{0,17})\.[0-9]{1,18}")
_SURROGATE = re.compile("[\ud800-\udfff]")
_PRIVATE = re.compile(r"pass|token|secret|key|credential", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class LineProblem:
    """One problem; ``text`` is ``what is wrong; remedy``."""

    line: int
    text: str


class NotReadable(Exception):
    """The text is not YAML, or uses a feature that is refused here."""

    def __init__(self, line: int, text: str) -> None:
        self.problem = LineProblem(line, text)
        super().__init__(text)


@dataclass
class YamlDocument:
    """Plain data (mappings, lists, text, numbers, booleans, ``None``) and its lines."""

    data: object = None
    lines: dict[Path, int] = field(default_factory=dict)
    problems: dict[Path, LineProblem] = field(default_factory=dict)

    def line_of(self, path: Path) -> int:
        """The line of a value, or of the nearest enclosing part of the document."""
        while path and path not in self.lines:
            path = path[:-1]
        return self.lines.get(path, 1)


def shown(value: object, path: Path) -> str:
    """A value as messages quote it: short, and hidden where it might be a secret."""
    if _is_private(path):
        return "the value"
    text = str(value).lower() if isinstance(value, bool) else str(value)
    text = repr(value) if isinstance(value, str) else text
    text = text.encode("ascii", "backslashreplace").decode()
    return text if len(text) <= 60 else f"{text[:57]}..."


def _is_private(path: Path) -> bool:
    keys = [step for step in path if isinstance(step, str)]
    return bool(keys) and _PRIVATE.search(keys[-1]) is not None


class NodeReader:
    """Turns a node graph into plain data. An alias is expanded at each of its places.

    ``MAX_DEPTH`` and ``MAX_VALUES`` bound the expansion of nested aliases.
    """

    def __init__(self, document: YamlDocument) -> None:
        self._document = document
        self._open: set[int] = set()
        self._values = 0

    def _note(self, path: Path, node: Node, text: str) -> None:
        self._document.problems.setdefault(path, LineProblem(node.start_mark.line + 1, text))

    def value(self, node: Node, path: Path) -> object:
        """The data of a node. Raises ``NotReadable`` beyond those bounds."""
        self._values += 1
        line = node.start_mark.line + 1
        if self._values > MAX_VALUES:
            problem = f"the file has more than {MAX_VALUES} values once its aliases are expanded"
            raise NotReadable(line, f"{problem}; shorten it")
        if len(path) > MAX_DEPTH:
            raise NotReadable(line, _TOO_DEEP)
        if isinstance(node, ScalarNode):
            return self._scalar(node, path)
        if id(node) in self._open:
            raise NotReadable(line, "an alias refers to itself; replace the alias with its value")
        self._open.add(id(node))
        try:
            return self._collection(node, path)
        finally:
            self._open.remove(id(node))

    def _collection(self, node: Node, path: Path) -> object:
        if isinstance(node, MappingNode):
            return self._mapping(node, path)
        assert isinstance(node, SequenceNode)
        return self._sequence(node, path)

    def _sequence(self, node: SequenceNode, path: Path) -> list[object]:
        items: list[object] = []
        for index, item in enumerate(node.value):
            here = (*path, index)
            self._document.lines[here] = item.start_mark.line + 1
            items.append(self.value(item, here))
        return items

    def _mapping(self, node: MappingNode, path: Path) -> dict[str, object]:
        read: dict[str, object] = {}
        for key_node, value_node in node.value:
            key = self._key(key_node, path)
            if key is None:
                continue
            here = (*path, key)
            if key in read:
                first = self._document.lines[here]
                text = f"key {key!r} is already on line {first}; keep one of the two"
                self._note((*here, f"line {key_node.start_mark.line + 1}"), key_node, text)
                continue
            self._document.lines[here] = key_node.start_mark.line + 1
            read[key] = self.value(value_node, here)
        return read

    def _key(self, node: Node, path: Path) -> str | None:
        """The text of a key; ``None``, with a problem noted, for an invalid one."""
        place = (*path, f"line {node.start_mark.line + 1}")
        if not isinstance(node, ScalarNode):
            self._note(place, node, "a list or mapping is used as a key; write a name")
            return None
        if node.tag == f"{_TAG}merge":
            self._note(place, node, "merge keys ('<<') are not supported; write the keys out")
            return None
        if node.tag not in {f"{_TAG}str", f"{_TAG}value"} or _SURROGATE.search(node.value):
            quoted = shown(node.value, ())
            self._note(place, node, f"YAML does not read the key {quoted} as text; quote it")
            return None
        return str(node.value)

    def _scalar(self, node: ScalarNode, path: Path) -> object:
        text, tag = str(node.value), str(node.tag).removeprefix(_TAG)
        if _SURROGATE.search(text):
            problem = "the text contains an unpaired Unicode surrogate"
            self._note(path, node, f"{problem}; write the character itself")
            return ""
        if tag == "null":
            return None
        if tag == "bool":
            return text.lower() == "true"
        if tag == "int" and _WHOLE.fullmatch(text):
            return int(text)
        if tag == "float" and _DECIMAL.fullmatch(text):
            return float(text)
        if tag in {"int", "float"} and not _is_private(path):
            quoted = shown(text, path)
            advice = "quote it if it is text, or write it as a plain decimal number"
            self._note(path, node, f"{quoted} is ambiguous in YAML; {advice}")
        elif tag not in {"str", "timestamp", "value", "int", "float"}:
            self._note(path, node, "YAML tags (!) are not supported; remove the tag")
        return text


# --- Reads YAML text within bounds: one document, no tabs, limited depth and repetition.

# In prose such characters are meant. They are not as indentation, after a key or a dash, or at a
# single word.
_MISPLACED = re.compile(
    rf"([\w.-]+:|-)?{STRAY.pattern}"
    rf"|[!-~]+[ \n]*{STRAY.pattern}\s*($|#)"
    rf"|[!-~]+{INVISIBLE}\S*$"
)
_CURLY_QUOTED = re.compile("[\u2018\u201c\u201e][!-~]+[\u2019\u201c\u201d]")


def read_yaml(text: str) -> YamlDocument:
    """Read one YAML document. Raises ``NotReadable`` for what is not YAML or exceeds a bound.

    Problems that leave it readable (a duplicate key, an ambiguous number) are in ``problems``.
    """
    return deepcopy(_read(text))


@lru_cache(maxsize=256)
def _read(text: str) -> YamlDocument:
    """Once: a command, its run of pytest and each drill in it want the same file."""
    try:
        root = _compose(text)
    except MarkedYAMLError as error:
        problem = _syntax(error)
        raise NotReadable(*(_pasted(text, problem) or problem)) from None
    except ReaderError as error:
        line = text.count("\n", 0, error.position) + 1
        what = f"the character U+{ord(text[error.position]):04X} is not allowed in YAML"
        wide = re.match("\0.\0.\0", text[error.position :], re.DOTALL)
        remedy = "this looks like UTF-16: save the file as UTF-8" if wide else "remove it"
        raise NotReadable(line, f"{what}; {remedy}") from None
    except (OverflowError, ValueError) as error:
        # The scanner hands the number of an escape such as \U99999999 to chr() unchecked.
        raise NotReadable(1, f"invalid YAML: {error}; correct the \\U escape") from None
    document = YamlDocument()
    if root is not None:
        document.lines[()] = root.start_mark.line + 1
        document.data = NodeReader(document).value(root, ())
    return document


def _compose(text: str) -> Node | None:
    yaml = YAML(typ="safe", pure=True)
    yaml.Scanner = _Scanner
    yaml.Parser = _CheckedParser
    root: Node | None = yaml.compose(text)
    return root


def _pasted(text: str, problem: tuple[int, str]) -> tuple[int, str] | None:
    """The fence or the stray character that causes a syntax error, if one does."""
    lines = text.split("\n")
    for number, fence in fences(text):
        if number == problem[0] or not lines[number - 1].startswith(" "):  # else in a block of text
            return number, fence
    nearest = max((stray for stray in strays(text) if stray[0] <= problem[0]), default=None)
    if nearest is None:
        return None
    try:
        _compose(re.sub(INVISIBLE, "", re.sub(ODD_SPACE, " ", text)))
    except MarkedYAMLError as error:
        return None if _syntax(error) == problem else nearest
    except (NotReadable, OverflowError, ValueError):
        pass  # a problem further down
    return nearest


def _check_unquoted(event: Any) -> None:
    """Refuse pasted characters that YAML would silently take as part of a key or a value."""
    start = event.start_mark
    if _CURLY_QUOTED.fullmatch(event.value):
        what = f"U+{ord(event.value[0]):04X} is a typographic quotation mark"
        raise NotReadable(start.line + 1, f'{what}; replace it with " or remove it')
    if _MISPLACED.match(event.value) and (stray := STRAY.search(start.buffer, start.pointer)):
        below = start.buffer.count("\n", start.pointer, stray.start())
        raise NotReadable(start.line + below + 1, stray_problem(stray[0]))


def _one_line(text: str) -> str:
    return " ".join(text.split())


def _syntax(error: MarkedYAMLError) -> tuple[int, str]:
    mark = error.problem_mark or error.context_mark
    line = mark.line + 1 if mark is not None else 1
    what = _one_line(error.problem or error.context or "no reason given")
    if "'\\t'" in what:
        return line, "YAML does not allow a tab here; replace the tab with spaces"
    if "single document" in (error.context or ""):
        return line, "a second YAML document begins here (---); keep one site per file"
    return line, f"invalid YAML: {what}; correct this line or the one before"


class _Scanner(Scanner):
    """Looks once for each token whether more text must be read, and not once for each question.

    The parser asks up to ten questions about a token; this is a tenth of its time.
    """

    _settled = -1

    def need_more_tokens(self) -> bool:
        """Whether the next token is not known yet."""
        if self._settled == self.tokens_taken:
            return False
        needed = bool(super().need_more_tokens())
        if not needed:
            self._settled = self.tokens_taken
        return needed


class _CheckedParser(Parser):
    """Checks each event before a node is made of it; a second pass would take as long again."""

    def __init__(self, loader: Any) -> None:
        super().__init__(loader)
        self._depth = 0
        self._anchors: set[str] = set()
        self._checked: object = None

    def peek_event(self) -> Any:
        """The next event, which stays in the queue. Raises ``NotReadable`` for a forbidden one."""
        event = super().peek_event()
        if event is not None and event is not self._checked:
            self._check(event)
            self._checked = event
        return event

    def get_event(self) -> Any:
        """The next event. Raises as ``peek_event`` does."""
        self.peek_event()
        return super().get_event()

    def _check(self, event: Any) -> None:
        if isinstance(event, ScalarEvent) and not event.style and not event.value.isascii():
            _check_unquoted(event)
        anchor = getattr(event, "anchor", None)
        if anchor is not None and not isinstance(event, AliasEvent):
            if anchor in self._anchors:
                line = event.start_mark.line + 1
                raise NotReadable(line, f"the anchor &{anchor} is defined twice; rename one")
            self._anchors.add(anchor)
        if isinstance(event, DocumentStartEvent) and event.version not in {None, (1, 2)}:
            line = event.start_mark.line + 1
            raise NotReadable(line, "only YAML 1.2 is supported; remove the %YAML line")
        if isinstance(event, MappingStartEvent | SequenceStartEvent):
            self._depth += 1
        elif isinstance(event, MappingEndEvent | SequenceEndEvent):
            self._depth -= 1
        if self._depth > MAX_DEPTH:
            line = event.start_mark.line + 1
            raise NotReadable(line, _TOO_DEEP)
