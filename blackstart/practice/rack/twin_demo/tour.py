"""Break the demo host in a way that only a boot shows, and let ``verify --twin`` find it."""

import json
import os
import shlex
import subprocess
import tempfile
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from blackstart.copies.twin import debian, emulator
from blackstart.practice.rack import host as computer
from blackstart.practice.rack.directories import cache
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.phases import PhaseProgressDisplay
from blackstart.practice.rack.twin_demo import image
from blackstart.practice.rack.twin_demo.host import DemoHost, running_demo_host
from blackstart.runtime.invocation import module_command, program_command
from blackstart.runtime.location import give_to_caller

DRIFT = "sed -i 's/^directory=/directroy=/' /etc/photos.conf"
SERVICE = "photos.service"
CAUSE = "directory: parameter not set"


def prepare(phases: PhaseProgressDisplay) -> tuple[image.DemoDiskImage, emulator.QemuInstallation]:
    """Return the demo's disk and a QEMU. Building the disk runs this command again through sudo."""
    computer.adopt_caller_environment()  # under sudo, the cache is still the caller's
    disk = image.image_location_in_cache(cache())
    if not disk.directory.exists():
        computer.require_root()
        with phases.phase("packages", "installing the tools that build a disk") as say:
            computer.ensure_packages(say)
        computer.make_directory_for_caller(disk.directory.parent)
        computer.make_directory_for_caller(debian.cache_directory())
        with (
            phases.phase("image", "building the demo host (once)") as say,
            ThreadPoolExecutor() as pool,
        ):
            pool.submit(emulator.find, say)  # if the download fails, it is repeated below
            image.build(disk, say)
        give_to_caller(debian.cache_directory())
        computer.drop_root()
    return disk, emulator.find(phases.print_message)


def run(phases: PhaseProgressDisplay) -> None:
    """Run the demo. Raises ``RackMachineError`` unless the twin reports the broken service."""
    with running_demo_host(*prepare(phases)) as host:
        with phases.phase("boot", "booting the demo host, a Debian server with a photo service"):
            host.wait_until_booted()
        phases.print_message(
            f"\n1. Make a typo in the service's settings. It keeps running.\n$ {DRIFT}"
        )
        host.run(f"{DRIFT} && systemctl is-active {SERVICE}")
        phases.print_message(
            "\n2. Run the checks, none of which knows this service, and boot a twin: a copy of "
            "the host, from its own disk."
        )
        require_detection(_verify_with_twin(host, phases)["findings"])
        host.run(f"systemctl is-active {SERVICE}")
        phases.print_message(
            f"\nThe twin found that {SERVICE} would not survive a reboot. On the host it still "
            "runs: the host was only read.\nThe demo host is now deleted. Try your own: "
            f"{program_command()} verify HOST --twin"
        )


def require_detection(findings: Iterable[Mapping[str, Any]]) -> None:
    """Raise ``RackMachineError`` unless a twin's finding names the broken service and the cause."""
    problems = (
        it["problem"]
        for it in findings
        if it["verdict"] == "fail" and it["check"].startswith("twin_")
    )
    if not any(SERVICE in it and CAUSE in it for it in problems):
        raise RackMachineError(
            f"the twin (a test boot of a disk copy) did not report why {SERVICE} fails",
            "see its output above",
        )


def _verify_with_twin(host: DemoHost, phases: PhaseProgressDisplay) -> dict[str, Any]:
    """Show and run ``blackstart verify --twin``, and return its JSON document."""
    shown = shlex.join(["blackstart", "verify", host.verify_arguments[0], "--twin"])
    phases.print_message(f"$ {shown}")
    with tempfile.TemporaryDirectory() as scratch:
        output = Path(scratch, "verify.json")
        command = module_command("blackstart", "verify", *host.verify_arguments, "--twin")
        # Timeouts are meant for real machines, and this one is probably emulated.
        environment = {"BLACKSTART_SLOWNESS": "4", "BLACKSTART_NO_STATE": "1", **os.environ}
        # In a directory of its own, so that the user's checks and records are not involved.
        subprocess.run([*command, f"--json={output}"], cwd=scratch, env=environment, check=False)
        if not output.exists():
            raise RackMachineError(
                "the check of the demo host gave no result", "see its output above"
            )
        document: dict[str, Any] = json.loads(output.read_text())
        return document
