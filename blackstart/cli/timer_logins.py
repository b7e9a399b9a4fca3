"""The program that tests ssh and sudo for a schedule, in the environment of its timer.

    python -m blackstart.cli.timer_logins INVENTORY [TARGET]...

It prints a ``DrillPrecheckResult``. The ``TARGET`` hosts are those that the drills change.
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Collection
from contextlib import closing
from functools import partial
from pathlib import Path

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
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.redaction import mask_record
from blackstart.ui.terminal import echo

_SUDO_PROBLEMS = {
    RootAccessMode.NEEDS_PASSWORD: "needs a password, which a timer cannot type",
    RootAccessMode.WRONG_PASSWORD: "rejects the stored password",
}


def check_logins(file: Path, targets: Collection[str]) -> DrillPrecheckResult:
    """Test each login. sudo is an obstacle only on ``targets``, and else gets a note."""
    inventory = load(file)
    here = local_nodes(inventory)
    tests = {
        host: partial(_test_login, inventory, host, is_local=host in here)
        for host in hosts_with_login(inventory)
    }
    results = gather(tests, workers=AT_ONCE, timeout_s=2 * SUDO_S * host_batch_count(inventory))
    obstacles, notes = [], []
    for host, result in results.items():
        if isinstance(result, str):
            obstacles.append(RunRefusalReason(key=f"{host} login", text=result))
        elif isinstance(result, DriverError):  # the host may be back in time
            notes.append(f"a login could not be tested: {result}")
        elif problem := _SUDO_PROBLEMS.get(result):
            command = blackstart_command(
                f"inventory sudo-password {shlex.quote(host)}", inventory=file
            )
            if host in targets:
                text = f"sudo on {host} {problem}; store it: {command}"
                obstacles.append(RunRefusalReason(key=f"{host} sudo", text=text))
            else:
                notes.append(f"sudo on {host} {problem}; to read that host as root: {command}")
    return DrillPrecheckResult(obstacles=tuple(obstacles), notes=tuple(notes))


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
    except KeyRefused as error:
        if access.jump:  # any hop may have refused its key
            return (
                f"{error}; a timer has no ssh agent, so each hop needs a key without a passphrase"
            )
        return f"{host} accepts no key that a timer can use; {_key_remedy(access, address)}"
    except (LoginRefused, UsageError) as error:
        return str(error)


def _key_remedy(access: SshAccess, address: str) -> str:
    """Say how to make a login work without an ssh agent."""
    references = [*filter(None, (access.key, *access.more_keys))] or reversed(DEFAULT_KEYS)
    keys = [Path(reference.removeprefix("file:")).expanduser() for reference in references]
    if locked := find_locked_keys(keys):
        command = shlex.join(["ssh-keygen", "-p", "-N", "", "-f", str(locked[0])])
        return f"give `key:` in `ssh:` a key without a passphrase, or remove this one's: {command}"
    if keys[0].suffix == ".pub":
        return "`key:` in `ssh:` selects a key in your agent; give it a key file instead"
    key = shlex.quote(str(keys[0]))
    login = access.model_copy(update={"key": None, "more_keys": ()})
    install = ssh_command(login, address, "ssh-copy-id", "-i", str(keys[0]))
    create = "" if keys[0].exists() else f"[ -f {key} ] || ssh-keygen -t ed25519 -N '' -f {key}; "
    return f"it has no ssh agent, so install a key file: {create}{install}"


if __name__ == "__main__":
    echo(mask_record(check_logins(Path(sys.argv[1]), sys.argv[2:]).model_dump_json()))
