"""Check a NAS without ssh access through the clients that mount its shares."""

import pytest

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.facts import Inventory, MountedFilesystem
from blackstart.helpers.network import canonical_address, hosts_with_ssh_login
from blackstart.helpers.storage import is_nas_without_login, mount_server, node_names_and_address

pytestmark = pytest.mark.check


def _is_mounted_from(item: MountedFilesystem, names: frozenset[str]) -> bool:
    """Return whether the server of this mount has one of these names or addresses."""
    servers = {mount_server(item.source, item.fstype) or ""}
    servers |= {option.removeprefix("addr=") for option in item.options if "addr=" in option}
    return any(canonical_address(server).lower() in names for server in servers)


@pytest.mark.claim(severity="critical", breaks="data")
def test_storage_answers_its_clients(
    machine: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every share that the site's hosts mount from a NAS without ssh access responds.

    For a node with ``role: nas`` and ``ssh: none``, this replaces all checks that need a login.
    """
    if not is_nas_without_login(inventory, machine):
        pytest.skip(
            f"{machine} is not a NAS with `ssh: none` (inventory), so it is inspected directly"
        )
    names = node_names_and_address(inventory, machine)
    served, unresponsive, unsure = [], [], []
    for host in hosts_with_ssh_login(inventory):
        if is_nas_without_login(inventory, host):
            continue
        facts = boot_facts(host_boot_facts, host)
        content = value_of(facts.mount_has_content)
        for item in value_of(facts.mounted):
            if _is_mounted_from(item, names):
                served.append(host)
                place, answer = f"{item.target} on {host}", content.get(item.target)
                unresponsive += [place] * (answer == "no answer")
                # FUSE refuses other users locally, without contacting the server.
                refused = answer == "no right" and item.fstype.startswith("fuse")
                unsure += [place] * (answer is None or refused)
    if not served:
        pytest.skip(f"no inspected host has anything mounted from {machine}")
    expect(
        not unresponsive,
        f"mounts from {machine} do not respond: {', '.join(unresponsive)}",
        evidence=tuple(f"ssh {host}: /proc/self/mounts" for host in dict.fromkeys(served)),
        fix=f"check that {machine} is on and exports the share; if the client does not recover, "
        "remount the share there",
        touches=tuple(dict.fromkeys(served)),
    )
    if unsure:
        raise Unproven(f"cannot tell whether {', '.join(unsure)} responds")
