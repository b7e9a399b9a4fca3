"""The guard that requires a timer or a person to switch powered-off machines on again."""

from blackstart.drills.faults.outlets import uses_switches
from blackstart.drills.safety.guards.base import (
    GuardResult,
    PermissionRefusalMessage,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.drills.safety.guards.switches import require_timer_or_person
from blackstart.model.faults.table import kind_of


class PowerOnGuaranteedGuard:
    """Requires that every machine that is switched off comes on again even if blackstart dies."""

    name = "witness"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse unless each machine's power control has its own timer, or a person attends.

        A BMC with neither a timer nor power commands is always refused, because nothing shows that
        the machine could be switched on.
        """
        plan = request.plan
        if uses_switches(plan):
            return require_timer_or_person(request)
        if kind_of(plan.fault).stays_off:
            return self._require_attendance(request)
        if not kind_of(plan.fault).takes_all_down:
            return SafetyGuardApproval("no machine is left switched off, so nobody needs to attend")
        return self._check_cold_start(request)

    def _check_cold_start(self, request: SafetyGuardContext) -> GuardResult:
        plan = request.plan
        if plan.power_on_errors:
            return "; ".join(plan.power_on_errors.values())
        alone = ", ".join(host for host in plan.nodes_down if plan.back_on_by[host] == "command")
        if not alone:
            return SafetyGuardApproval("each machine's BMC switches it on again with its own timer")
        if request.terms.attended:
            return SafetyGuardApproval(f"someone is attending and can switch on {alone}")
        return (
            f"{alone} cannot be switched on by a timer, so it would stay off if blackstart "
            "crashed; stay next to the machines and add --attended"
        )

    def _require_attendance(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse a UPS shutdown drill unless a person is present to switch the node on.

        Nothing else is dependable: a BMC's timer would cut the power, and wake alarms can fail.
        """
        nodes = ", ".join(request.plan.nodes_down)
        if request.terms.attended:
            return SafetyGuardApproval(f"someone is attending and can switch on {nodes}")
        if request.site.inventory.rack is not None:
            return SafetyGuardApproval(f"{nodes} is a practice machine of the rack (built-in VMs)")
        return PermissionRefusalMessage(
            f"{nodes} might stay off if blackstart crashed; stay within reach of the power button "
            "and add --attended"
        )
