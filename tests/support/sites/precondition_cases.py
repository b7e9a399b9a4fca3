"""Changes to a recorded site that affect the preconditions of an operation."""

UPS = {"ups": {"host": "pve2", "name": "big"}}


def task(kind, node, log=None, subject="101"):
    entry = {"type": kind, "node": node, "id": subject, "user": "root@pam", "upid": "UPID:1"}
    logs = {f"nodes/{node}/tasks/UPID:1/log": [{"n": 1, "t": log}]} if log else {}
    return {"cluster/tasks": [entry], **logs}


def backup(node, storage):
    return task("vzdump", node, f"INFO: starting new backup job: vzdump 101 --storage {storage}")


def on(host, **sections):
    return {"host_sections": {host: sections}}


def never_down(*members):
    return {"never_down": {"names": {"any_of": list(members)}}}
