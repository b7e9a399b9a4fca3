"""The interface of a probe, and how its own errors differ from its target's.

A probe that cannot ask must not look like a target that is down: every past incident had a
monitoring gap that looked like an outage, or hid one.
"""

from __future__ import annotations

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
"""Errors (errno(3)) of the asking machine: no permission, no route, no resources."""


@dataclass(frozen=True, slots=True)
class Answer:
    """Whether the target answered correctly; ``detail`` says what was wrong."""

    ok: bool
    detail: str = ""


class NotAsked(Exception):
    """This question could not be sent now, which says nothing about the target; a later one may."""


OnAnswer = Callable[[Answer | Exception], None]
"""Takes what a question ended with, once. An exception is the asking machine's own."""


class Probe(Protocol):
    """One question to one target. ``close`` releases everything that it holds open."""

    @property
    def name(self) -> str:
        """Unique among the probes of a drill: ``icmp pve1``."""

    @property
    def kind(self) -> str:
        """``icmp``, ``tcp``, ``dns`` or ``http``."""

    @property
    def subject(self) -> str:
        """The full name (``blackstart.model.subjects``) of what it measures."""

    @property
    def timeout_s(self) -> float:
        """Seconds after which a missing answer counts as down."""

    @property
    def max_rate_hz(self) -> float | None:
        """The maximum rate of this probe, whatever the drill's rate is."""

    async def ask(self) -> Answer:
        """Ask once, within ``timeout_s`` seconds.

        Raises ``ProbeBroken`` when the error is this machine's and not the target's, and
        ``NotAsked`` when only this one question could not be sent.
        """

    async def close(self) -> None:
        """Close sockets. Safe to repeat."""


@runtime_checkable
class QuickProbe(Probe, Protocol):
    """One that needs no task for a question: a task costs more than the question itself."""

    def send(self, told: OnAnswer) -> None:
        """Ask once; ``told`` is called within ``timeout_s`` seconds. Raises as ``ask`` does."""


def down(error: BaseException) -> Answer:
    """The answer for an error of the target.

    Raises ``ProbeBroken`` when the error, or its cause, is this machine's own.
    """
    cause: BaseException | None = error
    detail = str(error) or type(error).__name__
    while cause is not None:
        # An SSLError is an OSError whose number is OpenSSL's: its 1 is not EPERM.
        if isinstance(cause, OSError) and not isinstance(cause, ssl.SSLError) and cause.errno:
            if cause.errno in OURS:
                raise ProbeBroken(f"this machine cannot send the probe: {cause}") from error
            detail = os.strerror(cause.errno)
        cause = cause.__cause__ or cause.__context__
    return Answer(False, detail)
