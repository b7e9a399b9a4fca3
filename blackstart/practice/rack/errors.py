"""Errors of the rack: one sentence and its remedy, shown unchanged.

RackError
├── RackPrerequisiteError  the host cannot run a rack, or the call is wrong (exit code 2)
└── RackMachineError       a machine did not do what it was told, or not in time (exit code 1)
"""

from blackstart.errors import BlackstartError


class RackError(BlackstartError):
    """Base of all errors that the rack's command line shows to a person."""

    def __init__(self, problem: str, remedy: str = "") -> None:
        super().__init__(problem)
        self.problem = problem
        self.remedy = remedy

    def __str__(self) -> str:
        return f"{self.problem}\n  fix: {self.remedy}" if self.remedy else self.problem


class RackPrerequisiteError(RackError):
    """This computer lacks a requirement of the rack, or another rack is running."""

    exit_code = 2


class RackMachineError(RackError):
    """A machine did not do what was asked, or not in time."""
