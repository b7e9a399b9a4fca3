"""Check that machines switch on when the power returns, or can be switched on through a BMC.

Reads Redfish (``Systems/ID``), IPMI (Get Chassis Status), and the settings of smart plugs.
"""

from datetime import UTC, datetime

import pytest

from blackstart.checking import FindingRootCause, Unproven, expect, value_of
from blackstart.facts import BmcFacts, HypervisorAndBmcFacts, Inventory
from blackstart.helpers.findings import blackstart_command

pytestmark = pytest.mark.check


def _attestation_command(machine: str) -> str:
    return blackstart_command(f"inventory power-returns {machine} --seen WHAT --until DATE")


def _no_restore_policy() -> FindingRootCause:
    return FindingRootCause(
        "power",
        "no BMC reports whether the machines switch on when the power returns",
        f"check each machine's firmware setting, and record it: {_attestation_command('NODE')}",
    )


@pytest.mark.claim(severity="warning", breaks="visibility")
def test_controller_answers(
    machine: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """The machine's BMC and power switch accept the configured login.

    They are the only remote access when the machine itself is down.

    Notes: Each declared protocol is tried. Not checked: serial consoles, and the BMC's own address.
    """
    node = inventory.nodes[machine]
    fixes = [
        f"in the inventory, correct nodes.{machine}.{key}, or the account on {controller.host}"
        for key, controller in node.controllers.items()
    ]
    devices = ["BMC"] if fixes else []
    if node.power_switch is not None and node.power_switch.device:
        fixes.append(f"correct nodes.{machine}.power_switch")
        devices.append("power switch")
    if not devices:
        pytest.skip(f"the inventory declares no BMC or power switch for {machine}")
    device = f"the {' or '.join(devices)} of {machine}"
    if machine not in hypervisor_and_bmc_facts.bmcs:
        raise Unproven(f"{device} was not queried")
    answers = hypervisor_and_bmc_facts.bmcs[machine].accepts_login
    expect(
        value_of(answers),
        f"{device} refuses the configured login",
        evidence=answers.source,
        fix="; ".join(fixes),
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("cold-start",))
def test_power_returns_by_itself(
    machine: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """The machine switches on by itself when the power returns.

    Notes: Reads the BMC's PowerRestorePolicy. ``AlwaysOn`` passes. So does ``LastState``, unless a
    declared UPS shuts the machine down first, because the last state is then off. If the BMC
    reports no policy, a dated ``power_returns`` entry in the inventory counts. That entry also
    covers firmware that halts for a missing keyboard or fan. A Shelly or Tasmota plug must also be
    set to switch on after an outage. Not checked: that setting of other power switches.
    """
    asked = hypervisor_and_bmc_facts.bmcs.get(machine)
    plug = asked.plug_power_on_setting if asked is not None else None
    label = f"the plug of {machine}"
    if plug is not None and plug.value is not None:
        expect(
            plug.value.switches_on is not False,
            plug.value.describe(label),
            evidence=plug.source,
            fix=plug.value.fix,
        )
    _expect_firmware_starts(machine, asked, inventory)
    if plug is not None and (setting := value_of(plug)).switches_on is None:
        raise Unproven(f"{setting.describe(label)}; to switch it on every time: {setting.fix}")


def _expect_firmware_starts(machine: str, asked: BmcFacts | None, inventory: Inventory) -> None:
    """Fail the check unless the BMC or the inventory shows that the machine starts with power."""
    attested = inventory.nodes[machine].power_returns
    policy = asked.power_restore_policy if asked is not None else None
    if policy is not None and policy.known:
        # A UPS shuts machines down cleanly, so their last state is off.
        shut_down = any(
            not supply.feeds or machine in (supply.host, *supply.secondaries)
            for supply in inventory.supplies.values()
        )
        wanted = ("AlwaysOn",) if shut_down else ("AlwaysOn", "LastState")
        expect(
            value_of(policy) in wanted,
            f"{machine} would stay off after a power cut: its power restore policy is "
            f"{value_of(policy)}"
            + (" and the UPS shuts it down first" if value_of(policy) == "LastState" else ""),
            evidence=policy.source,
            fix=f"set PowerRestorePolicy of {machine} to AlwaysOn in its BMC or firmware",
        )
        return
    if attested is None:
        description = f"{policy.source}: {policy.error}" if policy else f"{machine} has no BMC"
        raise Unproven(
            f"{description}; check in the firmware that the machine switches on when the power "
            f"returns, and record that: {_attestation_command(machine)}",
            because=(policy.because if policy else None) or _no_restore_policy(),
        )
    expect(
        attested.until >= datetime.now(UTC).date(),
        f"your confirmation that {machine} switches on by itself expired on {attested.until} "
        f"({attested.seen})",
        evidence=f"inventory: nodes.{machine}.power_returns",
        fix="check the firmware setting again, and record it: " + _attestation_command(machine),
    )
