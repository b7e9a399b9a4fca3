"""Turn an exception from a scenario's code into a judgement."""

import re
import sys
import sysconfig
from collections.abc import Iterator
from itertools import filterfalse
from textwrap import shorten
from traceback import walk_stack, walk_tb
from types import FrameType

from blackstart.drills.engine.block_tracking import DrillFailed, DrillUnproven
from blackstart.drills.engine.clock import DrillAborted
from blackstart.errors import (
    DriverError,
    Found,
    Refusal,
    Unproven,
    UsageError,
    describe_error,
    format_location,
)
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.runtime.redaction import mask
from blackstart.runtime.shipped import PACKAGE

MAX_REASON = 2000
MAX_SUMMARY = 160
_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_DETAIL = re.compile(r"\+ (where|and) .*|assert False")
MAX_DIFF_LINES = 12
_DIFF = re.compile(r"^  $\n(?:^  .*\n?)+", re.MULTILINE)
"""Matches pytest's comparison of two values, which follows a line of two spaces."""
_NESTED_DETAIL = re.compile(r" *\+ {3,}(where|and) ")
"""Matches pytest's explanation of a value that is part of another explanation."""
_LIBRARIES = (f"{PACKAGE}/", sysconfig.get_path("stdlib"), sysconfig.get_path("purelib"), "<")


class UnsupportedCommand(DriverError):
    """Raised for a user's command that the simulation does not model; the text has its place."""


def is_failure(error: BaseException) -> bool:
    """Return whether an exception is a failed assertion, or contains or has replaced one."""
    if _replaced_failure(error) is not None:
        return True
    if isinstance(error, BaseExceptionGroup):
        return any(map(is_failure, error.exceptions))
    pytest = sys.modules.get("pytest")  # ``recover`` imports this package, and must start quickly
    if pytest is not None and isinstance(error, pytest.fail.Exception):
        functions = (frame.f_code.co_name for frame, _ in walk_tb(error.__traceback__))
        is_timeout = "timeout_sigalrm" in functions  # pytest-timeout calls pytest.fail
        return not (is_timeout or isinstance(error, pytest.xfail.Exception))
    return isinstance(error, AssertionError | Found)


def is_from_user_code(error: BaseException) -> bool:
    """Return whether an error passed through the user's code, and not only through libraries."""
    return not isinstance(error, DrillFailed) and bool(_user_locations(error))


def may_be_side_effect(error: BaseException) -> bool:
    """Return whether a plan or a simulation may have caused an error of the user's code.

    That is never true of a drill's own outcome, a mistake in its use, or an interruption.
    """
    usage_error = getattr(sys.modules.get("pytest"), "UsageError", UsageError)
    decisive = (DrillAborted, DrillFailed, DrillUnproven, Refusal, UsageError, usage_error)
    causes = [*error_chain(error)]
    if is_interruption(error) or any(isinstance(cause, decisive) for cause in causes):
        return False
    return any(map(is_from_user_code, causes))


def error_chain(error: BaseException) -> Iterator[BaseException]:
    """Yield an error, the members of its groups, and the errors during which they were raised."""
    errors = [error]
    for current in errors:  # grows during the loop
        yield current
        members = current.exceptions if isinstance(current, BaseExceptionGroup) else ()
        related = (*members, current.__context__)
        errors += [other for other in related if other is not None and other not in errors]


def describe_in_plan(error: BaseException, consequence: str) -> str:
    """Describe an error of a planned test in one line, with its place and the remedy."""
    places = (place for cause in error_chain(error) for place in _user_locations(cause)[-1:])
    place = next(places, "the scenario")
    summary = shorten(judge_error(error, "").reason, MAX_SUMMARY, placeholder=" ...")
    return (
        f"{place}: {consequence} ({summary}); a plan injects no fault, so put code that needs "
        "one under `if drill.is_real:`"
    )


def _replaced_failure(error: BaseException) -> BaseException | None:
    """Return the failed assertion behind an error of a ``finally`` clause or a retry loop."""
    if not isinstance(error, Exception) or isinstance(error, AssertionError | Unproven):
        return None
    earlier = error.__cause__ or error.__context__
    if earlier is None or earlier is error:
        return None
    return earlier if is_failure(earlier) and is_from_user_code(earlier) else None


def is_interruption(error: BaseException) -> bool:
    """Return whether an exception, such as Ctrl-C or a skip, must reach pytest without delay."""
    return not isinstance(error, Exception) and not is_failure(error)


def judge_error(error: BaseException, target: str) -> Judgement:
    """Return a failure for a failed assertion, and an unproven judgement for any other error.

    Its evidence is the place in the user's code, and then pytest's comparison of the values.
    """
    if isinstance(error, DrillAborted):
        verdict = Verdict.FAIL if error.harm else Verdict.UNPROVEN
        return Judgement(name=error.name, target=error.target, verdict=verdict, reason=str(error))
    text = mask(_COLOUR.sub("", _describe(error))).encode(errors="backslashreplace").decode()
    reason = _as_one_line(_DIFF.sub("", text))
    place = () if isinstance(error, UnsupportedCommand) else _user_locations(error)[-1:]
    diff = [
        line[2:] for block in _DIFF.findall(text) for line in block.splitlines() if line.strip()
    ]
    return Judgement(
        name=EngineVerdictReason.SCENARIO,
        target=target,
        verdict=Verdict.FAIL if is_failure(error) else Verdict.UNPROVEN,
        reason=reason if len(reason) <= MAX_REASON else f"{reason[:MAX_REASON]}...",
        evidence=(*place, *(line[:MAX_SUMMARY] for line in diff[:MAX_DIFF_LINES])) if place else (),
    )


def _describe(error: BaseException) -> str:
    if isinstance(error, BaseExceptionGroup):
        return "; ".join(map(_describe, error.exceptions))
    if (failure := _replaced_failure(error)) is not None:
        return f"{_describe(failure)}\nthen {describe_error(error)}"
    if is_failure(error) or isinstance(error, UnsupportedCommand):
        return str(error) or "an assertion of the scenario failed"
    return f"{type(error).__name__}: {error}".removesuffix(": ")


def _as_one_line(text: str) -> str:
    """Join the lines of an error. pytest's "where" lines matter only without the user's message."""
    outer_lines = filterfalse(_NESTED_DETAIL.match, text.splitlines())
    lines = [" ".join(line.split()) for line in outer_lines if line.strip()]
    if not text.startswith("assert "):
        lines = [line for line in lines if not _DETAIL.fullmatch(line)]
    return "; ".join(lines)


def _user_locations(error: BaseException) -> tuple[str, ...]:
    """Return ``FILE:LINE`` for each frame of an error's traceback that is not in a library."""
    return tuple(
        format_location(frame.f_code.co_filename, line) for frame, line in user_frames(error)
    )


def user_frames(error: BaseException) -> Iterator[tuple[FrameType, int]]:
    """Yield each frame of an error's traceback that is not in a library, with its line."""
    return (entry for entry in walk_tb(error.__traceback__) if _is_user_frame(entry[0]))


def calling_user_line() -> str:
    """Return ``FILE:LINE`` of the innermost caller that is not in a library."""
    for frame, line in walk_stack(sys._getframe()):
        if _is_user_frame(frame):
            return format_location(frame.f_code.co_filename, line)
    return "the scenario"


def _is_user_frame(frame: FrameType) -> bool:
    return not frame.f_code.co_filename.startswith(_LIBRARIES)
