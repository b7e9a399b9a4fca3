"""The result of a check on one target, and the GO or NO-GO decision that results add up to.

A finding is plain data, so that the terminal, JSON and reports agree.
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import replace
from datetime import date
from enum import StrEnum
from operator import not_
from typing import Any, Literal

from pydantic import (
    Field,
    SerializerFunctionWrapHandler,
    TypeAdapter,
    ValidatorFunctionWrapHandler,
    field_serializer,
    field_validator,
    model_validator,
)

from blackstart.model.results.cause import NO_QUORUM, FindingRootCause
from blackstart.model.results.fix_record import RecordWithFix, dump_fix_data, with_loaded_fix
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Acceptance, Inventory
from blackstart.model.values.observed import Record
from blackstart.runtime.redaction import mask
lazy from blackstart.model.outages.impact import scope_of
lazy from blackstart.model.outages.operation import PlannedOperation
lazy from blackstart.model.site.without_ssh import (
    appliances,
    optional_nodes,
    ssh_none_cause,
)

OPEN_FAULT = "no_fault_is_open"
"""The check that fails while a drill's fault is not reverted. It cannot be accepted."""
MACHINE_IS_READ = "machine_shows_itself"
SERVICE_ANSWERS = "declared_service_answers"
OFFER_CAME_BACK = "dhcp_offer_came_back"
"""The check that compares a DHCP server's offer with that before its host's last reboot."""
CAME_BACK = "host_came_back"
"""The check that compares a host with its state before its last reboot."""
SURVIVE_UPDATES = "services_survive_updates"
"""The check that compares a service with its state before the update of its image or package."""
LOSS_CHECKS = (CAME_BACK, SURVIVE_UPDATES)
"""The checks whose failures are observed losses, and not predictions."""
LEFT_STOPPED = "nothing_is_left_stopped"
"""The warning about what the owner stopped around a reboot, and has not started again."""
RECONNECTS = "services_reconnect"
"""A warning in the records of version 0.9.0, which the next complete ``verify`` closes."""


class FindingImpact(StrEnum):
    """What the problem would break (docs/explanation/checks.md)."""

    BOOT = "boot"
    DELAY = "delay"
    DATA = "data"
    ADDRESS = "address"
    REDUNDANCY = "redundancy"
    VISIBILITY = "visibility"


class Severity(StrEnum):
    """How serious a finding is: ``critical`` blocks operations, and ``warning`` does not."""

    CRITICAL = "critical"
    WARNING = "warning"


class FindingOrigin(StrEnum):
    """The method that produced a finding.

    ``modified-twin`` is a twin in which an upgrade, a change or the owner's tests were run.
    A ``precondition`` concerns only the moment of one ``verify --before``.
    """

    CHECK = "check"
    UPGRADE = "upgrade"
    TWIN = "twin"
    MODIFIED_TWIN = "modified-twin"
    DRILL = "drill"
    PRECONDITION = "precondition"

    @classmethod
    def from_check_name(cls, check: str) -> FindingOrigin:
        """Return the origin of a built-in check where only its name is known, as in old files."""
        matches = (origin for origin, names in _CHECK_NAMES.items() if re.fullmatch(names, check))
        return next(matches, cls.CHECK)


_CHECK_NAMES = {
    FindingOrigin.MODIFIED_TWIN: "twin_(upgrade|change|tests)_.*",
    FindingOrigin.TWIN: "twin_.*",
    FindingOrigin.DRILL: "drill_.*",
    FindingOrigin.PRECONDITION: "no_work_is_interrupted|no_guest_in_use_is_locked|ups_is_on_mains"
    "|machines_without_login_answer"
    "|never_down_groups_keep_a_member|no_critical_alert_is_firing|monitor_stays_up",
    FindingOrigin.UPGRADE: ".*_survive_the_upgrade|state_is_kept|way_back_is_open|new_kernel_runs",
}
_DNS_OUTAGES = ("host_has_a_second_resolver", "resolver_is_not_a_guest_of_its_own")
"""These warnings come before others, because their outage is certain and affects every client."""
_OTHER_SUBJECTS = "other_subjects_survive_the_upgrade"
_FORMERLY_OTHER = re.compile(r"hosts/[^/]+/(admins|engines)(/|$)")
"""Matches the paths of the losses that versions before 0.4.0 reported under that check."""
_STORED_PATH = re.compile(r"if it is intended, add to `tolerate:` the paths? '(.+?)'(?:, '.+')?")
_IDENTIFIER = re.compile(
    r"(?<![\w@/\\.-])(?:"
    r"[\w@\\.:-]+\.(?:service|timer|socket|mount|path)(?![\w/-]|\.\w)"
    r"|/[\w@/\\.:-]*\w|(?<=container )[\w.-]*\w)"
)


def path_in_evidence(lines: Iterable[str]) -> str:
    """Return a loss's path from its evidence, which is where journals and old findings have it."""
    return next((match[1] for line in lines if (match := _STORED_PATH.fullmatch(line))), "")


def _identifiers(text: str) -> list[str]:
    """Return the full names of units, paths and containers in a text. A plain word is none."""
    return _IDENTIFIER.findall(text)


class Finding(RecordWithFix):
    """The result of one check on one target, with its evidence and fix.

    Attributes:
        claim: What the check asserts, in one sentence.
        problem: What is wrong, or why the check is unproven.
        evidence: Where that was read.
        fix: A remedy that destroys no data.
        incident: The real outage that motivated the check.
        touches: The names of anything else that the finding concerns.
        harms: The operations that it harms; if empty, all that affect its target.
        not_applicable: The evidence that there is nothing to check.
        because: A root cause that it shares with other findings.
        own: The file of a custom check.
        items: Every unit, mount point or container that the problem is about, if they are listed.
        notes: For a failure from the site's record: its age, and the commands that close it.
        path: For a difference between two states of a host: its name in ``tolerate:``.
        services: The units and containers that are affected by the ``items``.
        predicted_by: For a loss: the checks that had failed for its service before the reboot.
    """

    check: str
    target: str
    verdict: Verdict
    severity: Severity
    breaks: FindingImpact
    claim: str
    problem: str = ""
    evidence: tuple[str, ...] = ()
    fix: str = ""
    incident: str | None = None
    touches: tuple[str, ...] = ()
    harms: tuple[str, ...] = ()
    not_applicable: str | None = None
    because: FindingRootCause | None = None
    own: str | None = None
    items: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    path: str | None = None
    services: tuple[str, ...] = ()
    origin: FindingOrigin = FindingOrigin.CHECK
    predicted_by: tuple[str, ...] = Field(default=(), exclude_if=not_)

    @field_validator("because", mode="wrap")
    @classmethod
    def _load_cause(cls, data: Any, validate: ValidatorFunctionWrapHandler) -> Any:
        fields = with_loaded_fix(data)
        cause = validate(fields)
        return cause if fields is data else replace(cause, fix=fields["fix"])

    @field_serializer("because", mode="wrap", when_used="unless-none")
    def _dump_cause(self, cause: FindingRootCause, serialize: SerializerFunctionWrapHandler) -> Any:
        return serialize(cause) | dump_fix_data(cause.fix)

    @model_validator(mode="before")
    @classmethod
    def _derive_missing_fields(cls, data: Any) -> Any:
        """Add ``origin``, ``path`` and ``services`` to a finding that an earlier version stored."""
        if not isinstance(data, dict) or "origin" in data or data.get("own") is not None:
            return data
        derived: dict[str, Any] = {"origin": FindingOrigin.from_check_name(str(data.get("check")))}
        evidence = data.get("evidence")
        if isinstance(evidence, list) and (path := path_in_evidence(map(str, evidence))):
            derived |= {"path": path, "services": _identifiers(str(data.get("problem")))}
        return derived | data

    @property
    def affected(self) -> frozenset[str]:
        """The items and services. For a check that lists none, those that it names in full."""
        return frozenset((*self.items, *self.services) or _identifiers(self.problem))

    @property
    def is_of_twin(self) -> bool:
        """Whether the finding comes from a twin and not from a check."""
        return self.origin in (FindingOrigin.TWIN, FindingOrigin.MODIFIED_TWIN)

    @property
    def awaits_quorum(self) -> bool:
        """Whether the finding follows from a cluster that has no quorum yet."""
        return self.because is not None and self.because.kind == NO_QUORUM

    @property
    def blocks_boot(self) -> bool:
        """Whether the problem would keep something from starting."""
        return self.breaks is FindingImpact.BOOT

    @property
    def predicts_loss(self) -> bool:
        """Whether something would not start, or a boot may give up waiting for one of the items."""
        return self.blocks_boot or (self.breaks is FindingImpact.DELAY and bool(self.items))

    @property
    def key(self) -> tuple[str, str]:
        """The check and target, which identify the finding across runs."""
        return self.check, self.target

    def accepted_by(self, accept: Collection[Acceptance], today: date) -> Acceptance | None:
        """Return the unexpired acceptance that covers this finding; a pass never has one.

        Entries with an ``item`` cover it only if together they name all of its items. The one that
        expires first is then returned.
        """
        if self.verdict is Verdict.PASS or self.check == OPEN_FAULT:
            return None
        entries = valid_acceptances(accept, self.key, today)
        if self.items and all(item in entries for item in self.items):
            return min((entries[item] for item in self.items), key=lambda entry: entry.until)
        if self.origin is FindingOrigin.UPGRADE and _FORMERLY_OTHER.match(self.path or ""):
            entries = valid_acceptances(accept, (_OTHER_SUBJECTS, self.target), today) | entries
        return entries.get(None)

    def is_touched_by(self, scope: frozenset[str] | None) -> bool:
        """Return whether the finding concerns a name in ``scope`` (``None``: the whole site)."""
        return scope is None or not scope.isdisjoint({self.target, *self.touches})

    def harms_act(self, act: PlannedOperation | None) -> bool:
        """Return whether the finding harms an operation; ``None`` means any operation."""
        return act is None or act.is_harmed(self.harms)


FINDINGS: TypeAdapter[tuple[Finding, ...]] = TypeAdapter(tuple[Finding, ...])
"""Serialises and validates stored findings; raises ``pydantic.ValidationError``."""


def valid_acceptances(
    accept: Iterable[Acceptance], key: tuple[str, str], today: date
) -> dict[str | None, Acceptance]:
    """Return the unexpired entries for a check and target, by item.

    A stored finding has a masked target if that has a secret, as a URL may.
    """
    check, target = key
    valid = [
        entry
        for entry in accept
        if entry.check == check and entry.until >= today
        if target in (entry.target, mask(entry.target))
    ]
    return {entry.item: entry for entry in reversed(valid)}


def deduplicate_findings(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Remove duplicate findings of the same check and target.

    Duplicates arise when a custom check has the name of a built-in one, often as an old copy of it.
    Findings that differ are all kept, except that a pass is kept only once, and only if all its
    duplicates passed too.
    """
    kept: dict[tuple[str, str], list[Finding]] = {}
    for finding in sorted(findings, key=lambda item: item.own is not None):
        kept.setdefault(finding.key, []).append(finding)
    return tuple(item for same in kept.values() for item in _distinct_findings(same))


def _distinct_findings(same: list[Finding]) -> Iterable[Finding]:
    wrong = {
        (item.verdict, item.problem, item.severity, item.harms, item.touches): item
        for item in reversed(same)
        if item.verdict is not Verdict.PASS
    }
    if wrong:
        return reversed(wrong.values())
    return [next((item for item in same if item.not_applicable is None), same[0])]


class AcceptedFinding(Record):
    """A finding that the user accepts until a date, with the reason."""

    finding: Finding
    reason: str
    until: date


class GoNoGoDecision(Record):
    """The GO or NO-GO decision for one operation (or in general), and the findings behind it.

    Attributes:
        verdict: Pass is GO, fail is NO-GO, and unproven is neither.
        blockers: Failed checks that block the operation.
        unseen: Unproven checks that would block it if they failed.
        warnings: Failed checks that do not block it.
        unread: Unproven checks that would at most be warnings.
        elsewhere: Findings that do not concern the operation.
        good: The number of checks that passed.
    """

    act: str | None
    verdict: Verdict
    blockers: tuple[Finding, ...]
    unseen: tuple[Finding, ...]
    warnings: tuple[Finding, ...]
    unread: tuple[Finding, ...]
    elsewhere: tuple[Finding, ...]
    accepted: tuple[AcceptedFinding, ...]
    good: int
    not_applicable: tuple[Finding, ...]

    @property
    def forbids_only_a_cold_start(self) -> bool:
        """Whether there are blockers, and all of them block only a cold start."""
        return {item.harms for item in self.blockers} == {("cold-start",)}

    @property
    def word(self) -> Literal["go", "no-go", "unproven"]:
        """The decision as ``go``, ``no-go`` or ``unproven``."""
        if self.verdict is Verdict.UNPROVEN:
            return "unproven"
        return "go" if self.verdict is Verdict.PASS else "no-go"


def decide(
    findings: Iterable[Finding], act: PlannedOperation | None, inventory: Inventory, today: date
) -> GoNoGoDecision:
    """Decide from the findings whether an operation is safe: GO, NO-GO or UNPROVEN.

    GO requires that at least one relevant check passed, and that no critical check that harms the
    operation failed or is unproven.

    - A critical failure that does not harm this operation is only a warning. A failed warning
      that does not harm it is unrelated.
    - An unproven check of warning severity never blocks. A critical check that needs the same data
      is unproven itself.
    - A node without a login is one gap, unless the operation depends on reading that node.
    - A finding that the inventory accepts is ignored until the acceptance expires. An expired
      acceptance has no effect, and is itself a finding.
    """
    scope = scope_of(act, inventory)
    for node in optional_nodes(inventory, act):
        findings = _with_one_gap(findings, node, inventory)
    accepted: list[AcceptedFinding] = []
    blockers: list[Finding] = []
    unseen: list[Finding] = []
    warnings: list[Finding] = []
    unread: list[Finding] = []
    elsewhere: list[Finding] = []
    holding: list[Finding] = []
    for finding in sorted(findings, key=_urgency_sort_key):
        acceptance = finding.accepted_by(inventory.accept, today)
        if finding.verdict is Verdict.PASS:
            holding.append(finding)
        elif acceptance is not None:
            kept = AcceptedFinding(
                finding=finding, reason=acceptance.reason, until=acceptance.until
            )
            accepted.append(kept)
        elif not finding.is_touched_by(scope):
            elsewhere.append(finding)
        elif not (finding.harms_act(act) or is_critical_failure(finding)):
            elsewhere.append(finding)
        elif finding.verdict is Verdict.UNPROVEN:
            (unseen if finding.severity is Severity.CRITICAL else unread).append(finding)
        elif finding.severity is Severity.CRITICAL and finding.harms_act(act):
            blockers.append(finding)
        else:
            warnings.append(finding)
    good = [finding for finding in holding if finding.not_applicable is None]
    verdict = Verdict.FAIL if blockers else Verdict.UNPROVEN if unseen else Verdict.PASS
    if verdict is Verdict.PASS and not any(item.is_touched_by(scope) for item in good):
        verdict = Verdict.UNPROVEN  # nothing that the operation affects was checked
    return GoNoGoDecision(
        act=str(act) if act else None,
        verdict=verdict,
        blockers=tuple(blockers),
        unseen=tuple(unseen),
        warnings=tuple(warnings),
        unread=tuple(unread),
        elsewhere=tuple(elsewhere),
        accepted=tuple(accepted),
        good=len(good),
        not_applicable=tuple(item for item in holding if item.not_applicable is not None),
    )


def _with_one_gap(findings: Iterable[Finding], node: str, inventory: Inventory) -> list[Finding]:
    """Replace what is unproven about a node without a login by one finding that blocks nothing."""
    is_appliance = node in appliances(inventory)
    reason = f"{node} has no login, so it is judged only by its probes and clients"
    gap = {
        "severity": Severity.WARNING,
        "problem": reason,
        "touches": (inventory.site,),
        "because": None,
        "fix": "",
    }
    skipped = {"verdict": Verdict.PASS, "not_applicable": reason}
    results = []
    for finding in findings:
        is_hidden = finding.because == ssh_none_cause(node) or (
            is_appliance and finding.target == node
        )
        if finding.verdict is Verdict.UNPROVEN and is_hidden:
            is_gap = finding.key == (MACHINE_IS_READ, node)
            results.append(finding.model_copy(update=gap if is_gap else skipped))
        else:
            results.append(finding)
    return results


def is_critical_failure(finding: Finding) -> bool:
    """Return whether a finding is critical and has failed, as opposed to being unproven."""
    return finding.verdict is Verdict.FAIL and finding.severity is Severity.CRITICAL


def downgrade_partial_decision(decision: GoNoGoDecision) -> GoNoGoDecision:
    """Downgrade GO to unproven, since a subset of the checks cannot approve an operation."""
    if decision.verdict is not Verdict.PASS:
        return decision
    return decision.model_copy(update={"verdict": Verdict.UNPROVEN})


def expired_acceptance_findings(inventory: Inventory, today: date) -> tuple[Finding, ...]:
    """Return a warning for each acceptance in the inventory that has expired."""
    return tuple(
        Finding(
            check="acceptance_has_not_expired",
            target=item.target,
            verdict=Verdict.FAIL,
            severity=Severity.WARNING,
            breaks=FindingImpact.VISIBILITY,
            claim="Accepted findings must be reviewed before their acceptance expires.",
            problem=f"the acceptance of {item.check} expired after {item.until} ({item.reason})",
            evidence=("inventory: accept",),
            fix="fix the finding, or give its entry in `accept:` a new date",
        )
        for item in inventory.accept
        if item.until < today
    )


def _urgency_sort_key(finding: Finding) -> tuple[bool | str, ...]:
    """Sort a lost quorum first, then by impact, and a reboot's losses before predictions."""
    critical = finding.severity is Severity.CRITICAL
    is_prediction = finding.check not in LOSS_CHECKS
    stops_dns = finding.check in _DNS_OUTAGES
    impact = (not finding.awaits_quorum, not (finding.blocks_boot or stops_dns), not critical)
    is_general = not (critical or finding.predicts_loss)
    return *impact, is_general, is_prediction, not stops_dns, finding.check, finding.target
