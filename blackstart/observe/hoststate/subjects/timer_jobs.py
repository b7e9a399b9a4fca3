"""Judge a timer's job whose latest run has failed."""

from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import SystemdUnit
from blackstart.observe.hoststate.subject_base import status_command


def add_failed_job(comparison: HostStateChangesBuilder, name: str, unit: SystemdUnit) -> None:
    """Record a job that had not failed in the earlier state.

    It is a loss only if it is one of the owner's own, and its run began when a drill's fault was
    over: an interrupted run may have left a lock file, for example.
    """
    fault, text = comparison.rules.fault, f"the timer job {name} has failed"
    if fault is None or comparison.rebooted or unit.attempt_s is None or not unit.local:
        comparison.notes.append(text)
    elif comparison.after.taken_at - unit.attempt_s <= fault.recovered_at:
        text += " during the fault, and has not run since"
        comparison.add_warning("units", text, name, fix=status_command(name))
    else:
        text += " in a run that began after the fault had ended"
        comparison.add_loss("units", text, status_command(name), name, after="failed")
