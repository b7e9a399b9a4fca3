"""Findings of sample sites, for tests of the output of ``verify``."""

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from tests.support.verify.sample_findings import finding

LONG = "a-guest-with-a-name-of-sixty-three-letters-as-host-names-may-be"
AWAY = FindingRootCause("pve2", "pve2 does not answer (ssh: connection refused)", "switch pve2 on")
GUESTS = tuple(f"vm{number}" for number in range(30))


def wrong(
    number: int, verdict: Verdict = Verdict.FAIL, name: str = "vm", **more: object
) -> Finding:
    """A finding with a problem and a fix of ordinary length."""
    problem = f"{name}{number} would stay off, and so would all that waits for it " * (number % 4)
    body = {"check": f"check_{number}_of_many", "problem": problem, "fix": f"qm set {number} --x"}
    return finding(f"{name}{number}", verdict, **(body | more))


def well() -> list[Finding]:
    return [finding(name, check=f"check_{number}") for name in GUESTS for number in range(20)]


def host_away() -> list[Finding]:
    return well() + [wrong(number, Verdict.UNPROVEN, because=AWAY) for number in range(84)]


def forty_different() -> list[Finding]:
    kinds = [
        {},
        {"severity": "warning"},
        {"verdict": Verdict.UNPROVEN},
        {"verdict": Verdict.UNPROVEN, "because": FindingRootCause("x", "x " * 300, "y " * 300)},
        {"verdict": Verdict.UNPROVEN, "severity": "warning"},
    ]
    return [wrong(number, **(kinds[number % 5])) for number in range(40)]  # type: ignore[arg-type]


def long_names() -> list[Finding]:
    return [
        wrong(number, name=LONG, fix=f"qm set {number} --name {LONG} --description {LONG * 3}")
        for number in range(9)
    ] + [wrong(number, Verdict.UNPROVEN, name=f"{LONG}.{LONG}.{LONG}.") for number in range(9)]


SITES = {
    "thirty guests and nothing wrong": (well(), "lab", GUESTS),
    "a host away": (host_away(), "lab", GUESTS),
    "forty different findings": (forty_different(), "lab", GUESTS),
    "long names": (long_names(), LONG, tuple(f"{LONG}-{name}" for name in GUESTS)),
}
