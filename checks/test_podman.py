"""Check that Podman's containers start again after a reboot.

Reads ``podman inspect`` (as each user), tmpfiles.d and /var/lib/systemd/linger.
"""

from collections.abc import Iterator

import pytest

from blackstart.checking import BootFactsByHost, HostBootView
from blackstart.facts import PodmanContainer
from blackstart.helpers.boot import enable_linger, enable_units
from blackstart.helpers.docker import STARTS_STOPPED_CONTAINERS
from blackstart.helpers.findings import Fix, join_fixes

pytestmark = pytest.mark.check


def _starts_at_boot(item: PodmanContainer) -> bool:
    return item.lingers and (bool(item.by) or item.restart_policy in item.started_again)


def _autostart_fixes(container: PodmanContainer) -> Iterator[Fix]:
    """Yield the fixes that make this container start at boot."""
    if not container.lingers:
        yield enable_linger(str(container.owner))
    if container.by or container.restart_policy in container.started_again:
        return
    if container.restart_policy != "always":
        yield Fix.advice(f"give {container.name} the restart policy always, or a quadlet")
    if "always" in container.started_again:
        return
    if container.owner == 0:
        yield enable_units("podman-restart.service").as_advice(STARTS_STOPPED_CONTAINERS)
    else:
        yield Fix.advice(f"user {container.owner} must enable the user unit podman-restart.service")


@pytest.mark.claim(severity="critical", breaks="boot")
def test_podman_starts_its_containers(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every running Podman container is started at boot.

    It needs its own unit, or a restart policy that ``podman-restart.service`` handles. A rootless
    container also needs lingering enabled for its user.

    Notes: A quadlet counts as a unit, and ``unless-stopped`` counts since Podman 5.8. Podman's
    temporary directory must be on tmpfs or be emptied by tmpfiles.d, because that is how Podman
    detects a reboot.
    """
    boot = HostBootView(host_boot_facts, host)
    found = [item for item in boot.podman if not item.is_temporary]
    if not found:
        boot.skip("no Podman container is running")
    wrong = [item for item in found if not _starts_at_boot(item)]
    boot.expect(
        not wrong,
        "; ".join(
            f"{item.name} will not start at boot: it has restart: {item.restart_policy}, and "
            + (
                f"podman-restart.service starts only {', '.join(item.started_again)}"
                if item.started_again
                else "podman-restart.service starts no containers"
            )
            if item.lingers
            else f"{item.name} will not start at boot: its user {item.owner} has lingering off"
            for item in wrong
        ),
        fix=join_fixes(fix for container in wrong for fix in _autostart_fixes(container)),
        items=(item.name for item in wrong),
    )
    stuck = [item for item in found if item.surviving_state]
    directories = dict.fromkeys(item.surviving_state for item in stuck)
    boot.expect(
        not stuck,
        "Podman would not detect the reboot and would refuse to start "
        f"{', '.join(item.name for item in stuck)}: nothing empties {', '.join(directories)} at "
        "boot",
        fix="if that directory holds only Podman's run-time state, add this to "
        "/etc/tmpfiles.d/podman-state.conf: "
        + " and, on a separate line, ".join(f"R! {directory}" for directory in directories),
        items=(item.name for item in stuck),
    )
