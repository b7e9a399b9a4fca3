"""Build the running tasks that make a guard refuse a drill."""

from blackstart.model.snapshots.precondition_facts import RunningProxmoxTask


def task(kind: str, subject: str = "101") -> RunningProxmoxTask:
    return RunningProxmoxTask(kind=kind, node="a2", subject=subject, user="root@pam")
