"""Find the tests that use a file, for ``tox -e test -- --for PATH``.

``tox -e test -- --map`` records the files that each test file opens or calls into, including those
that its subprocesses use. Without that map, the search follows imports.
"""

import os
import re
import sys
import threading
from collections.abc import Iterable
from contextlib import suppress
from inspect import CO_OPTIMIZED
from pathlib import Path
from types import FrameType

ROOT = Path(__file__).parents[1]
MAP = ROOT / ".tox" / "reach"
RECORD = "BLACKSTART_TESTS_RECORD"
"""The variable that names the map file to which this process and its children append."""
SOURCES = ("blackstart", "checks", "scenarios", "tests")
GOLDEN_JOURNALS = "tests/simulation/test_cases.py"
DRILL_CODE = ("blackstart/drills", "blackstart/model/faults")
"""The golden journals test this code, but select their faults by name instead of by an import."""
STARTUP = f"""\
import runpy
runpy.run_path({__file__!r})["record"]()
"""


def record() -> None:
    """Start appending the files that this process uses to the map file in ``RECORD``.

    Each line is written at once, as many tests kill their commands.
    """
    if not (target := os.environ.get(RECORD)):
        return
    reached: set[str] = set()
    root = f"{ROOT}/"

    def add(path: str) -> None:
        reached.add(path)
        if path.startswith(root) and not path.startswith(f"{root}."):
            with suppress(OSError):  # a command may run as another user
                descriptor = os.open(target, os.O_WRONLY | os.O_APPEND)
                os.write(descriptor, os.fsencode(f"{path.removeprefix(root)}\n"))
                os.close(descriptor)

    def called(frame: FrameType, event: str, argument: object) -> None:
        code = frame.f_code
        # An import runs annotations, and the unoptimised bodies of modules and classes.
        is_function = code.co_flags & CO_OPTIMIZED and code.co_name != "__annotate__"
        if is_function and code.co_filename not in reached:
            add(code.co_filename)

    def opened(event: str, arguments: tuple[object, ...]) -> None:
        if event == "open" and sys.gettrace() is called:
            path = str(arguments[0])
            if path not in reached and not path.endswith(".py") and "__pycache__" not in path:
                add(path)

    sys.addaudithook(opened)
    threading.settrace(called)
    sys.settrace(called)


def begin(test_file: Path) -> None:
    """Start a new recording for a test file."""
    target = MAP / f"{test_file.relative_to(ROOT)}.txt"
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text("")
    (MAP / "sitecustomize.py").write_text(STARTUP)
    paths = [it for it in os.environ.get("PYTHONPATH", "").split(os.pathsep) if it]
    os.environ["PYTHONPATH"] = os.pathsep.join(dict.fromkeys([*paths, str(MAP)]))
    os.environ[RECORD] = str(target)
    record()


def reaching(paths: Iterable[Path], root: Path = ROOT, recorded: Path = MAP) -> list[Path]:
    """Return the test files that use these files or directories, direct users first."""
    texts = {it: it.read_text() for top in SOURCES for it in sorted((root / top).rglob("*.py"))}
    reached: dict[Path, set[Path]] = {}
    for entry in recorded.rglob("*.txt"):
        test = root / entry.relative_to(recorded).with_suffix("")
        for line in set(entry.read_text().splitlines()) if test.exists() else ():
            reached.setdefault((root / line).resolve(), set()).add(test)

    def naming(path: Path) -> set[Path]:
        pattern = _mention(path.relative_to(root))
        return {it for it, text in texts.items() if pattern.search(text)}

    near: set[Path] = set()
    far: set[Path] = set()
    for path in (it for given in paths for it in _files(given)):
        if any(path.is_relative_to(root / directory) for directory in DRILL_CODE):
            near.add(root / GOLDEN_JOURNALS)
        # Search its users breadth first, up to the first tests or the first file in the map.
        ring, passed = {path}, set()
        while ring:
            passed |= ring
            users = {user for it in ring if not _is_test(it, root) for user in naming(it)}
            tests = {it for it in ring | users if _is_test(it, root)}
            near |= tests
            far |= {test for it in ring for test in reached.get(it, ())}
            if ring & reached.keys() or (tests and not reached):
                break
            ring = users - tests - passed
    return [*sorted(near), *sorted(far - near)]


def _files(path: Path) -> list[Path]:
    below = sorted(path.rglob("*")) if path.is_dir() else [path]
    return [it for it in below if it.is_file() and "__pycache__" not in it.parts]


def _is_test(path: Path, root: Path) -> bool:
    return path.is_relative_to(root / "tests") and path.match("test_*.py")


def _mention(path: Path) -> re.Pattern[str]:
    """Return a pattern for a module's import, or for the name of a data file or its directory."""
    if path.suffix == ".py" and path.parts[0] in {"blackstart", "tests"}:
        *package, name = (
            path.parent.parts if path.stem == "__init__" else path.with_suffix("").parts
        )
        dotted = re.escape(".".join(package))
        return re.compile(
            rf"{dotted}\.{name}\b|from \.+{name} import|"
            rf"from (?:{dotted}|\.+) import (?:\([^)]*|.*)\b{name}\b"
        )
    names = [path.name, *([path.parent.name] if path.parent.name else [])]
    return re.compile(rf"""["/](?:{"|".join(map(re.escape, names))})["/]""")
