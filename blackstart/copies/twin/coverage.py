"""Count what came back in a twin, with the guests that only ``copies.twin.guests`` tests."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from blackstart.copies.twin.hosted import guest_problem, running_guests
from blackstart.copies.twin.loss import CLAIMS, RESEMBLES, TwinRegression
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.model.results.questions import RESOLVER
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.guests.pair import PART


def assess_twin(trial: TwinBootTest) -> RecoveryAssessment | None:
    """Return the comparison of the unmodified twin, with the losses of all its boots."""
    if trial.assessment is None:
        return None
    losses = [loss for loss in trial.losses if loss.check in CLAIMS]
    return _with_losses(trial, trial.assessment, losses)


def assess_modified_twin(trial: TwinBootTest) -> RecoveryAssessment | None:
    """Return the comparison after an upgrade or a change, if there was one."""
    first, last = trial.assessment, trial.last.assessment
    if first is None or last is None or last is first:
        return None
    # A changed twin is its own baseline, which lacks what the change broke at once.
    compared = first.changes.compared | {
        kind: max(number, first.changes.compared.get(kind, 0))
        for kind, number in last.changes.compared.items()
    }
    changes = last.changes.model_copy(update={"compared": compared})
    losses = [loss for loss in trial.losses if loss not in trial.repaired]
    return _with_losses(trial, replace(last, changes=changes), losses)


def describe_counts(result: RecoveryAssessment | None, trial: TwinBootTest) -> str:
    """Return what came back, as a further clause of a summary."""
    return f"; {result.describe_pass(trial.settings.inventory.compare)}" if result else ""


def coverage_document(result: RecoveryAssessment | None) -> dict[str, Any] | None:
    """Return the ``coverage`` of a twin's JSON, without the resolvers that it has replayed."""
    if result is None:
        return None
    coverage = result.coverage
    servers = tuple(name for name in coverage.dns_servers if not name.startswith(RESOLVER))
    return coverage.model_copy(update={"dns_servers": servers}).model_dump(mode="json")


def _with_losses(
    trial: TwinBootTest, result: RecoveryAssessment, losses: Sequence[TwinRegression]
) -> RecoveryAssessment:
    changes, baseline = result.changes, trial.expected.baseline
    guests = running_guests(baseline.state)
    compared = {"guest": 0, **changes.compared} | {"guest": len(guests)}
    vms = trial.guests.vms if trial.guests else ()
    booted = {vm.id for vm in vms if vm.label in trial.booted_guests}
    unbooted = (name for name, guest in guests.items() if guest.is_vm and guest.id not in booted)
    lost = [
        *changes.lost,
        *(StateRegression(part=PART, text="", subject=name) for name in unbooted),
    ]
    for loss in (*losses, *trial.tolerated):
        if (problem := guest_problem(loss, baseline)) is None:
            lost += filter(None, (loss.problem, *loss.consequences))
        elif loss.lack is None or not loss.lack.minor:
            lost.append(problem.model_copy(update={"inner": None}))
    # The comparison lists each virtual machine as a gap, because the host's twin cannot run it.
    of_vms = tuple(f"guest {name}" for name, guest in guests.items() if guest.is_vm)
    gaps = [gap for gap in changes.uncompared if not gap.partition(": ")[0].endswith(of_vms)]
    update = {
        "compared": {kind: number for kind, number in compared.items() if number},
        "lost": tuple(lost),
        "uncompared": tuple(dict.fromkeys((*_gaps(trial, losses), *gaps))),
    }
    return replace(result, changes=changes.model_copy(update=update))


def _gaps(trial: TwinBootTest, losses: Sequence[TwinRegression]) -> Iterator[str]:
    """Yield a line for each guest that was not wholly compared, and then for each other item."""
    baseline = trial.expected.baseline
    guests = running_guests(baseline.state)
    of_guests = {name: [*trial.guest_gaps.get(guest.id, ())] for name, guest in guests.items()}
    others = []
    for loss in losses:
        if loss.lack is None:
            continue
        if problem := guest_problem(loss, baseline):
            of_guests[problem.subject.partition("/")[0]].append(loss.lack.reason)
        elif loss.problem is not None and loss.check != RESEMBLES:
            others.append(f"{loss.item or loss.subject}: {loss.lack.reason}")
    for name, reasons in of_guests.items():
        if reasons:
            yield f"part of guest {name}: {'; '.join(dict.fromkeys(reasons))}"
    yield from others
