"""The code that is mutated, and the tests that run against it."""


def _modules(directory: str, *names: str) -> list[str]:
    return [f"{directory}/{name}.py" for name in names]


def _tests(directory: str, *names: str) -> list[str]:
    return [f"{directory}/test_{name}.py" for name in names]


AREAS = {
    "verdict": (
        *_modules("model/results", "verdict", "finding", "verify_result"),
        "observe/suites/judge.py",
        "checking/accepted_failures.py",
        *_modules("verify/verification", "run", "record", "evidence", "open_failures", "status"),
        *_modules("verify/verification", "reboots", "losses", "neighbours", "boot_summary"),
        *_modules(
            "drills", "invariants/*", "engine/judging", "engine/settling", "engine/fault_proofs"
        ),
        *_modules(
            "observe/hoststate",
            "comparing/compare",
            "changes_builder",
            "diagnosing/assessment",
            "comparing/tolerances",
        ),
        *_modules("observe/hoststate", "waiting/wait_policy", "subjects/*"),
        *_modules("copies/twin", "judge", "comparison", "findings", "hosted"),
    ),
    "consent": (
        *_modules("drills", "safety/guard", "safety/guards/*", "engine/duration_limit"),
        *_modules("observe/services", "consent", "roles"),
        "model/site/consents.py",
    ),
    "undo": (
        *_modules("drills/safety", "journal", "deadman", "open_faults"),
        *_modules("model/faults", "undo", "deadman"),
        *_modules("drills", "faults/planned_undo", "engine/rollback", "engine/recover"),
        "drills/faults/restore/*.py",
    ),
    "agent": ("observe/hoststate/agent/*.py",),
}
"""Glob patterns below ``blackstart/``."""

TESTS = (
    "unit/drills/*/test_*.py",
    "unit/model/**/test_*.py",
    "unit/observe/hoststate/**/test_*.py",
    "unit/verify/verification/test_*.py",
    *_tests("unit/cli", "decision", "recover", "verify"),
    *_tests("unit/predict/upgrades", "system_state", "verify_upgrade"),
    "unit/verify/automation/test_watch.py",
    "unit/observe/suites/test_judge.py",
    "unit/drivers/switches/test_guards.py",
    *_tests("unit/copies/twin", "judge*", "trial", "comparison*", "lacks", "verdict"),
    *_tests("unit/copies/twin", "findings", "coverage"),
    *_tests("unit/copies/twin/guests", "appliance_judge", "hypervisor"),
    "unit/copies/twin/site/test_first_boot.py",
    *_tests("simulation", "cases", "consent_limits", "left_behind", "recover_released"),
    *_tests("unit/observe/services", "choice", "identity"),
)
"""Glob patterns below ``tests/``. The fast and the extended tests in these files run."""
