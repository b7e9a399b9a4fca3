"""A fault that no target can undo must have a witness."""

from __future__ import annotations

from blackstart.model.fault_table import kind_of
from blackstart.safety.guards.base import AsksOwner, Pass, Request, Said


class Witnessed:
    """Every machine that is switched off needs something outside it that switches it on again."""

    name = "witness"

    def refuse(self, request: Request) -> Said:
        """Refuse unless each controller has its own timer, or a person attends.

        A controller with neither a timer nor power commands is refused even then: nothing proves
        that a person could switch the machine on.
        """
        plan = request.plan
        if kind_of(plan.fault).stays_off:
            return self._person(request)
        if not kind_of(plan.fault).takes_all_down:
            return Pass("no machine is left switched off, so nobody needs to attend")
        unwitnessed, back_on_by = plan.parameters["unwitnessed"], plan.parameters["back_on_by"]
        if unwitnessed:
            return "; ".join(unwitnessed.values())
        alone = ", ".join(host for host in plan.nodes_down if back_on_by[host] == "command")
        if not alone:
            return Pass("each machine's BMC switches it on again with its own timer")
        if request.terms.attended:
            return Pass(f"someone is attending and can switch on {alone}")
        return (
            f"{alone} cannot be switched on by a timer, so it would stay off if blackstart "
            "crashed; stay next to the machines and add --attended"
        )

    def _person(self, request: Request) -> Said:
        """A controller's timer would cut the power first, and a wake alarm may not work."""
        nodes = ", ".join(request.plan.nodes_down)
        if request.terms.attended:
            return Pass(f"someone is attending and can switch on {nodes}")
        if request.site.inventory.rack is not None:
            return Pass(f"{nodes} is a practice machine of the rack")
        return AsksOwner(
            f"{nodes} might stay off if blackstart crashed; stay within reach of the power button "
            "and add --attended"
        )
