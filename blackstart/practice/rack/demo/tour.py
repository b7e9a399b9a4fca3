"""Start the demo cluster, run ``blackstart drill`` on it, and say what to try next."""

import os
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from blackstart.errors import Refusal
from blackstart.practice.rack import host, lifecycle, ssh, status
from blackstart.practice.rack.demo.drills import INVENTORY, QUICK_INVENTORY, LatentMisconfiguration
from blackstart.practice.rack.demo.prefetch import prefetching
from blackstart.practice.rack.directories import cache
from blackstart.practice.rack.errors import RackMachineError, RackPrerequisiteError
from blackstart.practice.rack.location import RackAccessLocation
from blackstart.practice.rack.topology import DEMO, QUICK, RackTopology
from blackstart.reports.drill.summary import stored_summary
from blackstart.runtime.failures import describe_failure
from blackstart.runtime.invocation import DEFAULTS, module_command, program_command
from blackstart.runtime.shipped import shipped_argument
from blackstart.runtime.signals import run_forwarding_signals
from blackstart.ui.console import EscapingConsole
from blackstart.ui.terminal import print_line

PLANT_S = 120.0
INVENTORIES = {DEMO.name: INVENTORY, QUICK.name: QUICK_INVENTORY}
INTRODUCTIONS = {
    DEMO.name: {
        "cluster": "the hypervisor pve1 with the guests maas and docker1, and the NAS nas1",
        "real": "two QEMU machines with Linux, systemd, NFS, ISC dhcpd, BIND, corosync and Docker",
        "stand-ins": "the APIs of Proxmox VE and MAAS, and the BMCs; the guests are containers",
        "asserts": "guests boot, DNS resolves, containers run, addresses stay, no write is lost",
    },
    QUICK.name: {
        "cluster": "the hypervisor pve1 with the guests maas and docker1",
        "real": "systemd, ISC dhcpd, BIND, corosync and Docker",
        "stand-ins": "the APIs of Proxmox VE and MAAS; all three hosts are systemd containers",
        "asserts": "guests boot, DNS resolves, containers run, and addresses stay",
    },
}


def run(
    tests: Sequence[str], defect: LatentMisconfiguration | None, *, quick: bool, keep: bool
) -> int:
    """Run the drills, or the one that detects ``defect``, and return the exit code.

    With ``quick``, the hypervisor is a container if this computer can run one.
    """
    if obstacle := _find_obstacle():
        return _simulate(obstacle, tests)
    host.require_root()
    host.make_directory_for_caller(cache())
    with prefetching(), ExitStack() as stack:
        topology = QUICK if quick and _try_container(stack, keep=keep) else DEMO
        if topology is DEMO:
            _start(stack, DEMO, keep=keep)
        inventory = INVENTORIES[topology.name]
        code = _drill_defect(inventory, defect) if defect else _drill(inventory, tests)
    demo = f"{program_command()} rack demo"
    if defect and RackAccessLocation(topology.name).is_up:
        _print("next", f"{program_command()} rack reset  # remove the defect")
    elif defect:
        _print("next", f"{program_command()} verify root@HOST  # check a host of your own")
    elif code == 0:
        command = f"{demo}{' --quick' * (topology is QUICK)} --defect autostart"
        _print("next", f"{command}  # plant a defect, and watch a drill catch it")
    if quick:
        is_kept = topology is QUICK and RackAccessLocation(QUICK.name).is_up
        stop = f"{program_command()} rack down && " * is_kept
        _print("full demo", f"{stop}{demo}  # on virtual machines, also with memory and NAS drills")
    return code


def _start(stack: ExitStack, topology: RackTopology, *, keep: bool) -> None:
    """Describe a cluster, and keep it running until ``stack`` closes."""
    for label, text in INTRODUCTIONS[topology.name].items():
        _print(label, text)
    stack.enter_context(RackAccessLocation(topology.name).running(keep=keep))


def _try_container(stack: ExitStack, *, keep: bool) -> bool:
    """Start the cluster as a container. If that fails, say why, clean up and return false."""
    try:
        _start(stack, QUICK, keep=keep)
    except RackMachineError as error:
        lifecycle.down()
        _print("warning", f"the hypervisor cannot run as a container here: {error.problem}")
        _print("", "running the same drills on virtual machines instead, which takes longer")
        return False
    return True


def _find_obstacle() -> str | None:
    """Return why this user cannot run the rack on this computer, with the remedy."""
    if obstacle := host.find_obstacle():
        return obstacle
    try:
        host.require_installable_packages()
        host.ask_for_root()
    except RackPrerequisiteError as error:
        return f"{error.problem}; {error.remedy}"
    return None


def _simulate(obstacle: str, tests: Sequence[str]) -> int:
    """Run the drills on an in-memory model, which proves nothing, and list the alternatives."""
    _print("warning", f"the demo's machines cannot run here: {obstacle}")
    _print("", "running the same drills on a simulated cluster instead")
    _drill(INVENTORY, tests, "--simulated")
    _print("UNPROVEN", f"no real drill ran: {obstacle}")
    _print("next", f"{program_command()} verify localhost  # real, read-only checks; needs no root")
    _print("", f"{program_command()} drill --simulated --each  # every kind of fault, simulated")
    return Refusal.exit_code


def _drill(inventory: str, tests: Sequence[str], *options: str) -> int:
    site = f"--inventory={shipped_argument(inventory)}"
    python, *arguments = module_command("blackstart", "drill", site, *options)
    if "SUDO_UID" in os.environ:  # root must not write bytecode into the caller's installation
        arguments.insert(0, "-B")
    return run_forwarding_signals([python, *arguments, *map(shipped_argument, tests)])


def _drill_defect(inventory: str, defect: LatentMisconfiguration) -> int:
    """Plant a defect and run its drill. Raises ``RackMachineError`` unless the drill detects it."""
    _print("defect", defect.description)
    _print("", f"on {defect.host}: {defect.command}")
    _plant(defect)
    drills = Path(DEFAULTS["drills"])
    earlier = set(drills.glob("*/summary.json"))
    _drill(inventory, [defect.drill], "--waive=blockers=the demo shows the effect of this defect")
    summaries = (stored_summary(file.parent) for file in {*drills.glob("*/summary.json")} - earlier)
    if not any(defect.is_detected_by(summary.invariants) for summary in summaries):
        raise RackMachineError(
            f"the drill did not report a failure of {defect.invariant} for {defect.culprit}",
            "see its output above",
        )
    _print("caught", f"the drill failed as it should: {defect.description}")
    return 0


def _plant(defect: LatentMisconfiguration) -> None:
    rack, machine, guest = status.running_host(defect.host)
    (script,) = ssh.guest_command(guest, [defect.command]) if guest else [defect.command]
    try:
        result = ssh.run(rack.home_directory(), machine.address, script, rack.slowness * PLANT_S)
    except subprocess.TimeoutExpired as error:
        raise RackMachineError(f"planting the defect on {defect.host} timed out") from error
    if result.returncode != 0:
        reason = describe_failure(result.returncode, result.stderr)
        raise RackMachineError(f"could not plant the defect on {defect.host}: {reason}")


def _print(label: str, text: str) -> None:
    print_line(EscapingConsole(highlight=False), label, text, "bold")
