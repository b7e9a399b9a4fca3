"""Many findings with one cause: one line for a person, every finding as data."""

import socket
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import Unreachable
from blackstart.model.results.cause import (
    FindingRootCause,
    first_cause_if_all_known,
    offline_node_cause,
    storage_not_active_cause,
)
from blackstart.model.results.finding import FINDINGS, Finding, decide
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.without_ssh import LOGIN, WITHOUT_SSH
from blackstart.reports.verify import VerifyReport, document, explain_finding, lines, sort_findings
from tests.support.verify.sample_findings import GUEST, INVENTORY, NODE, OTHER, TODAY, finding


def refused(host: str, runner: SshRunner) -> Unreachable:
    """What the driver says of a host that cannot be read."""
    with pytest.raises(Unreachable) as error:
        runner.run(host, "true", timeout_s=5)
    return error.value


def closed(host: str) -> Unreachable:
    return refused(host, SshRunner({}, {host}))


def away(host: str, directory: Path) -> Unreachable:
    """Nobody listens there."""
    known = directory / "known_hosts"
    known.touch()
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    return refused(host, SshRunner({host: SshTarget("127.0.0.1", port, "root", None, known)}))


def unseen(target: str, error: Unreachable, check: str = "root_is_writable") -> Finding:
    text = f"ssh {target}: {error}"
    return finding(target, Verdict.UNPROVEN, problem=text, check=check, because=error.because)


def told(
    found: list[Finding], *, everything: bool = False, new: frozenset[Any] = frozenset()
) -> list[str]:
    """What a person reads, a line each, with its word."""
    decision = decide(found, None, INVENTORY, TODAY)
    whole = VerifyReport(decision, sort_findings(decision, found), "lab", None, new)
    return [f"{label} {text}" for label, text, _ in lines(whole, everything=everything)]


SEALED = [unseen(NODE, closed(NODE), f"check_{number}") for number in range(31)]
HIDDEN = "unproven {} is not inspected (`ssh: none` in the inventory): {} unproven (such as #{})"


def test_unproven_checks_of_one_inaccessible_host_are_one_line_with_a_fix() -> None:
    said = told([*SEALED, finding(GUEST)])
    place = said.index(HIDDEN.format(NODE, "31 checks", 1))
    assert said[place + 1].strip() == f"inspect: {LOGIN}"
    assert sum(line.startswith("unproven") for line in said) == 1


def test_advice_to_declare_a_login_is_printed_on_a_crowded_screen() -> None:
    details = {"problem": "the address could not be read. " * 9, "fix": "allow a login. " * 12}
    results = [
        (Verdict.UNPROVEN, "critical"),
        (Verdict.UNPROVEN, "warning"),
        (Verdict.FAIL, "warning"),
    ]
    others = [
        finding(GUEST, verdict, check=f"other_{number}", severity=severity, **details)
        for number, (verdict, severity) in enumerate(results * 4)
    ]
    second_host = [unseen(OTHER, closed(OTHER), f"check_{number}") for number in range(31)]
    assert LOGIN in "\n".join(told([*SEALED, *second_host, *others]))


def test_report_prints_one_line_per_inaccessible_host_and_counts_its_guests_checks_there() -> None:
    behind = finding(GUEST, Verdict.UNPROVEN, check="mounts", because=closed(NODE).because)
    found = [unseen(NODE, closed(NODE)), behind, unseen(OTHER, closed(OTHER))]
    said = [line for line in told(found) if line.startswith("unproven")]
    assert [line.partition(" is not")[0] for line in said] == [
        f"unproven {NODE}",
        f"unproven {OTHER}",
    ]
    assert "2 checks unproven" in said[0]


def test_checks_of_an_unreachable_host_print_as_one_line_and_one_new_finding(
    tmp_path: Path,
) -> None:
    error = away(OTHER, tmp_path)
    found = [unseen(OTHER, error, f"check_{number}") for number in range(84)]
    said = told([*found, finding(GUEST)], new=frozenset(item.key for item in found))
    line = f"unproven {OTHER} does not answer (ssh: connection refused): 84 checks unproven"
    (place,) = (at for at, text in enumerate(said) if text.startswith(line))
    assert f"console of {OTHER}" in said[place + 1]
    assert "start sshd" in said[place + 1]
    assert f"history new findings since the last run: {OTHER}" in said


def test_all_option_prints_checks_with_a_common_cause_individually_instead_of_grouped() -> None:
    said = [line for line in told(SEALED, everything=True) if line.startswith("unproven")]
    assert len(said) == 31
    assert all(WITHOUT_SSH in line for line in said)


def test_json_report_lists_checks_with_a_common_cause_individually_with_cause_and_fix() -> None:
    kept = FINDINGS.validate_json(FINDINGS.dump_json(tuple(SEALED)))  # as pytest hands them over
    decision = decide(kept, None, INVENTORY, TODAY)
    plain = document(decision, sort_findings(decision, kept), "lab", "now")
    assert [item["because"]["name"] for item in plain["findings"]] == [NODE] * 31
    assert plain["decision"] == "unproven"
    shown = dict(explain_finding(plain["findings"][0], "now"))
    assert (shown["cause"], shown["inspect"]) == (SEALED[0].because.problem, LOGIN)
    alone = document(decision, [finding(GUEST)], "lab", "now")
    assert "because" not in alone["findings"][0]


def test_unproven_check_with_a_different_cause_is_printed_outside_the_grouped_line() -> None:
    other = finding(OTHER, Verdict.UNPROVEN, problem=f"{NODE} does not answer", check="other")
    said = told([*SEALED, other, finding(GUEST)])
    assert f"unproven #32 other [{OTHER}]: {NODE} does not answer" in said
    assert HIDDEN.format(NODE, "31 checks", 1) in said


def test_ssh_and_cluster_failures_of_one_unreachable_host_print_as_one_line(tmp_path: Path) -> None:
    """ssh does not answer, the cluster has it offline, and a check is red for it."""
    error = away(OTHER, tmp_path)
    found = [
        unseen(OTHER, error),
        finding(OTHER, Verdict.FAIL, check="node_is_online", because=offline_node_cause(OTHER)),
        finding(GUEST, Verdict.UNPROVEN, because=offline_node_cause(OTHER)),
        finding(NODE, Verdict.UNPROVEN, check="a", because=offline_node_cause(OTHER)),
    ]
    said = [line for line in told(found) if OTHER in line and "inspect:" not in line]
    problem = f"blocker {OTHER} does not answer (ssh: connection refused)"
    assert said == [f"{problem}: 1 check failed, 3 unproven (such as #1)"]


def test_nine_failures_caused_by_one_inactive_storage_print_as_one_line_with_one_fix() -> None:
    cause = storage_not_active_cause("nas")
    found = [
        finding(f"vm{number}", Verdict.FAIL, because=cause, problem="no", fix="mount it")
        for number in range(9)
    ]
    said = told([*found, finding("vm9", Verdict.FAIL, problem="off")])
    assert "blocker storage nas is not active: 9 checks failed (such as #1)" in said
    assert f" {'  inspect: '}{cause.fix}" in said
    assert any(line.startswith("blocker #10 ") for line in said)


def test_single_failed_check_prints_its_own_message_instead_of_a_group_summary() -> None:
    alone = finding(
        GUEST, Verdict.FAIL, because=storage_not_active_cause("nas"), problem="it would not start"
    )
    assert f"blocker #1 guest_starts_with_its_node [{GUEST}]: it would not start" in told([alone])


def test_findings_have_no_common_cause_when_any_of_them_lacks_a_cause() -> None:
    one, two = FindingRootCause("a", "a is away"), FindingRootCause("b", "b is away")
    assert first_cause_if_all_known([one, two]) == one
    assert first_cause_if_all_known([one, None]) is None
    assert first_cause_if_all_known([]) is None


def test_grouping_unproven_checks_by_cause_keeps_the_overall_verdict_unproven() -> None:
    decision = decide(SEALED, None, INVENTORY, TODAY)
    assert decision.word == "unproven"
    assert len(decision.unseen) == 31
