"""Name the command that tests a service together with the machines that it needs."""

import shlex

from blackstart.copies.twin.blame.decision import MissingTwinDependency
from blackstart.copies.twin.blame.missing_resources import server_of, upstreams_of
from blackstart.copies.twin.loss import NO_NETWORK, TwinLimitation, TwinRegression
from blackstart.linux.networks import is_address, is_in_site
from blackstart.model.site.hosting import node_of
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.agent.client_targets import is_site_name
from blackstart.observe.hoststate.model import HostState
from blackstart.runtime.invocation import blackstart_command


def needed_machines(loss: TwinRegression, before: HostState, inventory: Inventory) -> list[str]:
    """Return the nodes and guests that an unproven loss depends on, and that can have a twin."""
    wanted = {*loss.lack.machines} if isinstance(loss.lack, MissingTwinDependency) else set()
    mounts = before.mounts.value or {}
    for problem in filter(None, (loss.problem, *loss.consequences)):
        if problem.external and problem.part == "mounts" and problem.subject in mounts:
            wanted.add(server_of(mounts[problem.subject]))
        elif problem.external:
            wanted.update(upstreams_of(problem, before))
    for name, entry in inventory.dns.names.items() if inventory.dns else ():
        wanted.update(map(str, entry.addresses if name in wanted else ()))
    return [
        name
        for name, machine in (inventory.nodes | inventory.guests).items()
        if wanted & {name, f"{name}.{inventory.domain}", str(machine.address)}
        and inventory.ssh_of(node_of(inventory, name)) is not None
    ]


def needs_internet(lack: TwinLimitation, before: HostState) -> bool:
    """Return whether a twin's loss may be due to a peer or name that is outside the site."""
    if not isinstance(lack, MissingTwinDependency):
        return lack is NO_NETWORK
    peers = filter(is_address, lack.machines)
    is_local = [is_in_site(peer, before.addresses.value or ()) for peer in peers]
    is_local = is_local or [is_site_name(name, ()) for name in lack.machines]
    return lack.kind is NO_NETWORK and not any(is_local)


def twin_drill_command(
    loss: TwinRegression, host: str, before: HostState, inventory: Inventory, verify: str
) -> str:
    """Return the ``drill --twin`` command for a host and its dependencies, if there is one.

    ``verify`` is the command that booted the twin. Hosts that it names have no inventory file.
    """
    others = [it for it in needed_machines(loss, before, inventory) if it != host]
    after_verify = shlex.split(verify.partition(" verify ")[2])
    if not others or (after_verify and not after_verify[0].startswith("-")):
        return ""
    twins = (word for name in (host, *others) for word in ("--twin-of", name))
    return blackstart_command(shlex.join(["drill", "--twin", *twins]))
