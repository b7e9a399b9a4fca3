"""Record runs of ``verify``, and read the stored findings."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from blackstart.model.results.finding import Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.tracked_finding import FailureDetails, TrackedFinding
from blackstart.verify.verification.evidence import VerifyEvidence, apply_evidence
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units
from tests.support.verify.scripted_host import SITE, finding

PASS, FAIL, UNPROVEN = Verdict.PASS, Verdict.FAIL, Verdict.UNPROVEN
A, B, TWIN = "a.service", "b.service", "twin_runs_units"


def day(number):
    return datetime(2030, 1, 1, tzinfo=UTC) + timedelta(days=number)


def running(*names):
    return state(**units(dict.fromkeys(names, unit())))


def failure(*items, check="check", problem="wrong", **more):
    return finding(check, FAIL, problem, items=items, **more)


def boot(at=1.5, verdict=PASS, boot_id="b", **more):
    times = {"at": day(at), "state_at": day(0)}
    return ObservedBoot(host="nas", boot_id=boot_id, verdict=verdict, summary="", **times, **more)


def accept(item=None, check="check"):
    return {"check": check, "target": "nas", "reason": "known", "until": "2999-01-01", "item": item}


def run(*findings, state=running(), boot=None, accept=(), **more):  # noqa: B008
    states, boots = ({"nas": it} if it else {} for it in (state, boot))
    return findings, {"states": states, "boots": boots, **more}, accept


def recorded(*runs, **stored):
    """Return the record after one run on each day, from day 1."""
    book = FindingStore(site="rack", **stored)
    for number, (findings, more, accepted) in enumerate(runs, 1):
        evidence = VerifyEvidence(**{"at": day(number), "findings": findings} | more)
        inventory = Inventory.model_validate(SITE | {"accept": list(accepted)})
        book = apply_evidence(book, evidence, inventory, Path("no drills"))
    return book


def stored(source, claim, target="nas", problem=f"{A} is lost", **details):
    times = {"since": day(0), "seen": day(0), "found_by": "", "severity": Severity.CRITICAL}
    usual = {"source": source, "claim": claim, "target": target, "problem": problem}
    return TrackedFinding(**usual, **times, details=FailureDetails(**details))


def of_twin(**more):
    return stored("verify", TWIN, results=(failure(check=TWIN, **more),))
