"""Check for pending package upgrades that are known to break running containers.

Reads ``dpkg-query``, ``apt-cache policy`` and ``docker inspect``.
"""

import re

import pytest

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.facts import DockerApiContainer, Inventory
from blackstart.helpers.docker import (
    declared_compose_projects,
    docker_facts,
    running_permanent_containers,
)
from blackstart.helpers.upgrades import is_version_at_least, version_series

pytestmark = pytest.mark.check

CONTAINERD = "containerd.io"
NEW_RUNC = "1.7.28-2"
"""The first containerd.io whose runc is blocked by older LXC AppArmor profiles (CVE-2025-52881)."""
FIXED_LXC: dict[tuple[int, ...], str] = {(6, 0, 0): "6.0.0-2", (6, 0, 5): "6.0.5-2"}
"""The first lxc-pve versions with the updated AppArmor profile, for Proxmox VE 8 and 9."""
NEW_API, LOWERED_API = "29", "29.3"
"""Docker 29 refuses clients below API 1.44; from 29.3 on, those below 1.40."""
RELEASED = "2025-11-12"
"""The date after which client images were updated for Docker 29."""
OLD_CLIENT = re.compile(r"(^|/)(traefik|containrrr/watchtower|portainer/[\w-]+)([:@]|$)")


def _is_client_api_rejected(client: DockerApiContainer, version: str) -> bool:
    """Return whether this Docker version rejects the API version that the client is fixed to."""
    if "portainer/" in client.image and is_version_at_least(version, LOWERED_API):
        return False
    old = OLD_CLIENT.search(client.image) is not None and client.built < RELEASED
    return old and is_version_at_least(version, NEW_API)


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_due_packages_keep_containers_running(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """No pending upgrade is one that is known to stop containers.

    Two are known: Docker 29 with an older Traefik, Portainer or Watchtower, and a new containerd.io
    inside a container that runs on an older LXC.

    Notes: An older image is one built before 12 November 2025, and a new containerd.io is 1.7.28-2
    or later. Other packages are not checked, and apt's package lists are not refreshed.
    """
    facts = boot_facts(host_boot_facts, host)
    running_permanent_containers(docker_facts(facts))
    upgrades = value_of(facts.docker_upgrades)
    for package, version in upgrades.due.items():
        names = ", ".join(
            it.name for it in upgrades.clients if _is_client_api_rejected(it, version)
        )
        expect(
            package == CONTAINERD or not names,
            f"the pending upgrade to {package} {version} drops the old Docker API version used by "
            f"{names}",
            evidence=facts.docker_upgrades.source,
            fix=f"update the image of {names} first; until then, hold the package {package}",
            touches=declared_compose_projects(inventory, host),
        )
    now, due = upgrades.installed.get(CONTAINERD, ""), upgrades.due.get(CONTAINERD, "")
    if not (
        upgrades.confined
        and is_version_at_least(due, NEW_RUNC)
        and not is_version_at_least(now, NEW_RUNC)
    ):
        return
    node = inventory.guests[host].node if host in inventory.guests else ""
    lxc = (
        value_of(boot_facts(host_boot_facts, node).docker_upgrades).installed.get("lxc-pve")
        if node
        else None
    )
    if lxc is None:
        raise Unproven(
            f"an upgrade to {CONTAINERD} {due} is pending; cannot tell whether the LXC version on "
            "this container's node supports it"
        )
    fixed = FIXED_LXC.get(version_series(lxc, 3), FIXED_LXC[max(FIXED_LXC)])
    expect(
        is_version_at_least(lxc, fixed),
        f"after the pending upgrade to {CONTAINERD} {due}, no container would start under lxc-pve "
        f"{lxc} on {node}",
        evidence=(facts.docker_upgrades.source, host_boot_facts[node].docker_upgrades.source),
        fix=f"first upgrade {node} to lxc-pve {fixed} and restart {host}; until then, hold the "
        f"package {CONTAINERD}",
        touches=declared_compose_projects(inventory, host),
    )
