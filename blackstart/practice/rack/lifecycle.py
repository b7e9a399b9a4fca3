"""Starts and stops a rack, and restores its saved state."""

import json
import os
import shutil
import subprocess
import sys
import time
from contextlib import AbstractContextManager
from dataclasses import asdict, replace
from pathlib import Path

from blackstart.pace import VARIABLE
from blackstart.practice.rack import (
    client,
    container,
    disks,
    host,
    image,
    kvm,
    network,
    readiness,
    record,
    speed,
    status,
)
from blackstart.practice.rack.command import SYSTEM_PATH
from blackstart.practice.rack.controller import RackSupervisorSettings
from blackstart.practice.rack.directories import CLONE, RUNTIME, RackDirectory, cache
from blackstart.practice.rack.errors import RackError, RackMachineError, RackPrerequisiteError
from blackstart.practice.rack.phases import PhaseProgressDisplay
from blackstart.practice.rack.record import ProcessIdentity, RunningRackRecord
from blackstart.practice.rack.topology import TOPOLOGIES, RackTopology
from blackstart.runtime.files import locked
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.location import give_to_caller

# --- Starts the rack's controller process, and waits for its answer.

CONTROLLER_START_S = 150.0


def start_controller(
    settings: RackSupervisorSettings, home: RackDirectory, slowness: float
) -> ProcessIdentity:
    """Start the controller process inside the rack's network, with timeouts scaled by
    ``slowness``.
    """
    words = [
        "nsenter",
        f"--net={network.HANDLE}",
        sys.executable,
        "-P",
        "-m",
        "blackstart.practice.rack.controller",
    ]
    environment = {
        **os.environ,
        "PYTHONPATH": str(CLONE),
        "PYTHONDONTWRITEBYTECODE": "1",
        "PATH": SYSTEM_PATH,
        VARIABLE: f"{slowness:.2f}",
    }
    with home.controller_log.open("w") as log:
        process = subprocess.Popen(
            words,
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=log,
            text=True,
            cwd="/",
            env=environment,
            start_new_session=True,
        )
    assert process.stdin is not None
    process.stdin.write(json.dumps(asdict(settings)))
    process.stdin.close()
    started = ProcessIdentity.from_pid(process.pid)
    if started is None:
        raise RackError("the rack's controller exited at once", f"read {home.controller_log}")
    return started


def wait_for_controller(entry: RunningRackRecord) -> None:
    """Wait until all machines are switched on and the command socket answers."""
    limit_s = entry.slowness * CONTROLLER_START_S
    deadline = time.monotonic() + limit_s
    log = entry.home_directory().controller_log
    while time.monotonic() < deadline:
        if not entry.is_controller_running:
            said = log.read_text(errors="replace").strip().splitlines() or ["no output"]
            raise RackMachineError(f"the rack's controller exited: {said[-1]}", f"read {log}")
        try:
            client.call("GET", "/", timeout=2.0)
        except RackError:
            time.sleep(0.1)
        else:
            return
    raise RackMachineError(f"the machines did not start in {limit_s:.0f} s", f"read {log}")


# --- Starts and stops a rack, and restores its saved state.

LOCK = Path("/run/blackstart-rack.lock")
LOCK_TIMEOUT_S = 30.0
CONTROLLER_END_S = 20.0
STRAY_END_S = 2.0
SAVED_FOR_S = 6 * 86400.0
ALREADY = "the rack is up already"


def lifecycle_lock() -> AbstractContextManager[int]:
    """Hold the lock that serialises ``rack up``, ``down`` and ``reset``."""
    problem = "another 'rack up', 'down' or 'reset' is running"
    return locked(LOCK, RackError(problem, "wait until it has finished"), LOCK_TIMEOUT_S)


def prepare(phases: PhaseProgressDisplay) -> None:
    """Install what this computer lacks for a rack."""
    os.umask(0o022)
    with phases.phase("host", "Getting this computer ready") as say:
        host.ensure_packages(say)


def build(topology: RackTopology, phases: PhaseProgressDisplay) -> image.RackImage:
    """Return the disk image for the machines, building it if it is not cached."""
    host.make_directory_for_caller(cache())
    with phases.phase("image", "Building the machines' image, once") as say:
        return image.ensure(
            cache(), say, topology.packages, with_emulator=not topology.is_container
        )


def up(
    topology: RackTopology, phases: PhaseProgressDisplay, *, take_over: bool, fresh: bool
) -> str:
    """Start the rack, from its saved state if there is one, and return a message about it.

    ``fresh`` deletes the disks and the saved state, and boots from scratch. ``take_over`` stops a
    running rack of another clone or topology.

    Raises ``RackPrerequisiteError`` if such a rack is running and ``take_over`` is not set. Raises
    ``RackMachineError`` if a machine does not become ready; the rack then stays up for inspection.
    Ctrl-C stops only a rack that this call started.
    """
    prepare(phases)
    with lifecycle_lock():
        home = RackDirectory(cache() / disks.topology_directory_name(topology))
        running = record.read()
        if running is not None and running.is_controller_running:
            if not (fresh or take_over) and _is_current(running, topology, home):
                if running.phase != "ready":
                    _wait_until_ready(running, topology, phases)
                return ALREADY
            _refuse_other_rack(running, topology, take_over=take_over)
        with phases.phase("clean up"):
            _stop_and_clean_up()
        try:
            return _start_machines(home, topology, phases, fresh=fresh)
        except KeyboardInterrupt:
            _stop_and_clean_up()
            raise


def _start_machines(
    home: RackDirectory, topology: RackTopology, phases: PhaseProgressDisplay, *, fresh: bool
) -> str:
    """Boot the machines or load their saved state, and return a message that says which."""
    base = build(topology, phases)
    with phases.phase("virtualisation", "Measuring how fast this computer runs machines"):
        if topology.is_container:
            accelerated, slowness = False, speed.container_slowness()
        else:
            accelerated = kvm.works(base, cache())
            slowness = speed.slowness(base, cache(), accelerated=accelerated)
    if words := speed.slowness_notice(slowness):
        phases.print_message(words)
    load = not fresh and _saved_build(home) == base.build
    if not load:
        with phases.phase("disks", "Creating the disks") as say:
            _delete_stale_caches(home, topology)
            disks.create_rack_files(home, topology.with_scaled_leases(slowness), base, say)
            if not (accelerated or topology.is_container or speed.has_cpus_for(topology)):
                home.single_cpu_marker.touch()
            give_to_caller(home.directory)
    entry = RunningRackRecord(
        topology.name,
        str(CLONE),
        str(home.directory),
        "starting",
        slowness=slowness,
        made_at=time.time(),
        kvm=accelerated,
    )
    entry.write()
    with phases.phase("machines start", "Switching the machines on"):
        network.create(topology)
        settings = RackSupervisorSettings(
            topology.name, str(home.directory), str(base.directory), kvm=accelerated, load=load
        )
        entry = replace(entry, controller=start_controller(settings, home, slowness))
        entry.write()
        wait_for_controller(entry)
    _wait_until_ready(entry, topology, phases, loaded=load)
    return "the rack is up" + (" from its saved state" if load else "")


def _describe_size(topology: RackTopology) -> str:
    machines = "a container" if topology.is_container else f"{len(topology.machines)} machines"
    return f"{machines} with {len(topology.guests)} guests"


def _saved_build(home: RackDirectory) -> str | None:
    """Return the id of the image build that the saved state belongs to; ``None`` without a state.

    A state older than six days is ignored, because its backups would be too old for a drill.
    """
    if (
        not home.saved_state_marker.exists()
        or time.time() - home.saved_state_marker.stat().st_mtime > SAVED_FOR_S
    ):
        return None
    return str(json.loads(home.saved_state_marker.read_text())["build"])


def _is_current(running: RunningRackRecord, topology: RackTopology, home: RackDirectory) -> bool:
    """Return whether the running rack can be reused instead of being restarted.

    It must belong to this clone and its current code, and every machine must be on. It must also be
    ready, unless there is no saved state to restore instead: then it may just be slow.
    """
    mine = (str(CLONE), topology.name, str(home.directory))
    if (running.clone, running.topology, running.home) != mine:
        return False
    machines = status.read_status().machines.values()
    on = bool(machines) and all(machine["power"] == "On" for machine in machines)
    return on and (running.phase == "ready" or not home.saved_state_marker.exists())


def _refuse_other_rack(
    running: RunningRackRecord, topology: RackTopology, *, take_over: bool
) -> None:
    whose = []
    if running.clone != str(CLONE):
        whose.append(f"of the clone {running.clone}")
    if running.topology != topology.name:
        whose.append(f"with the topology '{running.topology}'")
    if whose and not take_over:
        raise RackPrerequisiteError(
            f"another rack {' '.join(whose)} is up on this host",
            f"wait until it is stopped, or replace it: {blackstart_command('rack up --replace')}",
        )


def _delete_stale_caches(home: RackDirectory, topology: RackTopology) -> None:
    """Delete older rack directories of this topology, and images that no topology needs."""
    keep = {image.content_hash(it.packages) for it in (topology, *TOPOLOGIES.values())}
    for other in cache().glob(f"{topology.name}-*"):
        if other != home.directory:
            shutil.rmtree(other)
    for other in (cache() / "images").glob("*/base.raw"):
        if other.parent.name not in keep:
            shutil.rmtree(other.parent)


def _wait_until_ready(
    entry: RunningRackRecord,
    topology: RackTopology,
    phases: PhaseProgressDisplay,
    *,
    loaded: bool = False,
) -> None:
    """Wait for the rack to boot and save its state; if it was ``loaded``, only set its clocks."""
    home = entry.home_directory()
    try:
        if loaded:
            with phases.phase("clocks", f"Waking up {_describe_size(topology)}"):
                readiness.set_clocks(home, topology, entry.slowness)
        else:
            with phases.phase("boot", f"Starting {_describe_size(topology)}") as say:
                readiness.wait_until_ready(home, topology, entry.slowness, say)
    except RackError:
        replace(entry, phase="not ready").write()
        raise
    if not (loaded or topology.is_container):
        with phases.phase("save state", "Saving the machines' state for the next start"):
            build = client.call("POST", "/save", timeout=entry.slowness * client.LONG_S)["build"]
            home.saved_state_marker.write_text(json.dumps({"build": build}))
    replace(entry, phase="ready").write()


def reset(topology: RackTopology, phases: PhaseProgressDisplay) -> None:
    """Restore the saved state of every machine, including those that are switched off.

    A container has no saved state, and is created again. Raises ``RackPrerequisiteError`` if no
    rack of this clone is up, or if virtual machines have no saved state.
    """
    if topology.is_container:
        up(topology, phases, take_over=False, fresh=True)
        return
    with lifecycle_lock():
        entry = record.read()
        if entry is None or not entry.is_controller_running:
            raise RackPrerequisiteError("no rack is up", blackstart_command("rack up"))
        _refuse_other_rack(entry, topology, take_over=False)
        if not entry.home_directory().saved_state_marker.exists():
            raise RackPrerequisiteError(
                "this rack has no saved state to restore", blackstart_command("rack up --fresh")
            )
        with phases.phase("restore"):
            client.call("POST", "/restore", timeout=entry.slowness * client.LONG_S)
        entry = replace(entry, made_at=time.time())
        _wait_until_ready(entry, topology, phases, loaded=True)


def down() -> bool:
    """Stop any rack on this computer and clean up after it; return whether there was one."""
    with lifecycle_lock():
        return _stop_and_clean_up()


def _stop_and_clean_up() -> bool:
    entry = record.read()
    found = entry is not None or network.exists() or RUNTIME.exists()
    if entry is not None and entry.controller is not None:
        entry.controller.terminate(CONTROLLER_END_S)
    for machine in record.recorded_machine_processes():
        machine.terminate(0)
    for process in network.processes():
        process.terminate(STRAY_END_S)
    container.release()
    network.remove()
    if RUNTIME.exists():
        shutil.rmtree(RUNTIME)
    return found
