"""Read which boot a host is in, how the previous one ended, and what the owner had stopped."""

from __future__ import annotations

import json
import shlex
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError

# The message ids of systemd's catalog.
SHUTDOWN, STOPPED = "98268866d1d54a499c4e98921d93bc40", "9d1aaa27d60140bd96365438aad20286"
STARTING, STARTED = "7d4958e842da4a758f6c1cdc7b36dcc5", "39f53479d3a045ac8e11786248231fbf"
START_FAILED = "be02cf6855d2428ba40df7e9d022f03d"
TARGET_DELAY_S = 5.0
"""How long after the start of a shutdown systemd may log that it stopped the default target."""
_STOP_CODES = ("0", "137", "143")
_SH = sections.ShellFile(__file__)


@dataclass(frozen=True, slots=True)
class Boot:
    """A host's current boot. ``at`` is on this computer's clock."""

    id: str
    at: datetime
    is_root: bool = True
    is_stopping: bool = False


@dataclass(frozen=True, slots=True)
class PreviousBoot:
    """Whether the previous boot ended cleanly, and what had been stopped before its shutdown."""

    clean: bool | None = None
    units: frozenset[str] = frozenset()
    containers: frozenset[str] = frozenset()


class _Entry(NamedTuple):
    boot: str
    at: float
    message: str
    unit: str


def _run(runner: CommandRunner, host: str, **scripts: str) -> dict[str, tuple[str, ...]]:
    wanted = [sections.shell_section(name, 60, text) for name, text in scripts.items()]
    timeout_s = sections.max_duration_s(wanted) + sections.LOGIN_S
    answers = sections.run(runner, host, wanted, timeout_s=timeout_s)
    return {name: it.lines if it.error is None else () for name, it in answers.items()}


def read_boot(runner: CommandRunner, host: str) -> Boot:
    """Read a host's boot id and age. Raises ``DriverError``."""
    try:
        boot, age_s, user, *state = _run(runner, host, boot=_SH("boot"))["boot"]
        at = datetime.now(UTC) - timedelta(seconds=int(age_s))
    except (ValueError, OverflowError):
        raise DriverError(f"{host}: its boot id cannot be read") from None
    return Boot(boot, at, user == "0", state == ["stopping"])


def read_previous_boot(
    runner: CommandRunner,
    host: str,
    since: int,
    units: Collection[str],
    containers: Collection[str],
) -> PreviousBoot:
    """Read what happened to these units and containers after a Unix time.

    Raises ``DriverError``.
    """
    matches = [f"MESSAGE_ID={it}" for it in (STOPPED, STARTING, STARTED, START_FAILED)]
    matches += [f"UNIT={it}" for it in units]
    return parse_previous_boot(
        **_run(
            runner,
            host,
            shutdown=_SH("shutdown", SINCE=since, SHUTDOWN=SHUTDOWN, STOPPED=STOPPED),
            units=_SH("units", SINCE=since, MATCHES=shlex.join(matches)) if units else ":",
            containers=_SH("containers", NAMES=shlex.join(containers)) if containers else ":",
        )
    )


def parse_previous_boot(
    shutdown: Iterable[str], units: Iterable[str], containers: Iterable[str]
) -> PreviousBoot:
    """Interpret the script's output. Without a persistent journal, nothing counts as stopped."""
    entries = [*_parse_entries(shutdown)]
    last = next((it for it in entries if not it.message), None)
    if last is None:
        return PreviousBoot()
    began = {it.boot: it.at - TARGET_DELAY_S for it in entries if it.message == STOPPED}
    began |= {it.boot: it.at for it in reversed(entries) if it.message == SHUTDOWN}
    ends = {last.boot: last.at} | began
    latest = {it.unit: it for it in _parse_entries(units)}
    return PreviousBoot(
        clean=last.boot in began,
        units=frozenset(
            unit
            for unit, it in latest.items()
            if it.message == STOPPED and it.at <= ends.get(it.boot, 0.0)
        ),
        containers=frozenset(_stopped_containers(containers, min(ends.values()))),
    )


def _parse_entries(lines: Iterable[str]) -> Iterator[_Entry]:
    for line in lines:
        with suppress(ValueError, LookupError, TypeError):
            it = json.loads(line)
            at = int(it["__REALTIME_TIMESTAMP"]) / 1e6
            yield _Entry(it["_BOOT_ID"], at, it.get("MESSAGE_ID", ""), str(it.get("UNIT", "")))


def _stopped_containers(lines: Iterable[str], before: float) -> Iterator[str]:
    for line in lines:
        with suppress(ValueError):
            name, status, oom_killed, code, finished = line.split()
            was_stopped = (status, oom_killed) == ("exited", "false") and code in _STOP_CODES
            if was_stopped and 0 < datetime.fromisoformat(finished).timestamp() < before:
                yield name.removeprefix("/")
