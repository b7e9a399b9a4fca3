"""Would a boot start Podman's containers again?

Reads ``podman inspect`` (as each user), tmpfiles.d and /var/lib/systemd/linger.
"""

from __future__ import annotations

import pytest

from blackstart.checking import HostBoots, HostView
from blackstart.model.host_podman import PodmanContainer

pytestmark = pytest.mark.check


def _is_started(item: PodmanContainer) -> bool:
    return item.lingers and (bool(item.by) or item.restart_policy in item.started_again)


def _starting(item: PodmanContainer) -> str:
    """What makes a boot start this container."""
    orders = [] if item.lingers else [f"loginctl enable-linger {item.owner}"]
    if not item.by:
        who, whose = ("", "") if item.owner == 0 else (f"as user {item.owner}: ", " --user")
        if item.restart_policy != "always":
            orders += [f"{who}podman update --restart=always {item.name} (since Podman 5.1)"]
        if "always" not in item.started_again:
            orders += [f"{who}systemctl{whose} enable podman-restart.service"]
    return "; ".join(orders)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_podman_starts_its_containers(host: str, host_boots: HostBoots) -> None:
    """Every running container of Podman is started at boot: by a unit of its own, or by
    ``podman-restart.service`` for its restart policy; one of a user only where the user lingers.

    Notes: A quadlet counts as a unit; ``unless-stopped`` counts since Podman 5.8. Podman's
    temporary directory must be in memory, or be emptied by tmpfiles.d: that is how it notices a
    reboot.
    """
    boot = HostView(host_boots, host)
    found = [item for item in boot.podman if not item.passing]
    if not found:
        boot.skip("no container of Podman runs")
    wrong = [item for item in found if not _is_started(item)]
    boot.expect(
        not wrong,
        "; ".join(
            f"{item.name} has restart: {item.restart_policy}, and podman-restart.service starts "
            f"{', '.join(item.started_again) or 'none'}"
            if item.lingers
            else f"{item.name} is of user {item.owner}, who does not linger"
            for item in wrong
        ),
        fix="; ".join(dict.fromkeys(map(_starting, wrong))),
    )
    stuck = [item for item in found if item.surviving_state]
    directories = dict.fromkeys(item.surviving_state for item in stuck)
    boot.expect(
        not stuck,
        f"Podman would not notice the reboot, and refuse to start "
        f"{', '.join(item.name for item in stuck)}: no boot empties {', '.join(directories)}",
        fix="if it holds nothing but Podman's run-time state, write into "
        "/etc/tmpfiles.d/podman-state.conf: "
        + " and, on a line of its own, ".join(f"R! {directory}" for directory in directories),
    )
