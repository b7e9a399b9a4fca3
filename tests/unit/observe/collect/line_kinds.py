"""Find the kinds of lines that a parser accepts, and the words that a script can print.

The kind of a line is its first word. Both sides are read from the source, so a new collector is
covered without being registered. Kinds that only a regular expression names are not found.
"""

import ast
import re
from collections.abc import Iterator, Mapping
from typing import Any

from blackstart.observe.collect.host.subject import Rows

_KIND = re.compile(r"[a-z][a-z0-9_-]*(?=$|[ =:\t])")
_COMMENT = re.compile(r"^\s*#.*$", re.MULTILINE)
_FUNCTION = re.compile(r"^\s*(\w+)\(\)", re.MULTILINE)
_ARGUMENTS = r"""((?:'[^']*'|"[^"\n]*"|\\\n|[^;|&\n'"])*)"""
_PRINTERS = (
    "echo",
    "printf",
    "sed",
    "awk",
    "-c",
    "-f",
    "date",
    "--format",
    "--qf",
    "-printf",
    "-W",
)
_ASSIGNED = re.compile(r"""\b\w+=('[^'\n]*'|"[^"\n]*"|[^\s;'"]*)""")
_WORD = re.compile(r"(?<![\w$%{.-])[a-z][a-z0-9_-]*")
_LINES = re.compile(r"(\w+\.|\w+\[.*\]\.)?(lines|output\(\))")
_ALL_LINES = re.compile(rf"{_LINES.pattern}|head|keys|rows")
_SPLITS = re.compile(r"\.(partition|split)\(")


def printed_words(script: str) -> set[str]:
    """Return the words that a script passes to a printing command, a function, or a variable."""
    script = _COMMENT.sub("", script)
    commands = "|".join([*_PRINTERS, *_FUNCTION.findall(script)])
    calls = re.findall(rf"(?<![\w$-])(?=(?:{commands}) {_ARGUMENTS})", script)
    text = " ".join([*calls, *_ASSIGNED.findall(script)])
    return {*_WORD.findall(re.sub(r"\\[nt]|%s|\$\{?\w+", " ", text))}


def accepted_kinds(source: str, names: Mapping[str, Any]) -> set[str]:
    """Return the words with which a module compares a line or its first field.

    ``names`` are the module's globals.
    """
    tree = ast.parse(source)
    functions = [it for it in ast.walk(tree) if isinstance(it, ast.FunctionDef)]
    scopes = [_Scope(it, names) for it in functions]
    # A table is filled by kind in one function, and read in others under the same name.
    makers = {"tagged", *(it.function.name for it in scopes if it.returns_table())}
    tables = {name for it in scopes for name in it.tables(makers)}
    # A helper gets the kind as an argument.
    helpers = {"either": {1, 2}} | {it.function.name: it.kind_parameters() for it in scopes}
    texts = (text for it in scopes for text in it.texts(tables, helpers))
    return {match[0] for text in texts if (match := _KIND.match(text))}


class _Scope:
    """One function of a parser."""

    def __init__(self, function: ast.FunctionDef, names: Mapping[str, Any]) -> None:
        self.function, self._names = function, names
        self._nodes = [*ast.walk(function)]
        self._bound = [*self._bindings()]
        self._heads = {"line", *(name for it in self._bound if (name := _head_name(*it)))}
        for node in self._nodes:
            match node:
                case ast.MatchSequence([ast.MatchAs(name=str(name)), *_]):
                    self._heads.add(name)
        # What is split there is the text of a configuration file, not the script's own output.
        of_files = "Files|Rows" if names.get("Rows") == Rows else "Files"
        self._of_files = re.search(rf"\b({of_files})\b", ast.unparse(function.args)) is not None

    def _bindings(self) -> Iterator[tuple[ast.expr, ast.expr, bool]]:
        """Yield each target, its value, and whether it iterates over that."""
        for node in self._nodes:
            match node:
                case (
                    ast.Assign([target], value)
                    | ast.AnnAssign(target, _, value)
                    | ast.AugAssign(target, _, value)
                ) if value:
                    yield target, value, False
                case ast.For(target, value) | ast.comprehension(target, value):
                    yield target, value, True

    def _is_head(self, node: ast.expr) -> bool:
        """Return whether this is a line, all lines, or the first field of a line."""
        match node:
            case _ if self._of_files:
                return False
            case ast.Name(name) if name in self._heads:
                return True
            case ast.Subscript(whole, index):
                return ast.unparse(index) in ("0", ":1") or bool(
                    _LINES.fullmatch(ast.unparse(whole))
                )
            case (
                ast.Tuple([first, *_])
                | ast.ListComp(first)
                | ast.Call(ast.Attribute(_, "join") | ast.Name("list"), [first])
            ):
                return self._is_head(first)
        return _LINES.fullmatch(ast.unparse(node)) is not None

    def _compared(self) -> Iterator[ast.expr]:
        """Yield what a line or its first field is compared with, or looked up in."""
        for node in self._nodes:
            match node:
                case ast.Compare(left, _, [right]) if self._is_head(left):
                    yield right
                case ast.Compare(left, [ast.In() | ast.NotIn()], [right]) if _ALL_LINES.fullmatch(
                    ast.unparse(right)
                ):
                    yield left
                case ast.Call(
                    ast.Attribute(line, "startswith" | "removeprefix" | "index"), [prefix]
                ) if self._is_head(line):
                    yield prefix
                case ast.Subscript(table, key) | ast.Call(
                    ast.Attribute(table, "get"), [key, *_]
                ) if self._is_head(key):
                    yield table
                case ast.MatchSequence([first, *_]) if not self._of_files:
                    yield from (
                        it.value for it in ast.walk(first) if isinstance(it, ast.MatchValue)
                    )
                case ast.Match(subject, cases) if self._is_head(subject):
                    patterns = (it for case in cases for it in _alternatives(case.pattern))
                    yield from (it.value for it in patterns if isinstance(it, ast.MatchValue))

    def tables(self, makers: set[str]) -> set[str]:
        """Return the names of the dictionaries whose keys are kinds."""
        names = {
            ast.unparse(target)
            for target, value, _ in self._bound
            if any(self._is_table(it, makers) for it in (value, getattr(value, "body", value)))
        }
        for node in self._nodes:
            match node:
                case ast.Subscript(ast.Name(name), key) | ast.Call(
                    ast.Attribute(ast.Name(name), "setdefault"), [key, *_]
                ) if self._is_head(key):
                    names.add(name)
        return names

    def _is_table(self, node: ast.expr, makers: set[str]) -> bool:
        match node:
            case ast.Call(ast.Name("dict"), [rows]):
                return ast.unparse(rows) == "rows" or bool(_SPLITS.search(ast.unparse(rows)))
            case ast.Call(ast.Name(name)):
                return name in makers
            case ast.Dict([ast.expr() as key]) | ast.DictComp(key):
                return self._is_head(key)
        return False

    def returns_table(self) -> bool:
        """Return whether the function's result is a dictionary whose keys are kinds."""
        returned = [it.value for it in self._nodes if isinstance(it, ast.Return) and it.value]
        tables = self.tables(set())
        return any(self._is_table(it, set()) or ast.unparse(it) in tables for it in returned)

    def kind_parameters(self) -> set[int]:
        """Return the positions of the parameters that lines are compared with."""
        used = {
            it.id for node in self._compared() for it in ast.walk(node) if isinstance(it, ast.Name)
        }
        return {number for number, it in enumerate(self.function.args.args) if it.arg in used}

    def texts(self, tables: set[str], helpers: Mapping[str, set[int]]) -> Iterator[str]:
        """Yield the texts that lines are compared with, here or by a helper."""
        nodes = [*self._compared()]
        for node in () if self._of_files else self._nodes:
            match node:
                case ast.Subscript(ast.Call(ast.Name("tagged")), key):
                    nodes.append(key)
                case ast.Subscript(ast.Name(name), key) | ast.Call(
                    ast.Attribute(ast.Name(name), "get"), [key, *_]
                ) if name in tables:
                    nodes.append(key)
                case ast.Compare(key, [ast.In() | ast.NotIn()], [ast.Name(name)]) if name in tables:
                    nodes.append(key)
                case ast.Call(ast.Name(name), arguments):
                    nodes += [it for at, it in enumerate(arguments) if at in helpers.get(name, ())]
        for node in nodes:
            yield from self._values(node, frozenset())

    def _values(self, node: ast.expr, seen: frozenset[str]) -> Iterator[str]:
        """Yield the constant texts that an expression can stand for; of a table, its keys."""
        match node:
            case ast.Constant(str(text)):
                yield text
            case ast.Name(name) if name not in seen:
                own = [value for target, value, _ in self._bound if ast.unparse(target) == name]
                for value in own:
                    yield from self._values(value, seen | {name})
                value = None if own else self._names.get(name)
                items = value if isinstance(value, tuple | set | frozenset | dict) else [value]
                yield from (it for it in items if isinstance(it, str))
            case ast.Tuple(items) | ast.List(items) | ast.Set(items) | ast.Dict(items):
                for item in filter(None, items):
                    yield from self._values(item, seen)
            case (
                ast.JoinedStr([first, *_])
                | ast.FormattedValue(first)
                | ast.Starred(first)
                | ast.DictComp(first)
            ):
                yield from self._values(first, seen)


def _alternatives(pattern: ast.pattern) -> list[ast.pattern]:
    return pattern.patterns if isinstance(pattern, ast.MatchOr) else [pattern]


def _head_name(target: ast.expr, value: ast.expr, iterates: bool) -> str | None:
    """Return the name that this binding gives to a line or to its first field, if any."""
    source = ast.unparse(value)
    match target:
        case ast.Name(name) if iterates and _LINES.fullmatch(source):
            return name
        case ast.Tuple([ast.Name(name), *_]) if not re.search(r"\.items\(\)$|^enumerate", source):
            return name
    return None
