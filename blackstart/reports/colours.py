"""The rich style of each verdict."""

from blackstart.model.results.verdict import Verdict

COLOURS = {Verdict.PASS: "bold green", Verdict.FAIL: "bold red", Verdict.UNPROVEN: "bold yellow"}
