"""Generate the marked sections of the pages for authors of scenarios and checks."""

import ast
import inspect
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache
from importlib import import_module
from pathlib import Path
from types import FunctionType, ModuleType
from typing import get_args

from pydantic import BaseModel

import blackstart as api
from blackstart.drills.engine import Drill
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.finding import FindingImpact, Severity
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.model.values.observed import Record
from blackstart.plugin import scenarios, targets
from tests.support.docs.public_api import HELPERS, exported_names
from tests.support.docs.self_explanatory import FACTS_BY_RECORD, HELPER_NAMES, TYPE_NAMES
from tests.support.paths import ROOT

PAGE = ROOT / "docs/how-to/write.md"
API_PAGE = ROOT / "docs/reference/api.md"
HELPERS_PAGE = ROOT / "docs/reference/helpers.md"
STARTER = ROOT / "blackstart/cli/starter"
MADE = re.compile(
    r"(?P<begin><!-- made: (?P<name>[a-z ]+) -->)(?P<line>\n?).*?(?P<end><!-- /made -->)", re.DOTALL
)
SAMPLES: Mapping[str, object] = {
    "protocol": "dns",
    "service": api.ServiceTarget("a", "a.service", "unit"),
    "share": "50%",
    "by_s": 60,
}
"""Arguments with which a function makes its fault; any other is text."""
PUBLIC = exported_names("blackstart")
INTERNAL = {"begun", "blocks", "observer"}
"""Attributes of a drill that are for the runner of its test."""
ROOTS = (SiteFacts, HostBootFacts, HypervisorAndBmcFacts)
RETURNS_FIX = re.compile(r"Return (?:the |a )?(?:fix|advice|commands?|instructions|how to)\b")
"""The start of the docstring of a helper that returns a fix."""
Row = tuple[str, ...]


def write_page() -> str:
    """Return ``docs/how-to/write.md`` with its generated sections up to date."""
    return _regenerated(PAGE)


def api_page() -> str:
    """Return ``docs/reference/api.md`` with its generated sections up to date."""
    return _regenerated(API_PAGE)


def helpers_page() -> str:
    """Return ``docs/reference/helpers.md`` with its generated section up to date."""
    return _regenerated(HELPERS_PAGE)


@cache
def sections() -> Mapping[str, str]:
    """Return the text of every generated section, by the name in its mark."""
    return {
        "fault": _code(STARTER / "faults/hidden_page.py"),
        "check": _code(STARTER / "checks/test_last_boot.py"),
        "serving": _listed(targets.SERVING),
        "severity": _listed(Severity),
        "breaks": _listed(FindingImpact),
        "fixtures of scenarios": _fixtures(drills=True),
        "fixtures of checks": _fixtures(drills=False),
        "targets of checks": _target_fixtures(),
        "drill": _drill(),
        "plan": _attributes(FaultPlan, "`plan.`"),
        "evidence": _attributes(DrillEvidence, "`evidence.`"),
        "invariants": _table(("invariant", "requires that"), _invariants()),
        "faults": _table(("fault", "consent", "effect"), _faults()),
        "others": _table(("name", "meaning"), _others()),
        "checking": _table(("name", "purpose"), _helper_rows("blackstart.checking").values()),
        "helpers": "\n\n".join(_helper_sections()),
        "facts": "\n\n".join(_facts()),
    }


def _regenerated(page: Path) -> str:
    def fill(found: re.Match[str]) -> str:
        part = sections()[found["name"]]
        return f"{found['begin']}{found['line']}{part}{found['line']}{found['end']}"

    return MADE.sub(fill, page.read_text())


# -- text ---------------------------------------------------------------------------------


def _code(file: Path) -> str:
    """The code of a file, without its docstring."""
    text = file.read_text()
    code = text.split("\n")[ast.parse(text).body[0].end_lineno :]
    return "```python\n" + "\n".join(code).strip() + "\n```"


def _listed(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _table(heads: Row, rows: Iterable[Row]) -> str:
    lines = [f"| {' | '.join(row)} |" for row in rows]
    return "\n".join([f"| {' | '.join(heads)} |", "|" + "---|" * len(heads), *lines])


def _paragraph(label: str, names: Iterable[str]) -> str:
    """Return a list of names, on a line each so that `grep` and diffs show them singly."""
    return f"{label}:\n" + ",\n".join(names).replace("\\|", "|") + "."


def _said(of: object) -> str:
    """The first paragraph of a docstring."""
    return _plain((inspect.getdoc(of) or "").split("\n\n")[0])


def _plain(text: str) -> str:
    """In the marks of this page, on one line."""
    return " ".join(text.replace("``", "`").split()).replace("|", "\\|")


def _signed(function: Callable[..., object], name: str) -> str:
    """A function as it is called."""
    shown: list[str] = []
    parameters = [it for it in inspect.signature(function).parameters.values() if it.name != "self"]
    positional_only = [it.name for it in parameters if it.kind is it.POSITIONAL_ONLY]
    for item in parameters:
        if item.kind is item.KEYWORD_ONLY and not any(text.startswith("*") for text in shown):
            shown.append("*")
        star = {item.VAR_POSITIONAL: "*", item.VAR_KEYWORD: "**"}.get(item.kind, "")
        default = "" if item.default is item.empty else f"={item.default!r}"
        shown.append(f"{star}{item.name}{default}")
        if [item.name] == positional_only[-1:]:
            shown.append("/")
    return f"`{name}({_plain(', '.join(shown))})`"


@cache
def _tree(file: str) -> ast.Module:
    return ast.parse(Path(file).read_text())


def _documented(kind: type) -> Iterator[tuple[str, str, str]]:
    """Each declared attribute of a class: its name, its type, and the text below it."""
    for base in kind.__bases__:
        if base.__module__.startswith("blackstart.") and base is not Record:
            yield from _documented(base)
    classes = (it for it in _tree(inspect.getfile(kind)).body if isinstance(it, ast.ClassDef))
    body = next(it.body for it in classes if it.name == kind.__name__)
    for item, after in zip(body, [*body[1:], None], strict=True):
        if isinstance(item, ast.AnnAssign) and isinstance(item.target, ast.Name):
            text = after.value if isinstance(after, ast.Expr) else None
            said = str(text.value) if isinstance(text, ast.Constant) else ""
            if not item.target.id.startswith("_"):
                yield item.target.id, _type_name(item.annotation), _plain(said)


def _type_name(annotation: ast.expr) -> str:
    """Return a type without pydantic's wrappers, and with `X[]` for `tuple[X, ...]`."""
    text = re.sub(r"Annotated\[SerializeAsAny\[(\w+)\], [^]]*\]", r"\1", ast.unparse(annotation))
    return _plain(re.sub(r"tuple\[(\w+), \.\.\.\]", r"\1[]", text))


def _attributes(kind: type, name: str) -> str:
    rows = ((f"`{it}: {shown}`", text) for it, shown, text in _documented(kind))
    return _table((name, "meaning"), rows)


# -- what authors have --------------------------------------------------------------------


def _fixtures(*, drills: bool) -> str:
    rows = {name: _as_value(summary) for name, summary in _declared_fixtures()}
    rows[scenarios.FIXTURE] = _said(scenarios.parametrize_batches)
    rows[scenarios.OWN] = _said(scenarios.parametrize_restores)
    ours = {"drill", "boot_prediction", scenarios.FIXTURE, scenarios.OWN, *targets.FIXTURES}
    ours.add(targets.SERVICE_FIXTURE)
    public = (name for name in rows if not name.startswith("_"))
    wanted = (name for name in public if (name in ours) is drills or name == "inventory")
    return _table(("fixture", "value"), ((f"`{name}`", rows[name]) for name in wanted))


def _as_value(summary: str) -> str:
    """Turn "Return the value" into "The value"."""
    return re.sub(r"^Return (\w)", lambda match: match[1].upper(), summary)


def _target_fixtures() -> str:
    rows = ((f"`{name}`", target[1]) for name, target in targets.CHECKED.items())
    return _table(("fixture", "the check runs once for each"), rows)


def _declared_fixtures() -> Iterator[tuple[str, str]]:
    """Every function of the plugin that is a fixture."""
    for file in sorted((ROOT / "blackstart/plugin").glob("*.py")):
        for node in _tree(str(file)).body:
            if isinstance(node, ast.FunctionDef) and any(
                "fixture" in ast.unparse(mark) for mark in node.decorator_list
            ):
                yield node.name, _plain((ast.get_docstring(node) or "").split("\n\n")[0])


def _drill() -> str:
    rows: dict[str, Row] = {}
    for name, value in vars(Drill).items():
        if isinstance(value, FunctionType):
            rows[name] = (_signed(value, f"drill.{name}"), _said(value))
        elif type(value) is property:
            rows[name] = (f"`drill.{name}`", _said(value))
    rows |= {name: (f"`drill.{name}`", said) for name, _, said in _documented(Drill)}
    public = (name for name in rows if name[0] != "_" and name not in INTERNAL)
    return _table(("member", "purpose"), (rows[name] for name in public))


def _of_api(group: str) -> Iterator[Row]:
    """The functions that make invariants or faults."""
    for name in PUBLIC:
        made = getattr(api, name)
        ours = isinstance(made, FunctionType) and f".{group}." in made.__module__
        if ours and made is not api.has_booted:
            yield _signed(made, name), _said(made)


def _invariants() -> Iterator[Row]:
    for call, summary in _of_api("invariants"):
        if summary.startswith("Require that "):
            yield call, summary.removeprefix("Require that ")
        else:
            yield call, f"{summary.removeprefix('Return ').removesuffix('.')} holds."


def _faults() -> Iterator[Row]:
    for row in _of_api("faults"):
        name = row[0].strip("`").partition("(")[0]
        yield row[0], _consent(getattr(api, name)), row[1]


def _consent(makes: Callable[..., object]) -> str:
    """The name to which a target consents."""
    needed = [it for it in inspect.signature(makes).parameters.values() if it.default is it.empty]
    if makes is api.custom_fault:
        return "its own"
    if makes is api.play_power_events:
        events = api.mains_failure_event(), api.mains_return_event()
        return f"`{api.play_power_events('a', *events).name}`"
    if {"inventory", "batch"} & {it.name for it in needed}:
        (kind,) = re.findall(r"[A-Z]\w+", str(inspect.signature(makes).return_annotation))
        return f"`{getattr(inspect.getmodule(makes), kind).__dataclass_fields__['name'].default}`"
    return f"`{makes(*(SAMPLES.get(it.name, 'a') for it in needed)).name}`"  # type: ignore[attr-defined]


def _others() -> Iterator[Row]:
    """Every public name that is neither an invariant nor a fault."""
    told = {row[0] for group in ("invariants", "faults") for row in _of_api(group)}
    units = [name for name in PUBLIC if isinstance(getattr(api, name), tuple)]
    yield _listed(units), "A service's unit names, as in `restart_service(host, *DOCKER_UNITS)`."
    for name in PUBLIC:
        value = getattr(api, name)
        shown = _signed(value, name) if isinstance(value, FunctionType) else f"`{name}`"
        if name not in units and shown not in told:
            yield shown, _said(value)


def _helper_rows(path: str) -> dict[str, Row]:
    """Return the row of each name of a public module."""
    module = import_module(path)
    rows: dict[str, Row] = {}
    for name in exported_names(path):
        value = getattr(module, name)
        if isinstance(value, FunctionType):
            rows[name] = (_signed(value, name), _said(value))
        else:
            is_class = isinstance(value, type)
            rows[name] = (f"`{name}`", _said(value) if is_class else _constant(module, name))
    return rows


def _constant(module: ModuleType, name: str) -> str:
    """Return the text below the definition of a constant, or else its value."""
    body = _tree(inspect.getfile(module)).body
    for node, after in zip(body, [*body[1:], None], strict=True):
        if isinstance(node, ast.ImportFrom) and name in (alias.name for alias in node.names):
            return _constant(import_module(str(node.module)), name)
        target = node.targets[0] if isinstance(node, ast.Assign) else getattr(node, "target", None)
        if getattr(target, "id", None) == name and isinstance(after, ast.Expr):
            return _plain(after.value.value.split("\n\n")[0])
    return f"`{_plain(repr(getattr(module, name)))}`"


def _helper_sections() -> Iterator[str]:
    """Yield each module's table, and the lists of its names that need no description."""
    evident_names = {*HELPER_NAMES, *TYPE_NAMES}
    for path in (*HELPERS, "blackstart.facts"):
        rows = _helper_rows(path)
        evident = [rows.pop(name) for name in list(rows) if name in evident_names]
        fixes = [call for call, summary in evident if RETURNS_FIX.match(summary)]
        others = [call for call, _ in evident if call not in fixes]
        yield f"## `{path}`\n\n{_said(import_module(path))}"
        yield _table(("name", "purpose"), rows.values())
        if fixes:
            yield _paragraph("Fixes", fixes)
        if others:
            yield _paragraph("Other names", others)


# -- facts --------------------------------------------------------------------------------


def _facts() -> Iterator[str]:
    """A table for each record whose attributes have texts, then the others, a row each."""
    records = _records()
    names = Counter(kind.__name__ for kind in records)
    others: list[Row] = []
    for kind in records:
        rows = list(_documented(kind))
        title = f"`{kind.__name__}`"
        if names[kind.__name__] > 1:
            title += f" (in `{kind.__module__}`)"
        if all(text for _, _, text in rows):
            yield f"### {title}\n\n{_said(kind)}"
            yield from _record_facts(kind)
        else:
            fields = (
                f"{name}: {shown}" if {"Observed", *names} & {*re.findall(r"\w+", shown)} else name
                for name, shown, _ in rows
            )
            others.append((title, _listed(fields)))
    yield "### Smaller records\n\n`help(type(value))` explains a record and its fields."
    yield _table(("record", "fields"), sorted(others))


def _record_facts(kind: type) -> Iterator[str]:
    """Yield a table of the facts that need a description, and a list of the others."""
    rows = {name: (f"`{name}: {shown}`", text) for name, shown, text in _documented(kind)}
    evident = [rows.pop(name)[0] for name in FACTS_BY_RECORD.get(kind.__name__, "").split()]
    if rows:
        yield _table(("fact", "meaning"), rows.values())
    if evident:
        yield _paragraph("Other facts" if rows else "Facts", evident)


def _records() -> list[type[BaseModel]]:
    """Every record that a check can reach, in the order in which it does."""
    found: list[type[BaseModel]] = list(ROOTS)
    for kind in found:  # grows meanwhile
        for field in kind.model_fields.values():
            found += [it for it in _within(field.annotation) if it not in found]
    return found


def _within(annotation: object) -> Iterator[type[BaseModel]]:
    """The records in a type, whatever they are wrapped in."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        if annotation.__pydantic_generic_metadata__["origin"] is None:
            yield annotation
        for inner in annotation.__pydantic_generic_metadata__["args"]:
            yield from _within(inner)
    for inner in get_args(annotation):
        yield from _within(inner)
