"""The interface of a probe, and how its own errors are told apart from its target's.

A probe that cannot send must not look like a target that is down: a gap in monitoring can look like
an outage, or hide one.
"""

import errno
import os
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from blackstart.errors import ProbeBroken

OURS = frozenset(
    {
        errno.EACCES,
        errno.EADDRNOTAVAIL,
        errno.EAFNOSUPPORT,
        errno.EMFILE,
        errno.ENETDOWN,
        errno.ENETUNREACH,
        errno.ENFILE,
        errno.ENOBUFS,
        errno.ENOMEM,
        errno.EPERM,
    }
)
"""The errno values that blame the probing machine: no permission, route or resources."""


@dataclass(frozen=True, slots=True)
class ProbeResult:
    """The result of one probe request; ``detail`` says what was wrong.

    ``status`` is an unexpected HTTP status. ``from_cache`` is as in ``ProbeSample``.
    """

    ok: bool
    detail: str = ""
    status: int | None = None
    from_cache: bool = False


class ProbeRequestSkippedError(Exception):
    """A request could not be sent this time. That says nothing about the target."""


class ProbeSendError(ProbeBroken):
    """This machine lacks a route or a resource for a request; the next one may succeed."""


OnAnswer = Callable[[ProbeResult | Exception], None]
"""A callback that receives a request's result, or an error of the probing machine, once."""


class Probe(Protocol):
    """A repeatable request to one target. ``close`` releases everything that it holds open."""

    @property
    def name(self) -> str:
        """Return a name that is unique among the probes of a drill, such as ``icmp pve1``."""

    @property
    def kind(self) -> str:
        """Return the probe's protocol, such as ``icmp``, ``tcp``, ``dns`` or ``http``."""

    @property
    def subject(self) -> str:
        """Return the full name of the probed subject (see ``model.outages.subjects``)."""

    @property
    def timeout_s(self) -> float:
        """Return the seconds after which a missing reply counts as down."""

    @property
    def max_rate_hz(self) -> float | None:
        """Return the maximum rate of this probe, which overrides a higher rate of the drill."""

    async def probe_once(self) -> ProbeResult:
        """Send one request and wait at most ``timeout_s`` seconds for the reply.

        Raises ``ProbeBroken`` if this machine is at fault rather than the target, and
        ``ProbeRequestSkippedError`` if only this one request could not be sent.
        """

    async def close(self) -> None:
        """Close sockets. Safe to repeat."""


@runtime_checkable
class CallbackProbe(Probe, Protocol):
    """A probe that delivers its result to a callback, to avoid the cost of an asyncio task."""

    def send(self, on_result: OnAnswer) -> None:
        """Send one request; call ``on_result`` within the timeout. Raises like ``probe_once``."""


def failure_from_error(error: BaseException) -> ProbeResult:
    """Convert an error of the target to a failed ``ProbeResult``.

    Raises ``ProbeBroken`` if the error, or one of its causes, lies with this machine.
    """
    cause: BaseException | None = error
    detail = str(error) or type(error).__name__
    while cause is not None:
        # An SSLError is an OSError whose number is OpenSSL's: its 1 is not EPERM.
        if isinstance(cause, OSError) and not isinstance(cause, ssl.SSLError) and cause.errno:
            if cause.errno in OURS:
                raise ProbeSendError(f"this machine cannot send the probe: {cause}") from error
            detail = os.strerror(cause.errno)
        cause = cause.__cause__ or cause.__context__
    return ProbeResult(False, detail)
