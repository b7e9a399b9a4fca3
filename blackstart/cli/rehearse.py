"""``blackstart rehearse``: plans and runs restores of backups beside the running site."""

import json
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import click

from blackstart.checking import value_of
from blackstart.checking.high_availability import quorum_votes_without_node
from blackstart.cli.drill import drill
from blackstart.cli.options import INVENTORY, json_option, prompt_before_pytest
from blackstart.connect.locate import enter_location
from blackstart.connect.wiring import connect
from blackstart.copies.rehearsal.collect import points_to_restore
from blackstart.copies.rehearsal.leases import with_leases
from blackstart.copies.rehearsal.model import RehearsalPlan, RestoreBatch, UnrestorableGuest
from blackstart.copies.rehearsal.planner import (
    boot_order,
    capacity_errors,
    free_ids,
    host_capacities,
    plan,
    points_surviving_host_loss,
    possible_dependencies,
)
from blackstart.copies.rehearsal.report import (
    coverage_document,
    plan_as_json,
    print_plan,
    restores_document,
    show_nothing_changed,
    show_outcomes,
    show_restores,
    show_up_to_date_guests,
    upgrade_outcomes,
    upgrades_document,
)
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Refusal, Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
from blackstart.model.outages.boot_graph import BootGraph
from blackstart.model.repairs.proxmox import force_quorum
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.document import did_you_mean
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.predict.forecast.boot_inputs import boot_inputs_and_readiness
from blackstart.predict.forecast.collect import calculate_expectation
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import ForecastOperation
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.predict.upgrades.collect_guest import read_guest_upgrade
from blackstart.predict.upgrades.model import PendingGuestUpgrade
from blackstart.predict.upgrades.pending import DAY_S, OLDEST_DAYS
from blackstart.reports.drill.directory import read_site_drills
from blackstart.reports.drill.previous_times import past_drills
from blackstart.runtime.directories import site_path
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.shipped import shipped_argument
from blackstart.ui.output import console, write_atomically
from blackstart.verify.automation.message import Notification, compose_message
from blackstart.verify.automation.notify import DRILLS, list_journal_files, send_with_heartbeat

REPORTS = Path("reports")
SCENARIO, LOST = "scenarios/test_restore.py", "scenarios/test_node_lost.py"
UPGRADE = "scenarios/test_upgrade.py"
OWN = "scenarios/test_own_restore.py::test_own_restore[{}]"


@click.command()
@click.argument("names", metavar="[GUEST|RESTORE]...", nargs=-1)
@INVENTORY
@click.option("--all", "everything", is_flag=True, help="Rehearse all guests and all `restores:`.")
@click.option(
    "--lost",
    metavar="HOST",
    help="Assume that HOST is lost: restore its guests on the other hosts.",
)
@click.option("--upgrade", is_flag=True, help="Also upgrade, reboot and retest each restored copy.")
@click.option("--plan", "only_plan", is_flag=True, help="Show the plan; change nothing.")
@click.option("--arm", metavar="SITE", help="Run the rehearsal on the site with this name.")
@click.option(
    "--allow-self", is_flag=True, help="Also restore on the machine that runs blackstart."
)
@click.option("--unattended", is_flag=True, help="Require three attended passes, and notify.")
@click.option("--refuse-blockers", is_flag=True, help="Refuse a host with a critical finding.")
@click.option("--waive", metavar="GUARD=REASON", multiple=True, help="Override one guard.")
@click.option("--of-schedule", hidden=True)
@click.option("--run-id", hidden=True)
@click.option("--outlook", hidden=True)
@click.option("--outlook-at", hidden=True)
@json_option("Write the plan, and with --arm the verdict, to this file as JSON.")
def rehearse(  # noqa: PLR0913, PLR0917 - an option each
    names: tuple[str, ...],
    inventory_file: str,
    everything: bool,
    lost: str | None,
    upgrade: bool,
    only_plan: bool,
    arm: str | None,
    waive: tuple[str, ...],
    output: Path | None,
    **drill_options: str | bool | None,
) -> None:
    """Test backups by restoring them beside the running site.

    The plan shows each guest's newest backup and its age, the restore order, and the host, id,
    memory and storage for each copy. With --arm, the copies are restored on an isolated network,
    started, tested against the services in the inventory, and destroyed. Each batch of copies runs
    as one drill. `rehearse:` in the inventory limits the resources that copies may use.

    Guests that the named ones depend on, such as their DHCP server, are restored too.

    An entry of `restores:` in the inventory is restored by its own command, tested, and removed.

    --lost restores the guests of that host, without using its resources or any backup that only it
    can read.

    --upgrade installs the guest's pending packages and container images on each copy, reboots it,
    and tests it again. A guest with no pending upgrade is not restored.

    \b
      blackstart rehearse --all --plan --inventory inventory/home.yaml
      blackstart rehearse web maas --arm home --inventory inventory/home.yaml
      blackstart rehearse web --upgrade --arm home --inventory inventory/home.yaml
      blackstart rehearse --lost pve1 --plan --inventory inventory/home.yaml

    Exit code 0: every guest has a backup and enough resources, and its copy is healthy; 1: one does
    not; 2: inventory error; 3: something could not be read. With --plan, 0 means only that the
    rehearsal can run: no backup is restored, so a damaged one goes unnoticed.
    """
    outlook, unattended = drill_options["outlook"], drill_options["unattended"]
    if unattended and (only_plan or upgrade):
        raise UsageError("--unattended cannot be combined with --plan or --upgrade")
    if only_plan == (arm is not None) and not outlook:
        raise UsageError("give --plan to see what would be restored, or --arm SITE to do it")
    inventory = load(Path(inventory_file))
    options = ["--plan"] * only_plan + [f"--waive={waiver}" for waiver in waive]
    options += [
        f"--{name.replace('_', '-')}{'' if value is True else f'={value}'}"
        for name, value in drill_options.items()
        if value
    ]
    prompt_before_pytest(inventory)
    if upgrade:
        if lost is not None:
            raise UsageError("give --upgrade or --lost, not both")
        chosen = _select_guests(inventory, names, everything, None)
        sys.exit(_rehearse_upgrades(inventory, chosen, inventory_file, arm, output, options))
    own = tuple(name for name in inventory.restores if everything or name in names)
    guests = tuple(name for name in names if name in inventory.guests or name not in own)
    told: dict[str, Any] = {}
    whole = left_out = None
    if guests or lost or not own or (everything and inventory.guests):
        with _notifying_about_errors(inventory) if unattended else nullcontext():
            chosen = _select_guests(inventory, guests, everything, lost)
            made = _plan_rehearsal(inventory, chosen, lost)
        whole, left_out = made.plan, _describe_refusals(inventory, made.plan)
        if outlook and left_out:
            raise Refusal([left_out.body])
        print_plan(console(output), whole, inventory, made.taken_at, made.expected)
        told |= plan_as_json(whole, inventory, made.taken_at, made.expected)
    show_restores(console(output), inventory, own)
    if only_plan:
        show_nothing_changed(console(output))
    planned = 0 if whole is None else whole.verdict.exit_code
    done = 0
    if arm is not None and (own or (whole is not None and whole.turns)):
        earlier = list_journal_files(site_path(DRILLS))
        with _to_standard_error() if console(output).stderr else nullcontext():
            done = _run_as_drills(whole, own, inventory_file, arm, options, left_out)
        journals = list_journal_files(site_path(DRILLS)) - earlier
        told |= coverage_document(read_site_drills(journals, inventory.site))
    elif unattended and left_out is not None:
        send_with_heartbeat(inventory, left_out)
    if output is not None:
        told |= {**restores_document(inventory, own), "plan_only": only_plan}
        if arm is not None:
            told["verdict"] = _verdict_of(_worst_exit_code(done, planned)).value
        write_atomically(json.dumps(told, indent=2) + "\n", output)
    sys.exit(_worst_exit_code(done, planned))


@contextmanager
def _notifying_about_errors(inventory: Inventory) -> Iterator[None]:
    """Send a notification if planning fails, because no drill will report that."""
    try:
        yield
    except Exception as error:
        message = Verdict.UNPROVEN, inventory.site, "the rehearsal could not be planned"
        send_with_heartbeat(inventory, compose_message(*message, [f"  {error}"]))
        raise


def _describe_refusals(inventory: Inventory, whole: RehearsalPlan) -> Notification | None:
    """Return the notification about the guests that get no drill, if there are any."""
    headline = f"cannot rehearse {', '.join(item.guest for item in whole.refused)}"
    lines = [f"  {item.guest} is not restored: {item.why}; {item.remedy}" for item in whole.refused]
    return compose_message(whole.verdict, inventory.site, headline, lines) if lines else None


def _verdict_of(exit_code: int) -> Verdict:
    return {0: Verdict.PASS, 1: Verdict.FAIL}.get(exit_code, Verdict.UNPROVEN)


def _worst_exit_code(*exit_codes: int) -> int:
    """Combine exit codes; a failure (1) outranks unproven (3)."""
    return min(filter(None, exit_codes), default=0)


def _rehearse_upgrades(  # noqa: PLR0913, PLR0917
    inventory: Inventory,
    chosen: frozenset[str],
    inventory_file: str,
    arm: str | None,
    output: Path | None,
    options: list[str],
) -> int:
    """Plan the upgrades of these guests, run them on copies if armed, and return the exit code."""
    made = _plan_rehearsal(inventory, chosen, None, upgrade=True)
    whole, upgrades = made.plan, made.upgrades
    verdict = Verdict.PASS
    if whole.turns or whole.refused:
        verdict = whole.verdict
        print_plan(console(output), whole, inventory, made.taken_at, made.expected)
    show_up_to_date_guests(console(output), upgrades)
    done, ended = 0, {}
    if arm is None:
        show_nothing_changed(console(output))
    elif whole.turns:
        earlier = list_journal_files(site_path(DRILLS))
        with _to_standard_error() if console(output).stderr else nullcontext():
            done = _run_as_drills(whole, (), inventory_file, arm, options)
        ended = upgrade_outcomes(
            upgrades,
            read_site_drills(list_journal_files(site_path(DRILLS)) - earlier, inventory.site),
        )
        show_outcomes(console(output), ended)
        verdict = worst([verdict, _verdict_of(done), *(it.verdict for it in ended.values())])
    if output is not None:
        plain = plan_as_json(whole, inventory, made.taken_at, made.expected)
        told = {**plain, **upgrades_document(upgrades, ended), "plan_only": arm is None}
        write_atomically(json.dumps(told | {"verdict": verdict.value}, indent=2) + "\n", output)
    return _worst_exit_code(done, verdict.exit_code)


@contextmanager
def _to_standard_error() -> Iterator[None]:
    """Redirect standard output, even that of child processes, so that it holds only the JSON."""
    sys.stdout.flush()
    kept = os.dup(1)
    os.dup2(2, 1)
    try:
        yield
    finally:
        sys.stdout.flush()
        os.dup2(kept, 1)
        os.close(kept)


@dataclass(frozen=True, slots=True)
class _PlannedRehearsal:
    """A rehearsal plan, the time of its data, the pending upgrades, and each batch's forecast."""

    plan: RehearsalPlan
    taken_at: float
    upgrades: dict[str, PendingGuestUpgrade]
    expected: tuple[ExplainedForecast, ...]


def _plan_rehearsal(
    inventory: Inventory, chosen: frozenset[str], lost: str | None, *, upgrade: bool = False
) -> _PlannedRehearsal:
    """Read the site and plan the restores, and optionally the upgrades. Raises ``Unproven``."""
    if inventory.proxmox is None:
        raise UsageError(
            f"{inventory.site} has no Proxmox VE, and only Proxmox VE guests can be restored; "
            "for other backups, declare a restore command in `restores:` and give its name"
        )
    secrets = enter_location(inventory).secrets
    if sys.stderr.isatty():
        click.echo("reading the site, its storage and its backups ...", err=True)
    with connect(inventory, rack_secrets=secrets) as site:
        given, readiness = boot_inputs_and_readiness(site)
        proxmox, archives = readiness.proxmox, site.archives
        if proxmox is None or archives is None or proxmox.guests.value is None:
            why = proxmox.guests.error if proxmox is not None else "the API was not queried"
            raise Unproven(f"the guests of Proxmox VE could not be read: {why}")
        graph = boot_graph(given)
        upgrades, unread = _read_pending_upgrades(site, chosen) if upgrade else ({}, [])
        if upgrade:
            chosen = frozenset(name for name, it in upgrades.items() if not it.is_empty)
        spare = possible_dependencies(graph, chosen)
        ordered = [name for name in boot_order(graph, inventory) if name in chosen | spare]
        points, refused = points_to_restore(inventory, proxmox, archives, ordered)
        if lost is not None:
            points, gone = points_surviving_host_loss(points, lost)
            refused += [*gone, *_quorum_refusals(lost, proxmox, given.facts)]
        refused = [item for item in refused if item.guest not in spare]
        ids = free_ids(proxmox, inventory.rehearse.ids_from)
        free = [
            room.model_copy(update={"willing": "rehearsal" in inventory.may_break(room.host)})
            for room in host_capacities(proxmox, inventory.rehearse)
            if room.host != lost
        ]
        made = plan(points, graph, free, ids, capacity_errors(proxmox), spare=spare)
        turns = tuple(with_leases(turn, site, given.facts) for turn in made.turns)
    turns = tuple(turn.model_copy(update={"lost": lost}) for turn in turns)
    if upgrade:
        turns = tuple(_with_upgrades(turns, {name: upgrades[name] for name in chosen}, graph))
    whole = RehearsalPlan(turns=turns, refused=(*unread, *refused, *made.refused))
    return _PlannedRehearsal(
        whole, proxmox.taken_at, upgrades, tuple(_forecast_batches(given, turns))
    )


def _forecast_batches(
    given: BootGraphInputs, turns: Iterable[RestoreBatch]
) -> Iterator[ExplainedForecast]:
    """Forecast, for each batch, when its restored copies will be serving."""
    earlier = cache(lambda: past_drills(given.inventory.site, site_path(DRILLS)))
    for turn in turns:
        copies = tuple(copy.point.guest for copy in turn.copies)
        occasion = ForecastOperation(fault="rehearsal", target=turn.host, copies=copies)
        yield calculate_expectation(given, occasion, earlier, {}, advise=False)


def _read_pending_upgrades(
    site: SiteDrivers, guests: frozenset[str]
) -> tuple[dict[str, PendingGuestUpgrade], list[UnrestorableGuest]]:
    """Return each guest's pending upgrade, and a refusal for each guest that could not be read."""
    upgrades, unread = {}, []
    for guest in sorted(guests):
        try:
            upgrades[guest] = _reject_stale_lists(read_guest_upgrade(site, guest))
        except (Unproven, DriverError) as error:
            why, remedy = str(error), f"test the connection: {blackstart_command('doctor')}"
            if isinstance(error, Unproven) and error.fix:
                why, remedy = error.problem, error.fix
            why = why.removeprefix(f"{guest}: ")
            unread.append(UnrestorableGuest(guest=guest, why=why, remedy=remedy, known=False))
    return upgrades, unread


def _reject_stale_lists(upgrade: PendingGuestUpgrade) -> PendingGuestUpgrade:
    """Return the upgrade. Raises ``Unproven`` if it is empty and the package lists are old."""
    days = int(upgrade.lists_age_s or 0) // DAY_S
    if upgrade.is_empty and days > OLDEST_DAYS:
        problem = (
            f"the guest's package lists are {days} days old, so its pending upgrades are unknown"
        )
        raise Unproven(problem, fix=f"run `apt-get update` on {upgrade.guest}")
    return upgrade


def _with_upgrades(
    turns: Iterable[RestoreBatch], upgrades: Mapping[str, PendingGuestUpgrade], graph: BootGraph
) -> Iterator[RestoreBatch]:
    """Yield the batches with the pending upgrades attached to their copies.

    A guest that is restored in several batches is upgraded only in the first. In later ones it is
    only there because other guests depend on it.
    """
    left = dict(upgrades)
    for turn in turns:
        guests = [copy.point.guest for copy in turn.copies]
        copies = []
        for number, (guest, copy) in enumerate(zip(guests, turn.copies, strict=True)):
            needed = possible_dependencies(graph, [guest])
            needs = tuple(it for it in guests[:number] if it in needed)
            copies.append(
                copy.model_copy(update={"upgrade": left.pop(guest, None), "needs": needs})
            )
        yield turn.model_copy(update={"copies": tuple(copies)})


def _run_as_drills(  # noqa: PLR0913, PLR0917
    whole: RehearsalPlan | None,
    own: tuple[str, ...],
    inventory_file: str,
    arm: str,
    options: list[str],
    left_out: Notification | None = None,
) -> int:
    """Run each batch and each custom restore as a drill, and return the exit code."""
    # The process id keeps another rehearsal in this directory from overwriting the plan.
    planned = REPORTS / f"rehearsal-{os.getpid()}.json"
    words = [shipped_argument(OWN.format(name)) for name in own]
    if whole is not None and whole.turns:
        planned.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(whole.model_dump_json(), planned, verbatim=True)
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
            pytest_args=(*words, *options),
            left_out=left_out,
        )
    except SystemExit as ended:
        return int(ended.code or 0)
    finally:
        planned.unlink(missing_ok=True)
    return 0


def _quorum_refusals(
    lost: str, proxmox: ProxmoxFacts, facts: SiteFacts
) -> Iterator[UnrestorableGuest]:
    """Yield a refusal if losing the host costs quorum, without which nothing can be restored."""
    remedy = f"once the lost node is permanently off, run `{force_quorum(1)}` on a remaining node"
    try:
        if lost not in value_of(proxmox.votes).nodes:
            return
        left, needed, _ = quorum_votes_without_node(lost, proxmox, facts)
    except Unproven as error:
        why = f"could not determine whether the other nodes have quorum without {lost}: {error}"
        yield UnrestorableGuest(guest=lost, why=why, remedy=remedy, known=False)
        return
    if left < needed:
        why = (
            f"without {lost}, the cluster has {left} of the {needed} votes that quorum needs, so "
            "the other nodes cannot restore anything"
        )
        yield UnrestorableGuest(guest=lost, why=why, remedy=remedy)


def _select_guests(
    inventory: Inventory, guests: tuple[str, ...], everything: bool, lost: str | None
) -> frozenset[str]:
    """Return the guests to rehearse. Raises ``UsageError`` for none, or for an undeclared one."""
    on_it = {name for name, guest in inventory.guests.items() if guest.node == lost}
    if lost is not None and not on_it:
        hosts = sorted({guest.node for guest in inventory.guests.values()})
        raise UsageError(f"no guest is declared on {lost}; {did_you_mean(lost, hosts)}")
    if everything == bool(guests or on_it):
        raise UsageError("either name the guests to rehearse, or give --all")
    for name in guests:
        if name not in inventory.guests:
            known = [*inventory.guests, *inventory.restores]
            raise UsageError(
                f"{name} is not a guest of {inventory.site}; {did_you_mean(name, known)}"
            )
    return frozenset({*guests, *on_it} or inventory.guests)
