"""One drift with a drill, a healthy site, and records of how its replay may go."""

from typing import Any

from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.practice.replay.known_names import ValidIncidentNames
from blackstart.practice.replay.loading import IncidentReplayCase
from blackstart.practice.replay.model import ConfigDrift
from blackstart.practice.replay.records import ReplayDrillResult, ReplayRecord, ReplayVerifyResult
from tests.support.paths import ROOT
from tests.support.sites.rack_inventory import RACK

KNOWN = ValidIncidentNames.collect_names(ROOT / "checks", ROOT / "scenarios", RACK)
EFI = ("uefi_guest_has_its_efi_disk", "k3s1")
ONBOOT = ("guest_starts_with_its_node", "app1")
BOOTS, ANSWERS = ("guests-boot", "k3s1"), ("services-answer", "k3s1-api")


def claim(key: tuple[str, str]) -> dict[str, str]:
    return {"check": key[0], "target": key[1]}


def promise(key: tuple[str, str]) -> dict[str, str]:
    return {"promise": key[0], "target": key[1]}


def document(**changes: Any) -> dict[str, Any]:
    """The file of k3s1's EFI disk is gone; drilled by a reboot."""
    whole: dict[str, Any] = {
        "changes": "the EFI disk is gone",
        "apply": [{"host": "pve1", "run": "break"}],
        "before": "reboot:pve1",
        "decision": "no-go",
        "red": [claim(EFI)],
        "drill": {
            "scenario": "test_node_reboot.py::test_node_reboot[pve1]",
            "red": [promise(BOOTS)],
            "follows": [promise(ANSWERS)],
        },
        "fix": [{"host": "pve1", "run": "mend"}, {"host": "maas", "run": "mend that, too"}],
    }
    return {key: value for key, value in {**whole, **changes}.items() if value is not None}


def case(**changes: Any) -> IncidentReplayCase:
    return IncidentReplayCase("gone", "efi", ConfigDrift.model_validate(document(**changes)))


HARMLESS = {"red": None, "drill": None, "fix": None, "decision": "go"}


def finding(key: tuple[str, str], verdict: Verdict = Verdict.FAIL, **changes: Any) -> Finding:
    found = {
        **{"check": key[0], "target": key[1], "verdict": verdict, "claim": "It is."},
        **{"severity": Severity.CRITICAL, "breaks": FindingImpact.BOOT, "problem": "it is not"},
    }
    return Finding(**{**found, **changes})


def verified(
    *wrong: Finding, decision: str | None = None, good: Any = (EFI, ONBOOT), **changes: Any
) -> ReplayVerifyResult:
    """What verify said: all is good but for this."""
    keys = {item.key for item in wrong}
    critical = any(item.severity is Severity.CRITICAL for item in wrong)
    whole: dict[str, Any] = {
        **{"wrong": wrong, "accepted": (), "not_applicable": ()},
        "decision": decision or ("no-go" if critical else "go"),
        "good": tuple(key for key in good if key not in keys),
    }
    return ReplayVerifyResult(**{**whole, **changes})


def drilled(refused: tuple[str, ...] = (), **verdicts: str) -> ReplayDrillResult:
    """Judgements by ``promise__target``, with hyphens as underscores in the promise."""
    judged = tuple(
        Judgement(
            name=key.partition("__")[0].replace("_", "-"),
            target=key.partition("__")[2].replace("_", "-"),
            verdict=Verdict(verdict),
            reason="so it was",
        )
        for key, verdict in verdicts.items()
    )
    return ReplayDrillResult(verdict=Verdict.FAIL, reason="", refused=refused, judged=judged)


FELL = {
    "guests_boot__k3s1": "fail",
    "services_answer__k3s1_api": "fail",
    "guests_boot__maas": "pass",
}


def record(**changes: Any) -> ReplayRecord:
    """A replay in which all was as expected."""
    whole: dict[str, Any] = {
        **{"incident": "gone", "drift": "efi", "done": "x", "took_s": 300.0},
        "before": verified(finding(EFI)),
        "drill": drilled(**FELL),
        "after": verified(),
    }
    return ReplayRecord(**{**whole, **changes})


WELL = verified()
