"""The program that tests ssh and sudo for a schedule, in the environment of its timer.

    python -m blackstart.cli.timer_logins INVENTORY AGENT [TARGET]...

It prints a ``DrillPrecheckResult``. The ``TARGET`` hosts are those that the drills change.
``AGENT`` is the socket of the user's ssh agent, or empty.
"""

import os
import shlex
import sys
from collections.abc import Collection
from contextlib import closing
from functools import partial
from pathlib import Path

from paramiko import PasswordRequiredException

from blackstart.connect.access import SUDO_S, local_sudo, ssh_target
from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.ssh.keys import DEFAULT_KEYS, find_locked_keys
from blackstart.drivers.ssh.refusals import KeyRefused, LoginRefused
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.sudo import RootAccessMode
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, UsageError
from blackstart.loader.inventory import load
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.model.results.schedule_outlook import DrillPrecheckResult, RunRefusalReason
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import SshAccess, ssh_command
from blackstart.observe.collect.local_machine import local_nodes
from blackstart.runtime.invocation import repeating_options, sudo_password_command
from blackstart.runtime.redaction import mask_record
from blackstart.ui.terminal import echo

_SUDO_PROBLEMS = {
    RootAccessMode.NEEDS_PASSWORD: "needs a password, which a timer cannot type",
    RootAccessMode.WRONG_PASSWORD: "rejects the stored password",
}


def check_logins(inventory: Inventory, agent: str, targets: Collection[str]) -> DrillPrecheckResult:
    """Test each login. sudo is an obstacle only on ``targets``, and gets a note elsewhere."""
    results = _test_logins(inventory, hosts_with_login(inventory))
    if agent:  # a refused key must not hide a problem with sudo
        os.environ["SSH_AUTH_SOCK"] = agent
        refused = [host for host, result in results if isinstance(result, str)]
        results += _test_logins(inventory, refused)
    obstacles, notes = [], []
    for host, result in results:
        if isinstance(result, str):
            obstacles.append(RunRefusalReason(key=f"{host} login", text=result))
        elif isinstance(result, DriverError):  # the host may be back in time
            notes.append(f"a login could not be tested: {result}")
        elif problem := _SUDO_PROBLEMS.get(result):
            command = sudo_password_command(host)
            if host in targets:
                text = f"sudo on {host} {problem}; store it: {command}"
                obstacles.append(RunRefusalReason(key=f"{host} sudo", text=text))
            else:
                notes.append(f"sudo on {host} {problem}; to read that host as root: {command}")
    return DrillPrecheckResult(obstacles=tuple(obstacles), notes=tuple(notes))


def _test_logins(
    inventory: Inventory, hosts: Collection[str]
) -> list[tuple[str, RootAccessMode | str | DriverError]]:
    here = local_nodes(inventory)
    tests = {host: partial(_test_login, inventory, host, is_local=host in here) for host in hosts}
    timeout_s = 2 * SUDO_S * host_batch_count(inventory)
    return [*gather(tests, workers=AT_ONCE, timeout_s=timeout_s).items()]


def _test_login(inventory: Inventory, host: str, *, is_local: bool) -> RootAccessMode | str:
    """Return how a login becomes root, or why it cannot work. Raises ``DriverError``."""
    access = inventory.ssh_of(host) or SshAccess()
    address = str((inventory.nodes.get(host) or inventory.guests[host]).address)
    if (access.sudo_password or "").startswith("env:"):  # that is an obstacle of its own
        access = access.model_copy(update={"sudo": False})
    try:
        if is_local:
            local = LocalCommandRunner([host], SshRunner({}), local_sudo(access))
            return local.privilege(host, timeout_s=SUDO_S)
        target = ssh_target(access, address, (host, f"{host}.{inventory.domain}"))
        with closing(SshRunner({host: target})) as runner:
            runner.run(host, "true", timeout_s=SUDO_S)
            return runner.privilege(host, timeout_s=SUDO_S)
    except (LoginRefused, UsageError) as error:
        if isinstance(error, KeyRefused) or isinstance(error.__cause__, PasswordRequiredException):
            return f"a timer has no ssh agent, and {_explain_key(host, access, address)}"
        return str(error)


def _explain_key(host: str, access: SshAccess, address: str) -> str:
    """Say why a login fails without an ssh agent, and how to fix that."""
    references = [*filter(None, (access.key, *access.more_keys))] or reversed(DEFAULT_KEYS)
    keys = [Path(reference.removeprefix("file:")).expanduser() for reference in references]
    key = shlex.quote(str(keys[0]))
    if locked := find_locked_keys(keys):
        key = shlex.quote(str(locked[0]))
        return (
            f"{key} has a passphrase; set `key:` in `ssh:` to a key without one, or remove the "
            f"passphrase: ssh-keygen -p -N '' -f {key}"
        )
    if access.jump or keys[0].suffix == ".pub":
        return f"cannot log in to {host}; set each `key:` of its login to a private key's file"
    login = access.model_copy(update={"key": None, "more_keys": ()})
    install = ssh_command(login, address, "ssh-copy-id", "-i", str(keys[0]))
    create = "" if keys[0].exists() else f"[ -f {key} ] || ssh-keygen -t ed25519 -N '' -f {key}; "
    return f"{host} accepts none of your key files; install one: {create}{install}"


if __name__ == "__main__":
    with repeating_options(inventory=sys.argv[1]):
        outlook = check_logins(load(Path(sys.argv[1])), sys.argv[2], sys.argv[3:])
    echo(mask_record(outlook.model_dump_json()))
