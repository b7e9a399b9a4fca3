"""The code that is mutated, and the tests that run against it."""

AREAS = {
    "verdict": (
        "model/results/verdict.py",
        "model/results/finding.py",
        "model/results/verify_result.py",
        "observe/suites/judge.py",
        "checking/accepted_failures.py",
        *(f"verification/{it}.py" for it in ("run", "record", "evidence", "recall", "status")),
        *(f"verification/{it}.py" for it in ("reboots", "losses", "neighbours", "boot_summary")),
        "observe/hoststate/recovery.py",
        "invariants/*.py",
        "drills/engine/judging.py",
        *(f"hoststate/{it}.py" for it in ("compare", "comparison", "assessment", "tolerances")),
        "hoststate/subjects/*.py",
        *(f"twin/{it}.py" for it in ("judge", "comparison", "findings", "hosted")),
    ),
    "consent": ("drills/safety/guard.py", "safety/guards/*.py", "model/site/consents.py"),
    "undo": (
        *(f"safety/{it}.py" for it in ("journal", "deadman", "open_faults")),
        *("model/faults/undo.py", "model/faults/deadman.py", "drills/faults/planned_undo.py"),
        *("drills/engine/rollback.py", "drills/engine/recover.py"),
    ),
}
"""Glob patterns below ``blackstart/``."""

TESTS = (
    *(f"unit/{it}/test_*.py" for it in ("safety", "invariants", "verification", "hoststate")),
    *(f"unit/{it}/test_*.py" for it in ("hoststate/*", "drill", "faults", "model")),
    *(f"unit/twin/test_{it}*.py" for it in ("judge", "trial", "comparison", "lacks", "verdict")),
    *(f"unit/cli/test_{it}.py" for it in ("decision", "recover", "verify")),
    *(f"unit/upgrades/test_{it}.py" for it in ("system_state", "verify_upgrade")),
    "unit/verify/automation/test_watch.py",
    "unit/observe/suites/test_judge.py",
    "unit/copies/twin/test_findings.py",
    "unit/copies/twin/test_coverage.py",
    "unit/drivers/switches/test_guards.py",
    *(f"unit/twin/guests/test_{it}.py" for it in ("appliance_judge", "hypervisor")),
    "unit/copies/twin/site/test_first_boot.py",
    *(f"simulation/test_{it}.py" for it in ("cases", "recover_released")),
)
"""Glob patterns below ``tests/``. Only the fast tests in these files run."""
