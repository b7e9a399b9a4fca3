"""Decide whether the second half of a reboot drill could run after the boot, without a person.

Secrets and logins are tested by a process that has what the second half will have: no terminal, no
ssh agent, and none of the shell's variables.
"""

import json
import os
import shlex
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from blackstart.drills.safety.guards.base import SafetyGuardContext
from blackstart.drills.safety.own_machine.abandoned import SECOND_HALF
from blackstart.drills.safety.own_machine.hazards import ELSEWHERE, needed_paths
from blackstart.drills.safety.own_machine.position import TIMEOUT_S
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, TimedOut
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.pace import paced, timeout_factor
from blackstart.runtime.invocation import inventory_file, module_command, sudo_password_command

VARIABLES = (
    *("HOME", "PATH", "LANG", "TZ", "PYTHONPATH", "SSL_CERT_FILE", "SSL_CERT_DIR"),
    *("REQUESTS_CA_BUNDLE", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME"),
    *("BLACKSTART_SLOWNESS", "BLACKSTART_STATE", "BLACKSTART_SUDO"),
)
"""The variables that the second half inherits. They are stored in its unit, so none is secret."""
ROOT, NOT_ROOT = "root", "not root"
UNIT_DIRECTORY = "/etc/systemd/system"
CHECK_S = paced(90.0)
_PATH_PROBLEMS = {
    "encrypted": "is encrypted until its owner logs in",
    "volatile": "may be erased at boot",
    "unmounted": "is on a file system that the boot does not mount",
}
_SH = ShellScriptFile(__file__)


def second_half_environment() -> dict[str, str]:
    """Return the environment in which the second half runs."""
    return {name: os.environ[name] for name in VARIABLES if name in os.environ}


def read_logins(site: SiteDrivers) -> dict[str, str]:
    """Return for each host with a login ``ROOT``, ``NOT_ROOT``, or why the login fails."""
    calls = {
        host: partial(site.runner.run, host, "id -u", timeout_s=TIMEOUT_S)
        for host in hosts_with_login(site.inventory)
    }
    results = gather(calls, workers=AT_ONCE, timeout_s=TIMEOUT_S * host_batch_count(site.inventory))
    return {
        host: str(result)
        if isinstance(result, DriverError)
        else (ROOT if result.stdout.split()[-1:] == ["0"] else NOT_ROOT)
        for host, result in results.items()
    }


def find_obstacles(request: SafetyGuardContext, machine: str) -> Iterator[str]:
    """Yield each reason why the second half could not run or judge. Raises ``DriverError``."""
    site = request.site
    if groups := ", ".join(site.inventory.never_down):
        yield f"nothing could watch `never_down` ({groups}) during the reboot; {ELSEWHERE}"
    if request.is_outlook or site.simulated:
        return
    run = partial(site.runner.run, machine, timeout_s=TIMEOUT_S)
    if not run(f"test -w {UNIT_DIRECTORY}").ok and read_logins(site).get(machine) == ROOT:
        yield f"{UNIT_DIRECTORY} is read-only, so no unit could continue the drill; {ELSEWHERE}"
    for volume in run(_SH("passphrases")).stdout.split():
        yield f"the boot waits for the passphrase of {volume}; give it a key file or a TPM"
    inventory = inventory_file() or ""
    paths = {Path(inventory).resolve(): "the inventory", **needed_paths(request)}
    for path, content in paths.items():
        if problem := _PATH_PROBLEMS.get(
            run(_SH("path", PATH=shlex.quote(str(path)))).stdout.strip()
        ):
            yield f"{content} ({path}) {problem}; move it to /opt, or on TrueNAS to /root"
    yield from _login_obstacles(site, machine, inventory)


def _login_obstacles(site: SiteDrivers, machine: str, inventory: str) -> Iterator[str]:
    timeout_s = CHECK_S * timeout_factor(machine)
    try:
        result = subprocess.run(
            module_command(SECOND_HALF, "--check", inventory),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            env=second_half_environment(),
            start_new_session=True,
            timeout=timeout_s,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise TimedOut(f"the test of the logins took more than {timeout_s:.0f} s") from None
    if result.returncode:
        yield result.stderr.strip().rpartition("\n")[2]
        return
    expected = read_logins(site) | {machine: ROOT}
    for host, login in json.loads(result.stdout.splitlines()[-1]).items():
        if login == NOT_ROOT and expected.get(host) == ROOT:
            command = sudo_password_command(host)
            yield f"sudo on {host} would need a password; store it with: {command}"
        elif login not in (ROOT, NOT_ROOT) and expected.get(host) in (ROOT, NOT_ROOT):
            yield (
                f"the login on {host} fails without your ssh agent or terminal ({login}); set "
                "`key:` under `ssh:` to a key without a passphrase"
            )
