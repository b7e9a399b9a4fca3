"""Tells people how unattended drills ended."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path

import click

from blackstart.drivers.time import SystemClock
from blackstart.errors import BlackstartError, JournalError, not_installed
from blackstart.model.inventory import Inventory
from blackstart.model.quantities import format_duration
from blackstart.model.verdict import Verdict
from blackstart.monitoring.message import Message, compose, message
from blackstart.reports.drill.directory import Recorded, read_directory
from blackstart.reports.findings.table import shortened
from blackstart.reports.findings.update import kept
from blackstart.reports.history.record import history
from blackstart.safety.afterwards import TOLD, add
from blackstart.safety.journal import journals
from blackstart.safety.place import machine_directory
from blackstart.secrets import resolve

DRILLS = Path("reports/drills")
UNKNOWN, MONITOR = "unknown", "monitor of signs of life"


@dataclass(frozen=True, slots=True)
class Delivery:
    """A message to one service, by its kind; ``why`` it did not arrive is empty when it did."""

    service: str
    why: str = ""


@contextmanager
def told(inventory: Inventory, pytest_args: Sequence[str]) -> Iterator[None]:
    """Tell how the drills made within the block ended, also when it is interrupted.

    The journal of each drill says who was told. Nothing is told without ``--unattended``.
    """
    if inventory.notify is None or "--unattended" not in pytest_args:
        yield
        return
    drills = drills_in(pytest_args)
    before = journals_in(drills)
    try:
        yield
    finally:
        recorded = tuple(_new(inventory, journals_in(drills) - before))
        said = _about(inventory, drills, recorded)
        at = datetime.now(UTC)
        _note(recorded, said, at, tell(inventory, said))


def _new(inventory: Inventory, found: Collection[Path]) -> Iterator[Recorded]:
    """The drills of this site among these journals; another site may have its own beside them."""
    for journal in sorted(found):
        with suppress(JournalError):
            recorded = read_directory(journal.parent)
            if recorded.begin.data["site"] == inventory.site:
                yield recorded


def _note(
    recorded: Sequence[Recorded], said: Message, at: datetime, deliveries: Sequence[Delivery]
) -> None:
    """Write into each drill's journal who was told; neither an address nor a secret is in it."""
    to = [
        {"service": item.service, "arrived": not item.why, "why": item.why} for item in deliveries
    ]
    sent = at.isoformat(timespec="seconds")
    for item in recorded:
        try:
            leases = machine_directory()
            add(item.directory, SystemClock(), leases, TOLD, sent=sent, title=said.title, to=to)
        except (BlackstartError, OSError) as error:
            click.echo(f"{item.directory} does not say who was told: {error}", err=True)


def drills_in(pytest_args: Sequence[str]) -> Path:
    """Where the drills of a call of pytest are kept."""
    for word, following in pairwise((*pytest_args, "")):
        if word.startswith("--drills="):
            return Path(word.partition("=")[2])
        if word == "--drills":
            return Path(following)
    return DRILLS


def journals_in(drills: Path) -> frozenset[Path]:
    """The journals that are there; none where the directory cannot be read."""
    with suppress(JournalError):
        return frozenset(journals(drills))
    return frozenset()


def _about(inventory: Inventory, drills: Path, recorded: Sequence[Recorded]) -> Message:
    """One message about all new drills."""
    late, _ = kept(inventory, drills)
    lines = [f"overdue: {item}" for item in shortened(late)]
    if not recorded:
        said = "no drill was made; run the same command by hand to see why"
        return compose(Verdict.UNPROVEN, inventory.site, said, lines)
    names = {item.directory.name for item in recorded}
    return message(inventory.site, recorded, lines, tuple(_slower(inventory, drills, names)))


def _slower(inventory: Inventory, drills: Path, new: Collection[str]) -> Iterator[str]:
    for line in history(inventory, drills, datetime.now(UTC).date()).lines:
        if line.decided.drill in new:
            for item in line.slower:
                took, usual = format_duration(item.took_s), format_duration(item.usual_s)
                yield f"{line.scenario}: {item.subject} after {took}, usually {usual}"


def tell(inventory: Inventory, told: Message) -> tuple[Delivery, ...]:
    """Send a message to everyone the inventory names, and the sign of life.

    What could not be sent is printed, never raised.
    """
    if inventory.notify is None:
        return ()
    from blackstart.drivers.notify import alive, send, service_of

    def sending(urls: Mapping[str, str]) -> Mapping[str, str]:
        return send(urls, told.title, told.body, good=told.verdict is Verdict.PASS)

    monitor = filter(None, [inventory.notify.alive])
    return (
        *_deliver(inventory.notify.to, sending, service_of),
        *_deliver(monitor, alive, lambda _: MONITOR),
    )


def _deliver(
    references: Iterator[str] | Sequence[str],
    act: Callable[[Mapping[str, str]], Mapping[str, str]],
    service_of: Callable[[str], str],
) -> Iterator[Delivery]:
    urls: dict[str, str] = {}
    services: dict[str, str] = {}
    failed: dict[str, str] = {}
    for reference in references:
        services[reference] = UNKNOWN
        try:
            urls[reference] = resolve(reference, None).get_secret_value()
        except BlackstartError as error:
            failed[reference] = str(error)
    try:
        services |= {reference: service_of(url) for reference, url in urls.items()}
        failed |= act(urls) if urls else {}
    except ModuleNotFoundError as error:
        failed |= dict.fromkeys(urls, str(not_installed(error) or error))
    for reference, why in failed.items():
        click.echo(f"NOT TOLD, {reference}: {why}", err=True)
    for reference, service in services.items():
        # The reason may name a file of the owner's, which a reviewer need not know.
        unread = reference not in urls
        yield Delivery(service, "its URL cannot be read" if unread else failed.get(reference, ""))
