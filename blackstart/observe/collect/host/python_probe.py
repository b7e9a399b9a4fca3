"""Check a service's Python imports or configuration files without running any of its code.

The host runs this file with ``python -c``, so it must work on Python 3.5. It prints one
tab-separated line for each problem: kind, name and detail. It never prints a file's content.

    script FILE              the leading imports of a script, and of the modules beside it
    module NAME DIRECTORY    the module of ``python -m``
    settings FILE...         the syntax of JSON, TOML and YAML files
"""

import ast
import importlib
import importlib.util
import json
import os
import re
import sys

CHANGES_THE_PATH = re.compile(rb"sys\.path|addsitedir|os\.exec|activate_this")
JSON_EXTENSIONS = re.compile(r"""("(?:\\.|[^"\\])*")|//.*|#.*|/\*[\s\S]*?\*/|,(?=\s*[\]}])""")
"""Matches comments and trailing commas, which many programs accept; group 1 is a string."""


def report(kind: str, name: str, detail: str) -> None:
    """Print one problem."""
    print(kind, name, detail, sep="\t")


def read(path: str) -> bytes:
    """Return the content of a file."""
    with open(path, "rb") as file:  # noqa: PTH123
        return file.read()


def leading_imports(tree: ast.Module) -> "list[str]":
    """Return the top-level packages that are imported before any other code can run."""
    names = []
    for node in tree.body:
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [node.module] if node.module and not node.level else []
        elif any(isinstance(child, ast.Call) for child in ast.walk(node)):
            break
    return [name.partition(".")[0] for name in names]


def check_imports(path: str, seen: "set[str]") -> bool:
    """Report missing imports of a file. Return false once the search path cannot be known."""
    source = read(path)
    try:
        tree = ast.parse(source)
    except SyntaxError as error:
        report("syntax", path, "line " + str(error.lineno))
        return False
    if CHANGES_THE_PATH.search(source):
        return False
    for name in leading_imports(tree):
        if name in seen or name in sys.modules:
            continue
        seen.add(name)
        spec = importlib.util.find_spec(name)
        if spec is None:
            report("module", name, path)
            continue
        origin = spec.origin or ""
        local = origin.startswith(sys.path[0] + "/") and "-packages/" not in origin
        if local and origin.endswith(".py") and not check_imports(origin, seen):
            return False
    return True


def parse_settings(path: str) -> None:
    """Parse a file by its extension. Raises ``ImportError`` where the host has no parser."""
    content = read(path)
    if path.endswith(".json"):
        text = content.decode("utf-8-sig", "replace")
        for _ in ("comments", "commas before them"):
            text = JSON_EXTENSIONS.sub(
                lambda it: it.group(1) or "\n" * it.group().count("\n"), text
            )
        json.loads(text, strict=False)
    elif b"{{" in content or b"${" in content:
        return  # a template, which the program expands before it parses it
    elif path.endswith(".toml"):
        importlib.import_module("tomllib").loads(content.decode())
    else:
        list(importlib.import_module("yaml").parse(content))


def check_settings(path: str) -> None:
    """Report a syntax error in a configuration file."""
    try:
        parse_settings(path)
    except (ImportError, OSError):
        return
    except Exception as error:  # each parser has its own error class
        lines = re.findall(r"line \d+", str(error))
        report("syntax", path, lines[-1] if lines else "the end of the file")


def main(mode: str, *arguments: str) -> None:
    """Run one of the three modes."""
    if mode == "script":
        path = os.path.realpath(arguments[0])
        sys.path.insert(0, os.path.dirname(path))  # noqa: PTH120
        if path.endswith(".py") or (read(path).startswith(b"#!") and b"\0" not in read(path)):
            check_imports(path, set())
    elif mode == "module":
        name = arguments[0].partition(".")[0]
        sys.path.insert(0, arguments[1])
        if importlib.util.find_spec(name) is None:
            report("module", name, "ExecStart=")
    else:
        for path in arguments:
            check_settings(path)


if __name__ == "__main__":
    main(*sys.argv[1:])
