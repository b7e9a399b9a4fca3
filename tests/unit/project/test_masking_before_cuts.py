"""Text is masked before it is cut, because ``mask`` cannot recognise part of a secret."""

import ast
import re

import pytest

from tests.support.paths import ROOT

SHORTEST_EXCERPT = 40
"""Shorter slices take identifiers, digests and fields."""
SHORTEST_UNNAMED_EXCERPT = 80
"""A literal limit from this size marks a text, whatever its name. Lists have named limits."""
TEXT_NAME = re.compile(
    r"\b(?:line|text|word|output|stdout|stderr|said|reason|error|problem|body|message|answer)\b(?!\.)"
)
MASKING_CALL = re.compile(r"mask\w*|redact|clean\w*")
EXEMPT = {
    # These are only searched, or are not text from outside.
    "copies/twin/console.py: self._on_serial[-80:]",
    "copies/twin/network.py: raw[:512]",
    "copies/twin/trial.py: sector[:440]",
    "drills/workloads/canary_writer.py: (line * FILE_SIZE)[:FILE_SIZE]",
    "observe/hoststate/agent/behaviour_logs.py: line[:60]",
    "observe/hoststate/agent/behaviour_logs.py: text[:LONGEST_LINE]",
    "observe/hoststate/agent/boot_jobs.py: line[:60]",
    "observe/hoststate/agent/unsaved.py: glob.glob(f'/proc/{process.pid}/fd/*')[:256]",
    "observe/hoststate/behaviour/templates.py: message[:80]",
    "observe/monitors/probe/main.py: body[:200]",
    "predict/power/timeline.py: shorten(lane.note, LABEL - len(lane.name), placeholder='…')",
    "runtime/echoes.py: before[-200:]",
    "runtime/echoes.py: text[-120:]",
    "runtime/redaction.py: content[:8000]",
    "verify/verification/named_hosts.py: names[:200]",
    # These have been masked elsewhere.
    "drills/engine/scenario_errors.py: "
    "shorten(judge_error(error, '').reason, MAX_SUMMARY, placeholder=' ...')",
    "observe/hoststate/agent/web.py: re.sub('[\\\\w-]{24,}|;[^/]*', '*', target.path)[:120]",
    "plugin/masking.py: text[:MAX_OPERAND_LENGTH]",
    "reports/drill/annotations.py: text[:EXCERPT]",
    "reports/drill/overview.py: shorten(it.reason, 400)",
    "reports/drill/terminal.py: shorten(text, LONGEST_PROGRESS, placeholder=' ...')",
    # Only the first 200 of these 4000 characters are shown.
    "observe/monitors/labels.py: text[:_MAX_INPUT]",
}
"""The cuts that need no mask, as ``FILE: EXPRESSION``."""


def integer_constants(module):
    constants = {}
    for node in module.body:
        if isinstance(node, ast.Assign):
            names, values = (
                getattr(side, "elts", [side]) for side in (*node.targets[:1], node.value)
            )
            for name, value in zip(names, values, strict=False):
                if isinstance(name, ast.Name) and type(getattr(value, "value", None)) is int:
                    constants[name.id] = value.value
    return constants


def is_cut(node, constants):
    """Return whether a node is a long slice with an open end, a precision or ``shorten``."""
    match node:
        case ast.Subscript(
            slice=ast.Slice(lower=None, upper=ast.expr() as limit)
            | ast.Slice(lower=ast.UnaryOp(operand=limit), upper=None)
        ):
            if isinstance(limit, ast.Constant) and limit.value >= SHORTEST_UNNAMED_EXCERPT:
                return True
            sizes = (
                part.value if isinstance(part, ast.Constant) else constants.get(part.id)
                for part in ast.walk(limit)
                if isinstance(part, ast.Constant | ast.Name)
            )
            is_long = any(isinstance(size, int) and size >= SHORTEST_EXCERPT for size in sizes)
            return is_long and TEXT_NAME.search(ast.unparse(node.value)) is not None
        case ast.FormattedValue(format_spec=ast.JoinedStr(values=[ast.Constant(value=spec)])):
            return re.fullmatch(r"\.\d{2,}s?", spec) is not None
        case ast.Call(func=ast.Name(id="shorten")):
            return "shorten" in constants
        case ast.Call(func=ast.Attribute(value=ast.Name(id="textwrap"), attr="shorten")):
            return True
    return False


def unmasked_cuts(source):
    """Yield each cut that no masking call precedes in its function, or is nested in."""
    module = ast.parse(source)
    constants = integer_constants(module)
    if re.search(r"from textwrap import .*shorten", source):
        constants["shorten"] = None
    for function in ast.walk(module):
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef):
            nodes = list(ast.walk(function))
            masked_at = [
                (node.end_lineno, node.end_col_offset)
                for node in nodes
                if isinstance(node, ast.Call)
                and MASKING_CALL.fullmatch(getattr(node.func, "id", ""))
            ]
            for node in nodes:
                if is_cut(node, constants) and not any(
                    end <= (node.end_lineno, node.end_col_offset) for end in masked_at
                ):
                    yield ast.unparse(node)


@pytest.mark.parametrize(
    ("expression", "is_reported"),
    [
        ("output[:120]", True),
        ("output[-LIMIT:]", True),
        ("mask(output[:120])", True),
        ("textwrap.shorten(output, 70)", True),
        ("f'{output!r:.40}'", True),
        ("mask(output)[:120]", False),
        ("digest[:12]", False),
    ],
)
def test_cuts_are_recognised(expression, is_reported):
    source = f"LIMIT = 300\ndef quote(output): return {expression}"
    assert any(unmasked_cuts(source)) == is_reported


@pytest.mark.extended
def test_no_text_is_cut_before_it_is_masked():
    cuts = {
        f"{file.relative_to(ROOT / folder).as_posix()}: {cut}"
        for folder in ("blackstart", "checks", "scenarios")
        for file in (ROOT / folder).rglob("*.py")
        if "standins" not in file.parts
        for cut in unmasked_cuts(file.read_text())
    }
    unmasked = sorted(cuts - EXEMPT)
    assert not unmasked, f"use mask_and_shorten, or add to EXEMPT what needs no mask: {unmasked}"
