"""``blackstart rehearse``: restores guests beside the running site, or says what would be done."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import click

from blackstart.checking import known
from blackstart.checking.guests import votes_without
from blackstart.cli.drill import drill
from blackstart.cli.options import INVENTORY, json_option, prompt_before_pytest
from blackstart.collect.looking import boot_inputs_and_readiness
from blackstart.drivers.base import Site
from blackstart.errors import DriverError, JournalError, Unproven, UsageError
from blackstart.forecast.collect import expect
from blackstart.forecast.expectation import Expectation
from blackstart.forecast.model import Occasion
from blackstart.graph.build import boot_graph
from blackstart.graph.builder import BootInputs
from blackstart.invocation import command_line
from blackstart.loader.inventory import load
from blackstart.locate import entered
from blackstart.model.boot_graph import BootGraph
from blackstart.model.document import did_you_mean
from blackstart.model.facts import SiteFacts
from blackstart.model.inventory import Inventory
from blackstart.model.proxmox_facts import ProxmoxFacts
from blackstart.model.verdict import Verdict, worst
from blackstart.monitoring.notify import DRILLS, journals_in
from blackstart.rehearsal.collect import points_to_restore
from blackstart.rehearsal.model import Refused, RehearsalPlan, Turn
from blackstart.rehearsal.planner import (
    boot_order,
    free_ids,
    may_need,
    plan,
    rooms,
    unseen,
    without_host,
)
from blackstart.rehearsal.report import (
    document,
    outcomes,
    restores_document,
    show,
    show_nothing_due,
    show_outcomes,
    show_restores,
    show_unchanged,
    upgrades_document,
)
from blackstart.reports.drill.directory import Recorded, read_directory
from blackstart.reports.drill.earlier import past_drills
from blackstart.shipped import shipped_argument
from blackstart.ui.output import console, put
from blackstart.upgrades.collect_guest import upgrade_of
from blackstart.upgrades.model import Upgrade
from blackstart.upgrades.pending import DAY_S, OLDEST_DAYS
from blackstart.wiring import connect

REPORTS = Path("reports")
SCENARIO, LOST = "scenarios/test_restore.py", "scenarios/test_node_lost.py"
UPGRADE = "scenarios/test_upgrade.py"
OWN = "scenarios/test_own_restore.py::test_own_restore[{}]"


@click.command()
@click.argument("names", metavar="[GUEST|RESTORE]...", nargs=-1)
@INVENTORY
@click.option("--all", "everything", is_flag=True, help="Every guest and restore of the inventory.")
@click.option("--lost", metavar="HOST", help="As if it were gone: its guests, on the others.")
@click.option("--upgrade", is_flag=True, help="Upgrade and reboot each copy, and ask it again.")
@click.option("--plan", "only_plan", is_flag=True, help="Show it; change nothing.")
@click.option("--arm", metavar="SITE", help="The site's name: restore, ask, and destroy.")
@json_option("Write the plan into this file as JSON; with --arm, the verdict too.")
def rehearse(  # noqa: PLR0913, PLR0917 - an option each
    names: tuple[str, ...],
    inventory_file: str,
    everything: bool,
    lost: str | None,
    upgrade: bool,
    only_plan: bool,
    arm: str | None,
    output: Path | None,
) -> None:
    """Restore guests and files beside the running site, from their newest backups.

    Says which backup each guest is restored from and how old it is, in which order and under which
    ids, on which host, and what that takes there. With --arm the copies are then restored on a
    network without a way out, started, asked for what the inventory promises of their guests, and
    destroyed; each turn is a drill. `rehearse:` in the inventory limits what copies may take.

    A guest that the named ones need, such as their DHCP server, comes along.

    What `restores:` of the inventory names is restored by its own command, asked, and removed.

    With --lost, guests are those of that host, and neither its room nor backups that only it can
    read are used.

    With --upgrade, each copy gets the packages and container images that are due on its guest, is
    rebooted, and is asked again. A guest with nothing due is not restored.

    \b
      blackstart rehearse --all --plan --inventory inventory/home.yaml
      blackstart rehearse web maas --arm home --inventory inventory/home.yaml
      blackstart rehearse web --upgrade --arm home --inventory inventory/home.yaml
      blackstart rehearse --lost pve1 --plan --inventory inventory/home.yaml

    Exit code 0: every guest has a backup, and room, and its copy is well; 1: one has not; 2: the
    inventory has problems; 3: something could not be read. With --plan, 0 means only that the
    rehearsal can be run: no backup is restored, so a damaged one is not noticed.
    """
    if only_plan == (arm is not None):
        raise UsageError("give --plan to see what would be restored, or --arm SITE to do it")
    inventory = load(Path(inventory_file))
    prompt_before_pytest(inventory)
    if upgrade:
        if lost is not None:
            raise UsageError("--upgrade and --lost ask different questions; give one of them")
        chosen = _chosen(inventory, names, everything, None)
        sys.exit(_upgrade(inventory, chosen, inventory_file, arm, output))
    own = tuple(name for name in inventory.restores if everything or name in names)
    guests = tuple(name for name in names if name in inventory.guests or name not in own)
    told: dict[str, Any] = {}
    whole = None
    if guests or lost or not own or (everything and inventory.guests):
        chosen = _chosen(inventory, guests, everything, lost)
        made = _planned(inventory, chosen, lost)
        whole = made.plan
        show(console(output), whole, inventory, made.taken_at, made.expected)
        told |= document(whole, inventory, made.taken_at, made.expected)
    show_restores(console(output), inventory, own)
    if only_plan:
        show_unchanged(console(output))
    planned = 0 if whole is None else whole.verdict.exit_code
    done = 0
    if arm is not None and (own or (whole is not None and whole.turns)):
        with _to_standard_error() if console(output).stderr else nullcontext():
            done = _run(whole, own, inventory_file, arm)
    if output is not None:
        told |= {**restores_document(inventory, own), "plan_only": only_plan}
        if arm is not None:
            told["verdict"] = _verdict_of(_worst(done, planned)).value
        put(json.dumps(told, indent=2) + "\n", output)
    sys.exit(_worst(done, planned))


def _verdict_of(exit_code: int) -> Verdict:
    return {0: Verdict.PASS, 1: Verdict.FAIL}.get(exit_code, Verdict.UNPROVEN)


def _worst(*exit_codes: int) -> int:
    """A fail outranks what is unproven."""
    return min(filter(None, exit_codes), default=0)


def _upgrade(
    inventory: Inventory,
    chosen: frozenset[str],
    inventory_file: str,
    arm: str | None,
    output: Path | None,
) -> int:
    """Plan the upgrades of these guests, and with ``arm`` try them; the exit code."""
    made = _planned(inventory, chosen, None, upgrade=True)
    whole, upgrades = made.plan, made.upgrades
    verdict = Verdict.PASS
    if whole.turns or whole.refused:
        verdict = whole.verdict
        show(console(output), whole, inventory, made.taken_at, made.expected)
    show_nothing_due(console(output), upgrades)
    done, ended = 0, {}
    if arm is None:
        show_unchanged(console(output))
    elif whole.turns:
        earlier = journals_in(DRILLS)
        with _to_standard_error() if console(output).stderr else nullcontext():
            done = _run(whole, (), inventory_file, arm)
        ended = outcomes(upgrades, _drills(journals_in(DRILLS) - earlier, inventory.site))
        show_outcomes(console(output), ended)
        verdict = worst([verdict, _verdict_of(done), *(it.verdict for it in ended.values())])
    if output is not None:
        plain = document(whole, inventory, made.taken_at, made.expected)
        told = {**plain, **upgrades_document(upgrades, ended), "plan_only": arm is None}
        put(json.dumps(told | {"verdict": verdict.value}, indent=2) + "\n", output)
    return _worst(done, verdict.exit_code)


@contextmanager
def _to_standard_error() -> Iterator[None]:
    """Keep the output of drills, which are processes of their own, out of the JSON."""
    sys.stdout.flush()
    kept = os.dup(1)
    os.dup2(2, 1)
    try:
        yield
    finally:
        sys.stdout.flush()
        os.dup2(kept, 1)
        os.close(kept)


def _drills(journals: Iterable[Path], site: str) -> Iterator[Recorded]:
    """Those of this site that can be read."""
    for journal in sorted(journals):
        with suppress(JournalError):
            recorded = read_directory(journal.parent)
            if recorded.begin.data["site"] == site:
                yield recorded


@dataclass(frozen=True, slots=True)
class _Planned:
    """A plan, when the site was read, what is due on each guest, and each turn's forecast."""

    plan: RehearsalPlan
    taken_at: float
    upgrades: dict[str, Upgrade]
    expected: tuple[Expectation, ...]


def _planned(
    inventory: Inventory, chosen: frozenset[str], lost: str | None, *, upgrade: bool = False
) -> _Planned:
    """How guests are restored, and with ``upgrade`` what is due on each. Raises ``Unproven``."""
    if inventory.proxmox is None:
        raise UsageError(
            f"{inventory.site} has no Proxmox VE, and only its guests can be restored; "
            "declare what your own commands restore in `restores:`, and name that"
        )
    secrets = entered(inventory).secrets
    if sys.stderr.isatty():
        click.echo("reading the site, its stores and its backups ...", err=True)
    with connect(inventory, rack_secrets=secrets) as site:
        given, readiness = boot_inputs_and_readiness(site)
        proxmox, archives = readiness.proxmox, site.archives
        if proxmox is None or archives is None or proxmox.guests.value is None:
            why = proxmox.guests.error if proxmox is not None else "it was not asked"
            raise Unproven(f"the guests of Proxmox VE could not be read: {why}")
        graph = boot_graph(given)
        upgrades, unread = _due(site, chosen) if upgrade else ({}, [])
        if upgrade:
            chosen = frozenset(name for name, it in upgrades.items() if not it.is_empty)
        spare = may_need(graph, chosen)
        ordered = [name for name in boot_order(graph, inventory) if name in chosen | spare]
        points, refused = points_to_restore(inventory, proxmox, archives, ordered)
    if lost is not None:
        points, gone = without_host(points, lost)
        refused += [*gone, *_without_quorum(lost, proxmox, given.facts)]
    refused = [item for item in refused if item.guest not in spare]
    ids = free_ids(proxmox, inventory.rehearse.ids_from)
    free = [
        room.model_copy(update={"willing": "rehearsal" in inventory.may_break(room.host)})
        for room in rooms(proxmox, inventory.rehearse)
        if room.host != lost
    ]
    made = plan(points, graph, free, ids, unseen(proxmox), spare=spare)
    turns = tuple(turn.model_copy(update={"lost": lost}) for turn in made.turns)
    if upgrade:
        turns = tuple(_with_upgrades(turns, {name: upgrades[name] for name in chosen}, graph))
    whole = RehearsalPlan(turns=turns, refused=(*unread, *refused, *made.refused))
    return _Planned(whole, proxmox.taken_at, upgrades, tuple(_expected(given, turns)))


def _expected(given: BootInputs, turns: Iterable[Turn]) -> Iterator[Expectation]:
    """When the copies of each turn will serve."""
    earlier = cache(lambda: past_drills(given.inventory.site, DRILLS))
    for turn in turns:
        copies = tuple(copy.point.guest for copy in turn.copies)
        occasion = Occasion(fault="rehearsal", target=turn.host, copies=copies)
        yield expect(given, occasion, earlier, {}, advise=False)


def _due(site: Site, guests: frozenset[str]) -> tuple[dict[str, Upgrade], list[Refused]]:
    """What each guest would get, and those of which that could not be read."""
    upgrades, unread = {}, []
    for guest in sorted(guests):
        try:
            upgrades[guest] = _credible(upgrade_of(site, guest))
        except (Unproven, DriverError) as error:
            why, _, remedy = str(error).removeprefix(f"{guest}: ").rpartition("; ")
            if not why:
                why, remedy = remedy, f"see whether it can be read: {command_line('doctor')}"
            unread.append(Refused(guest=guest, why=why, remedy=remedy, known=False))
    return upgrades, unread


def _credible(upgrade: Upgrade) -> Upgrade:
    """The same. Raises ``Unproven`` where nothing is due only by old package lists."""
    days = int(upgrade.lists_age_s or 0) // DAY_S
    if upgrade.is_empty and days > OLDEST_DAYS:
        raise Unproven(
            f"its package lists are {days} days old, so what is due is not known; "
            f"run `apt-get update` on {upgrade.guest}"
        )
    return upgrade


def _with_upgrades(
    turns: Iterable[Turn], upgrades: Mapping[str, Upgrade], graph: BootGraph
) -> Iterator[Turn]:
    """Each guest gets its upgrade once: in later turns it is only there for others."""
    left = dict(upgrades)
    for turn in turns:
        guests = [copy.point.guest for copy in turn.copies]
        copies = []
        for number, (guest, copy) in enumerate(zip(guests, turn.copies, strict=True)):
            needed = may_need(graph, [guest])
            needs = tuple(it for it in guests[:number] if it in needed)
            copies.append(
                copy.model_copy(update={"upgrade": left.pop(guest, None), "needs": needs})
            )
        yield turn.model_copy(update={"copies": tuple(copies)})


def _run(whole: RehearsalPlan | None, own: tuple[str, ...], inventory_file: str, arm: str) -> int:
    """Every turn and every own restore as a drill; the exit code of the drills."""
    # Another rehearsal that begins in this directory must not put its plan in the place of ours.
    planned = REPORTS / f"rehearsal-{os.getpid()}.json"
    words = [shipped_argument(OWN.format(name)) for name in own]
    if whole is not None and whole.turns:
        planned.parent.mkdir(parents=True, exist_ok=True)
        put(whole.model_dump_json(), planned)
        scenario = SCENARIO if whole.turns[0].lost is None else LOST
        if any(copy.upgrade for copy in whole.turns[0].copies):
            scenario = UPGRADE
        words = [shipped_argument(scenario), f"--rehearsal={planned}", *words]
    try:
        click.get_current_context().invoke(
            drill,
            inventory_file=inventory_file,
            arm=arm,
            extent=None,
            keep=False,
            pytest_args=tuple(words),
        )
    except SystemExit as ended:
        return int(ended.code or 0)
    finally:
        planned.unlink(missing_ok=True)
    return 0


def _without_quorum(lost: str, proxmox: ProxmoxFacts, facts: SiteFacts) -> Iterator[Refused]:
    """Proxmox VE restores nothing on nodes without quorum (pvecm(1))."""
    remedy = "pvecm expected 1 on a node that is left, once the lost one is off for good"
    try:
        if lost not in known(proxmox.votes).nodes:
            return
        left, needed, _ = votes_without(lost, proxmox, facts)
    except Unproven as error:
        why = f"whether the others have quorum without it is not known: {error}"
        yield Refused(guest=lost, why=why, remedy=remedy, known=False)
        return
    if left < needed:
        why = (
            f"without it {left} votes are left and {needed} are needed, so the others cannot "
            "restore anything"
        )
        yield Refused(guest=lost, why=why, remedy=remedy)


def _chosen(
    inventory: Inventory, guests: tuple[str, ...], everything: bool, lost: str | None
) -> frozenset[str]:
    """The guests asked for. Raises ``UsageError`` for none, and for one that is not declared."""
    on_it = {name for name, guest in inventory.guests.items() if guest.node == lost}
    if lost is not None and not on_it:
        hosts = sorted({guest.node for guest in inventory.guests.values()})
        raise UsageError(f"no guest is declared on {lost}; {did_you_mean(lost, hosts)}")
    if everything == bool(guests or on_it):
        raise UsageError("name guests to rehearse, or give --all")
    for name in guests:
        if name not in inventory.guests:
            known = [*inventory.guests, *inventory.restores]
            raise UsageError(
                f"{name} is not a guest of {inventory.site}; {did_you_mean(name, known)}"
            )
    return frozenset({*guests, *on_it} or inventory.guests)
