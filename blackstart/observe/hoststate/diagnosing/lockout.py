"""Explain a host that is up, but refuses a login that worked before its boot."""

from blackstart.model.results.cause import LOCKED_OUT, FindingRootCause
from blackstart.model.results.fixes import Fix, join_fixes
from blackstart.observe.hoststate.model import FailedCheck, HostState
from blackstart.observe.hoststate.service_fixes import system_units

LOCKOUT_CHECKS = ("own_name_is_an_address_of_its_own", "ssh_login_survives_a_reboot")
"""The checks that fail if sshd would refuse the login after the next boot."""
_PVE_CLUSTER = "pve-cluster.service"


def predicted_lockouts(before: HostState) -> list[FailedCheck]:
    """Return the checks that had predicted a refused login."""
    return [check for check in before.failed_checks if check.name in LOCKOUT_CHECKS]


def explain_lockout(host: str, user: str, before: HostState) -> FindingRootCause:
    """Return the probable cause of the refusal, and what to do on the host's console."""
    problem = f"{host} is up, but refuses the login as {user} that worked before"
    step = f"run `journalctl -b -t sshd -t sshd-session`, and check the authorized_keys of {user}"
    # Proxmox VE replaces root's authorized_keys with a link into /etc/pve.
    if user == "root" and _PVE_CLUSTER in system_units(before):
        problem += (
            "; pve-cluster has probably failed, and root's authorized_keys is a link into its "
            "/etc/pve"
        )
        step = "run `journalctl -b -u pve-cluster`, correct the cause, and reboot"
    predictions = predicted_lockouts(before)
    for check in predictions:
        problem += f"; the check {check.name} had failed: {check.problem}"
    if fixes := join_fixes(check.fix for check in predictions):
        step = f"{fixes}; then reboot"
    fix = Fix.advice(f"log in on the console of {host}: {step}")
    return FindingRootCause(host, problem, fix, LOCKED_OUT)
