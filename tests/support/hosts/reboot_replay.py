"""Replay the recorded reboots through the comparison, and print misses and false alarms."""

import argparse
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ruamel.yaml import YAML

from blackstart.observe.hoststate.diagnosing.assessment import assess
from tests.support.hosts.reboot_recordings import load
from tests.support.paths import ROOT

LABELS = YAML(typ="safe", pure=True).load(ROOT / "tests/corpus/labels.yaml")


@dataclass(frozen=True)
class Outcome:
    """The findings of one recording, and how they differ from its labels."""

    findings: list[str]
    misses: list[str]
    known_misses: list[str]
    false_alarms: list[str]


def replay(name: str, labels: Mapping[str, Any]) -> Outcome:
    """Judge the last read of a recording, and the warnings of each read that could end a wait."""
    before, afters, logs = load(name)
    results = [assess("host", before, after) for after in afters]
    last = results[-1].with_logs(logs)
    findings = [loss.reason for loss in last.losses]
    warnings = {
        warning.text
        for result in (last, *(result for result in results if not result.losses))
        for warning in result.warnings
    }

    def missing(patterns: list[str]) -> list[str]:
        return [text for text in patterns if not any(re.search(text, line) for line in findings)]

    def unexpected(lines: list[str], patterns: list[str]) -> list[str]:
        return [line for line in lines if not any(re.search(text, line) for text in patterns)]

    lost, known = labels.get("lost", []), labels.get("known_misses", [])
    alarms = unexpected(findings, [*lost, *known])
    alarms += unexpected(sorted(warnings), [*labels.get("warnings", []), *known])
    return Outcome(findings, missing(lost), missing(known), alarms)


def main() -> int:
    """Print the outcome of each recording. Return 1 for a new miss or a false alarm."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", default=[*LABELS])
    parser.add_argument("-v", "--verbose", action="store_true", help="print every finding")
    options = parser.parse_args()
    if unknown := [name for name in options.names if name not in LABELS]:
        parser.error(f"labels.yaml has no recording named {unknown[0]}")
    totals = dict.fromkeys(("findings", "misses", "known_misses", "false_alarms"), 0)
    for name in options.names:
        for kind, lines in vars(replay(name, LABELS[name])).items():
            totals[kind] += len(lines)
            for line in lines if options.verbose or kind != "findings" else ():
                print(f"{name}: {kind.replace('_', ' ')}: {line}")
    counts = (f"{kind.replace('_', ' ')}: {count}" for kind, count in totals.items())
    print(f"recordings: {len(options.names)}", *counts, sep=", ")
    return int(bool(totals["misses"] or totals["false_alarms"]))


if __name__ == "__main__":
    raise SystemExit(main())
