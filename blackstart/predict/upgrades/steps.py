"""Print the commands that upgrade each node, and its rollback options."""

import shlex
from collections.abc import Iterable, Iterator, Mapping

from blackstart.model.results.verdict import Verdict
from blackstart.model.site.consent_hint import consent_command
from blackstart.predict.upgrades.rollback import (
    HostUpgradeFacts,
    kernel_rollback,
    snapshot_rollback,
)
from blackstart.predict.upgrades.run import (
    WAY_BACK,
    UpgradeVerifyRun,
)
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.predict.upgrades.order import upgrade_order


def report_upgrade_order(run: UpgradeVerifyRun, hosts: Mapping[str, HostUpgradeFacts]) -> None:
    """Report each node's steps and rollback options, in the order of the upgrades."""
    turns = upgrade_order(run.inventory, run.named.here if run.named else ())
    run.document["order"] = []
    for number, turn in enumerate(turns, 1):
        reading = hosts.get(turn.node)
        steps = [*_upgrade_steps(run, turn.node, reading, alone=len(turns) == 1)]
        back = (
            _report_rollback_options(run, turn.node, reading)
            if reading
            else ["unknown, because the node has no ssh login"]
        )
        down = f"; its reboot takes down: {'; '.join(turn.carries)}" if turn.carries else ""
        title = f"node {number} of {len(turns)}, one at a time: " if len(turns) > 1 else ""
        run.lines.append(("upgrade", f"{title}{turn.node}{down}"))
        run.lines += [("", f"  rollback: {text}") for text in back]
        labels = {"on it": f"on {turn.node}"}
        step_lines = [("", f"  {labels.get(key, key)}: {command}") for key, command in steps]
        run.lines += step_lines
        run.step_lines.update(step_lines)
        run.document["order"].append(
            {"node": turn.node, "carries": turn.carries, "way_back": back, "steps": dict(steps)}
        )


def withhold_steps(run: UpgradeVerifyRun, options: Iterable[str]) -> None:
    """Withhold the commands that upgrade and reboot a node.

    ``options`` are those of ``verify`` that the next run must repeat.
    """
    run.lines = [line for line in run.lines if line not in run.step_lines]
    again = run.command(shlex.join(["--before", "upgrade", *options]))
    run.lines.append(("", f"  do not upgrade yet; the steps are shown once this says GO: {again}"))
    run.step_lines.clear()
    for turn in run.document["order"]:
        turn["steps"] = {}


def _report_rollback_options(
    run: UpgradeVerifyRun, host: str, reading: HostUpgradeFacts
) -> list[str]:
    system = reading.state.system.value
    if system is None:
        return ["unknown, because the host could not be read"]
    kernel = kernel_rollback(reading, system.kernel)
    if kernel.repair:
        run.add_finding(WAY_BACK, host, Verdict.FAIL, problem=kernel.text, fix=kernel.repair)
    elif not kernel.known:
        run.add_finding(WAY_BACK, host, Verdict.UNPROVEN, problem=kernel.text)
    else:
        absent = None if kernel.is_available else kernel.text
        run.add_finding(WAY_BACK, host, Verdict.PASS, not_applicable=absent)
    return [kernel.text, snapshot_rollback(reading.root).text]


def _upgrade_steps(
    run: UpgradeVerifyRun, node: str, reading: HostUpgradeFacts | None, *, alone: bool
) -> Iterator[tuple[str, str]]:
    if not alone:
        yield "before", run.command(f"--before reboot:{node}")
    if reading and (root := reading.root.value) and snapshot_rollback(reading.root).is_available:
        yield "snapshot", f"take a snapshot of the root file system ({root.volume})"
    tools = reading.menu.value.tools if reading and reading.menu.value else ()
    upgrades = {"apt-get": "apt-get dist-upgrade", "dnf": "dnf upgrade", "yum": "yum update"}
    upgrade = next((line for tool, line in upgrades.items() if tool in tools), "")
    commands = run.as_root(node, f"{upgrade} && systemctl reboot")
    yield "on it", commands if upgrade else "upgrade and reboot the node"
    yield "after", run.command("--after upgrade")
    if run.named is not None:
        return
    chosen = shlex.join(["-k", f"test_node_reboot[{node}]"])
    drill = blackstart_command(f"drill {chosen} --arm {run.inventory.site}")
    consent = run.inventory.may_break(node).get("reboot")
    if consent is not None and consent.until >= run.now.date():
        yield "drill", drill
    elif reading is not None:
        yield "allow a drill", consent_command(run.inventory, node, "reboot", {}, run.now.date())
        yield "drill, once allowed", drill
