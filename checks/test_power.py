"""Does the power come back by itself, and can a machine be switched on if it does not?

Reads Redfish (``Systems/ID``) and IPMI (Get Chassis Status).
"""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from blackstart.checking import expect, value_of
from blackstart.errors import Unproven
from blackstart.model.cause import Cause
from blackstart.model.inventory import Inventory
from blackstart.model.readiness import Readiness

pytestmark = pytest.mark.check

UNSEEN = Cause(
    "power",
    "no controller says whether machines start when the power returns",
    "see it in the firmware of each; nodes.NAME: `power_returns: {until: DATE, seen: WHAT}`",
)


@pytest.mark.claim(severity="warning", breaks="visibility")
def test_controller_answers(machine: str, readiness: Readiness, inventory: Inventory) -> None:
    """The management controller, needed when the machine itself is dead, accepts our login.

    Notes: In each declared protocol. Not checked: serial consoles, and the controller's own
    address.
    """
    controllers = inventory.nodes[machine].controllers
    if not controllers:
        pytest.skip(f"the inventory names no management controller of {machine}")
    if machine not in readiness.controllers:
        raise Unproven(f"the controller of {machine} was not asked")
    answers = readiness.controllers[machine].answers
    expect(
        value_of(answers),
        f"the controller of {machine} refuses us",
        evidence=answers.source,
        fix="; ".join(
            f"correct nodes.{machine}.{key}, or the account on {controller.host}"
            for key, controller in controllers.items()
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("cold-start",))
def test_power_returns_by_itself(machine: str, readiness: Readiness, inventory: Inventory) -> None:
    """After a power cut the machine starts without a person (Redfish, PowerRestorePolicy).

    Notes: ``AlwaysOn`` passes. So does ``LastState``, unless the machine has a declared UPS: that
    shuts it down first, and off is then the state that is restored. Otherwise the owner's dated
    ``power_returns`` counts, which also covers a halt for a keyboard or a fan.
    """
    node = inventory.nodes[machine]
    attested = node.power_returns
    asked = readiness.controllers.get(machine)
    policy = asked.restore_policy if asked is not None else None
    if policy is not None and policy.known:
        # A UPS shuts machines down in order, so the state to restore is then off.
        shut_down = any(
            not supply.feeds or machine in (supply.host, *supply.secondaries)
            for supply in inventory.supplies.values()
        )
        wanted = ("AlwaysOn",) if shut_down else ("AlwaysOn", "LastState")
        expect(
            value_of(policy) in wanted,
            f"{machine} would stay off: its policy is {value_of(policy)}"
            + (" and the UPS shuts it down first" if value_of(policy) == "LastState" else ""),
            evidence=policy.source,
            fix=f"set PowerRestorePolicy of {machine} to AlwaysOn, at its controller or firmware",
        )
        return
    if attested is None:
        told = f"{policy.source}: {policy.error}" if policy else f"{machine} has no controller"
        raise Unproven(
            f"{told}; see in its firmware what follows a power loss and attest it: nodes.{machine}."
            "power_returns: {until: DATE, seen: WHAT}",
            because=(policy.because if policy else None) or UNSEEN,
        )
    expect(
        attested.until >= datetime.now(UTC).date(),
        f"that {machine} starts by itself was attested until {attested.until} ({attested.seen})",
        evidence=f"inventory: nodes.{machine}.power_returns",
        fix="look at its firmware again, and give the attestation a new date",
    )
