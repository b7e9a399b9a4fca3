"""``power_switch`` in an inventory file, and the examples in its manual page."""

import re
import textwrap

import pytest

from blackstart.errors import InventoryError
from blackstart.loader.inventory import parse
from tests.support.paths import ROOT

PAGE = ROOT / "docs/how-to/power-control.md"
PLUG = "{shelly: {address: 192.0.2.40}}"


def inventory_with(switch, other="{by_hand: true}", fault="power-cut"):
    return parse(
        f"""
site: lab
domain: lab.test
nodes:
  a1:
    address: 192.0.2.11
    role: host
    may_break: {{{fault}: {{until: 2099-12-31}}}}
    power_switch: {switch}
  a2: {{address: 192.0.2.12, role: host, power_switch: {other}}}
""",
        "lab.yaml",
    )


@pytest.mark.parametrize(
    ("switch", "message"),
    [
        ("{}", "exactly one of shelly, tasmota"),
        ("{by_hand: true, shelly: {address: 192.0.2.40}}", "shelly and by_hand"),
        ("{shelly: {address: plug.lan}}", "address"),
        ("{shelly: {address: 192.0.2.40, password: hunter2}}", "env:NAME"),
        ("{tasmota: {address: 192.0.2.40, relay: 0}}", "at least 1"),
        ("{fence: {agent: /bin/sh}}", "not the name of a fence agent"),
        ("{fence: {agent: fence_apc, options: {password: hunter2}}}", "move it to `secrets:`"),
        ("{fence: {agent: fence_apc, options: {action: reboot}}}", "remove `action`"),
        ('{fence: {agent: fence_apc, options: {plug: "1\\naction=off"}}}', "plug"),
        ("{commands: {off: a, on: b, status: c}}", "reached_through"),
        ("{commands: {off: a, on: b, status: c}, reached_through: [ha]}", "'ha' is not a node"),
    ],
)
def test_a_bad_switch_is_an_error_with_its_line(switch, message):
    with pytest.raises(InventoryError, match=rf"lab.yaml:9: .*{message}") as raised:
        inventory_with(switch)
    assert "hunter2" not in str(raised.value)


def test_two_nodes_cannot_share_an_outlet():
    with pytest.raises(InventoryError, match="a2 and a1 have the same power switch"):
        inventory_with(PLUG, "{shelly: {address: 192.0.2.40, channel: 0}}")
    assert inventory_with(PLUG, "{shelly: {address: 192.0.2.40, channel: 1}}")


def test_a_switch_does_not_replace_the_bmc_in_a_ups_shutdown():
    with pytest.raises(InventoryError, match="ups-shutdown needs"):
        inventory_with(PLUG, fault="ups-shutdown")


def test_every_example_of_the_manual_is_valid():
    blocks = re.findall(r"```yaml\n(power_switch:.*?)```", PAGE.read_text(), re.DOTALL)
    kinds = set()
    for block in blocks:
        entry = block.removeprefix("power_switch:").replace("homeassistant]", "a2]")
        kinds.add(inventory_with(textwrap.indent(entry, "    ")).nodes["a1"].power_switch.kind)
    assert kinds == {"shelly", "tasmota", "fence", "commands", "by_hand"}
