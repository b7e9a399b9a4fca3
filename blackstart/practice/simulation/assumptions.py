"""List what the simulation assumes about a site beyond its inventory."""

from collections.abc import Iterator

from blackstart.practice.simulation.world import SimulatedSiteState


def assumptions(world: SimulatedSiteState) -> Iterator[str]:
    """Yield each assumption that decides a guard or verdict, with the key that overrides it."""
    inventory, lies = world.inventory, world.lies
    if inventory.rack is not None:  # the rack is built as the simulation assumes
        return
    votes = sum(world.votes_by_node().values())
    if votes and lies.votes is None and world.total_votes > votes:
        yield (
            f"the cluster has a quorum device in addition to the nodes' {votes} votes; if it has "
            f"no quorum device, write `votes: {votes}` in --world FILE"
        )
    if inventory.guests and not lies.not_onboot:
        yield "every guest starts with its node (to change that, set `not_onboot:` in --world FILE)"
    if inventory.supplies and not lies.restore_policy:
        yield (
            "every node starts when power returns (to change that, set `restore_policy:` "
            "in --world FILE)"
        )
