"""Build commands for the rack's UPS."""

from blackstart.model.faults.practice_ups import EmulatedUpsSettings, PowerSequenceRequest


def order(history, restore_after_s=3600, quiet_s=60, bound_s=3600, **traits):
    return PowerSequenceRequest(
        history=history,
        traits=EmulatedUpsSettings(**traits),
        quiet_s=quiet_s,
        bound_s=bound_s,
        restore_after_s=restore_after_s,
    )
