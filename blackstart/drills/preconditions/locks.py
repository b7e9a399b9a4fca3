"""The precondition ``guest-locks``: no affected guest has a lock in its configuration (qm(1))."""

from collections.abc import Sequence

from blackstart.drills.preconditions.running_work import CONSOLES
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.precondition_facts import RunningProxmoxTask
lazy from blackstart.drills.preconditions.dependents import BlastRadius
lazy from blackstart.drills.preconditions.problem import PreconditionProblem, PreconditionSeverity
lazy from blackstart.model.repairs.guests import GuestCommands


def lock_problems(
    reach: BlastRadius, facts: SiteFacts, tasks: Sequence[RunningProxmoxTask] = ()
) -> list[PreconditionProblem]:
    """Return a problem for each locked guest that goes down, or whose node loses a share.

    A lock has no effect of its own if one of the ``tasks`` explains it. For a guest that goes down,
    the check ``guest_is_not_locked`` covers an unreadable lock and all that outlast a reboot.
    """
    inventory, problems = reach.impact.inventory, []
    for name, guest in inventory.guests.items():
        goes_down = name in reach.impact.guests
        if not goes_down and guest.node not in reach.clients:
            continue
        config = facts.guests[name].config if name in facts.guests else None
        if config is None or config.value is None:
            error = config.error if config else "no data"
            text = f"could not determine whether guest {name} is locked ({error})"
            problems.append(
                PreconditionProblem(effect=PreconditionSeverity.NONE, key=name, text=text)
            )
        elif lock := config.value.get("lock"):
            own = guest_id_and_tool(inventory, name)
            has_task = any(
                task.node == guest.node
                and (task.kind == "vzdump" if lock == "backup" else task.subject == str(own.id))
                and task.kind not in CONSOLES
                for task in tasks
            )
            is_new = lock == "backup" if goes_down else lock != "suspended" and guest.running
            share = f"{guest.node} uses a share of {reach.clients.get(guest.node)}"
            problems.append(
                PreconditionProblem(
                    effect=PreconditionSeverity.BLOCKS
                    if is_new and not has_task
                    else PreconditionSeverity.NONE,
                    key=name,
                    text=f"guest {name} is locked ({lock})",
                    reason="a reboot would interrupt its backup" if goes_down else share,
                    fix=GuestCommands("proxmox", own.id, own.tool.name == "qm").unlock(),
                    host=guest.node,
                )
            )
    return problems
