"""The exceptions that blackstart raises, with the exit code of each.

BlackstartError
 +- UsageError              exit 2: the command line or the environment is wrong
 |   +- DocumentError       exit 2: a file is invalid; gives the file, line and fix
 |       +- InventoryError
 |       +- IncidentError
 |       +- ScenarioError    also a ValueError
 +- Refusal                 exit 3: a guard or a lock refused a drill; nothing was changed
 +- Unproven                exit 3: data is missing; this never counts as a pass
 +- Found                   exit 1: a check failed
 +- DriverError             exit 3: a real system did not respond as expected
 |   +- Unreachable         the connection failed or was lost
 |   |   +- Untrusted       the certificate is not the expected one; nothing was sent
 |   +- TimedOut            no response within the timeout
 |   +- Rejected            the system denied the request
 |   |   +- NotOffered      the system does not support the request; nothing was done
 |   +- Malformed           a file on the system cannot be parsed; gives the line
 +- ProbeBroken             exit 3: a probe cannot run, which says nothing about its target
 +- JournalError            exit 3: a journal cannot be read or written
"""

import sys
from dataclasses import replace
from pathlib import Path

from blackstart.model.results.cause import FindingRootCause, timeout_cause
from blackstart.runtime.redaction import mask, redact
lazy from blackstart.model.repairs.display import append_fix
lazy from blackstart.model.results.fixes import map_text
lazy from blackstart.runtime.installation import REQUIREMENTS, install_command


class BlackstartError(Exception):
    """The base class of blackstart's errors.

    ``exit_code`` is the exit code of the command. Secrets are removed from the text, because a
    server's message may echo what it was sent. ``because`` names a root cause that many errors
    share.
    """

    exit_code = 1
    because: FindingRootCause | None = None

    def __str__(self) -> str:
        return redact(super().__str__())

    def __repr__(self) -> str:
        return redact(super().__repr__())

    def cause_for(self, source: str) -> FindingRootCause | None:  # noqa: ARG002
        """Return the root cause of a fact from ``source`` that this error left unknown."""
        return self.because


class UsageError(BlackstartError):
    """The command line or the environment is wrong; the message gives the reason and the fix."""

    exit_code = 2


class DocumentError(UsageError):
    """A file is invalid. ``problems`` holds one ``FILE:LINE: problem; fix`` line for each error."""

    def __init__(self, problems: list[str]) -> None:
        self.problems = problems
        super().__init__("\n".join(problems))


class InventoryError(DocumentError):
    """An inventory file is invalid."""


class IncidentError(DocumentError):
    """An incident file is invalid."""


class ScenarioError(DocumentError, ValueError):
    """A scenario's code is wrong, whatever the state of the site."""


def scenario_error(problem: str, *, at: str = "") -> ScenarioError:
    """Return a ``ScenarioError`` for one problem, located ``at`` or else at the scenario's line."""
    return ScenarioError([f"{at or calling_line()}: {problem}"])


class Refusal(BlackstartError):
    """A guard or lock refused a drill before anything was changed; ``reasons`` says why."""

    exit_code = 3

    def __init__(self, reasons: list[str]) -> None:
        self.reasons = reasons
        super().__init__("; ".join(reasons))


class Unproven(BlackstartError):
    """Data is missing, so nothing can be concluded.

    This never counts as a pass. The text is ``problem``, followed by ``fix`` if there is one.
    With ``blocks=False``, even a critical check is only listed as a gap.
    """

    exit_code = 3

    def __init__(
        self,
        message: str,
        *,
        because: FindingRootCause | None = None,
        fix: str = "",
        blocks: bool = True,
    ) -> None:
        self.blocks = blocks
        self.because = because
        self.problem = redact(message)
        self.fix = map_text(fix, redact)
        super().__init__(f"{message}; {fix}" if fix else message)


class Found(BlackstartError):
    """Raised when a check fails; it carries the ``problem``, its ``evidence`` and a ``fix``.

    ``touches`` names other hosts or services that the finding concerns. ``harms`` names the
    operations that it endangers, for cases where that depends on the site; with ``None``, the
    check's marker decides. ``items`` are the units, mount points or containers that it is about.

    Anything that looks like a secret is removed from the problem and the evidence, because they
    quote hosts.
    """

    def __init__(  # noqa: PLR0913 - a keyword each
        self,
        problem: str,
        *,
        evidence: tuple[str, ...],
        fix: str,
        touches: tuple[str, ...] = (),
        harms: tuple[str, ...] | None = None,
        because: FindingRootCause | None = None,
        items: tuple[str, ...] = (),
    ) -> None:
        self.items = items
        self.problem = problem = mask(problem)
        self.evidence = evidence = tuple(map(mask, evidence))
        self.fix = fix
        self.touches = touches
        self.harms = harms
        self.because = because
        read = f" ({'; '.join(evidence)})" if evidence else ""
        super().__init__(append_fix(problem + read, fix))


class DriverError(BlackstartError):
    """A real system did not respond as expected, so its state is unknown."""

    exit_code = 3


class Unreachable(DriverError):
    """A connection could not be established, or was lost."""


class PortWithoutTlsError(Unreachable):
    """The port answers but does not speak TLS; no request was sent."""


class Untrusted(Unreachable):
    """The endpoint does not have the expected certificate; nothing was sent."""


class TimedOut(DriverError):
    """A request timed out. ``stdout`` and ``stderr`` hold the partial output."""

    host = ""
    """The host on which a command timed out, if that is known."""

    def __init__(self, message: str, *, stdout: str = "", stderr: str = "") -> None:
        self.stdout = stdout
        self.stderr = stderr
        super().__init__(message)

    def cause_for(self, source: str) -> FindingRootCause:
        """Return the known root cause, or else the timeout itself."""
        return replace(self.because or timeout_cause(source, self.host), timed_out=True)


class Rejected(DriverError):
    """The system responded and denied the request; the message is the system's own."""


class NotOffered(Rejected):
    """The system does not support this command or value, so nothing was done.

    Another interface of the same machine may support it.
    """


class Malformed(DriverError):
    """A file on a host cannot be parsed.

    ``line`` counts from 1. ``path`` is set if the error is in an included file.
    """

    def __init__(self, line: int, message: str, *, path: str = "") -> None:
        self.line = line
        self.message = message
        self.path = path
        super().__init__(f"{path}{' ' if path else ''}line {line}: {message}")


class ProbeBroken(BlackstartError):
    """A probe cannot run on this computer (no permission, route or free file descriptor)."""

    exit_code = 3


class JournalError(BlackstartError):
    """A drill's journal cannot be read or written, so an open fault may go unnoticed."""

    exit_code = 3


def calling_line() -> str:
    """Return ``FILE:LINE`` of the innermost caller that is a scenario or outside blackstart."""
    frame = sys._getframe(1)
    while frame.f_back is not None:
        module = str(frame.f_globals.get("__name__", ""))
        if not module.startswith("blackstart.") or ".scenarios." in module:
            break
        frame = frame.f_back
    return format_location(frame.f_code.co_filename, frame.f_lineno)


def format_location(file: str, line: int) -> str:
    """Format ``FILE:LINE``, with a relative path for a file below the current directory."""
    path, here = Path(file), Path.cwd()
    return f"{path.relative_to(here) if path.is_relative_to(here) else path}:{line}"


def describe_error(error: BaseException) -> str:
    """Format an error as one line, with its type unless it is a ``BlackstartError``."""
    return str(error) if isinstance(error, BlackstartError) else f"{type(error).__name__}: {error}"


def missing_dependency_error(error: ModuleNotFoundError) -> UsageError | None:
    """Return an error with the install command if the missing module is an optional dependency."""
    package = (error.name or "").partition(".")[0]
    if package not in REQUIREMENTS:
        return None
    install = install_command(REQUIREMENTS[package])
    return UsageError(f"the optional package {package} is not installed; run: {install}")
