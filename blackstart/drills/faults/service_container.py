"""Restart, stop or kill one Docker container, or restart one of Podman.

``docker kill`` and ``docker stop`` suspend the restart policy. A crash is therefore a SIGKILL that
is sent to the container's first process from outside of Docker.
"""

import json
from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    poll_until_proven,
)
from blackstart.drills.faults.container_steps import (
    KillContainerStep,
    RestartContainerStep,
    RestartPodmanContainerStep,
    StopContainerStep,
    inspect_command,
)
from blackstart.drills.faults.on_host import CHANGE_TIMEOUT_S, run_guarded
from blackstart.drills.faults.service_base import SingleServiceFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.model.faults.steps import FaultStep
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_and_shorten
lazy from blackstart.model.repairs.containers import set_restart_policy

EFFECT_S = paced(30.0)
DEFAULT_STOP_S = 10
_SCOPE_PREFIXES = {"docker": "docker", "podman": "libpod"}
_FIELDS = (
    *("ID", "State.Status", "State.StartedAt", "HostConfig.RestartPolicy.Name"),
    *("HostConfig.AutoRemove", "Config.StopTimeout"),
)


@dataclass(frozen=True, slots=True)
class _ContainerState:
    id: str
    status: str
    started_at: str
    policy: str
    is_removed_at_stop: bool
    stop_s: int | None


@dataclass(frozen=True)
class _ContainerFault(SingleServiceFault):
    target: str
    container: str
    engine: ClassVar[str] = "docker"

    @property
    def service(self) -> ServiceTarget:
        """The container to break."""
        return ServiceTarget(self.target, self.container, "container")

    @abstractmethod
    def change(self) -> FaultStep:
        """Return the one change that the fault makes."""

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the change. Raises ``Rejected`` if the container could not be started again."""
        state, name = self.read_state(site), f"{self.target}: the container {self.container}"
        if state.status != "running":
            raise Rejected(f"{name} is {state.status}")
        if state.is_removed_at_stop:
            raise Rejected(f"{name} was started with --rm, so it could not be started again")
        return (self.change(),)

    def read_state(self, site: SiteDrivers) -> _ContainerState:
        """Read the container's state. Raises ``DriverError``."""
        template = "[" + ",".join(f"{{{{json .{name}}}}}" for name in _FIELDS) + "]"
        output = self.read(site, inspect_command(self.container, template, self.engine))
        try:
            return _ContainerState(*json.loads(output))
        except ValueError, TypeError:
            raise Rejected(
                f"{self.target}: {self.engine} inspect printed {mask_and_shorten(output, 120)!r}"
            ) from None

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the container's start and stop timeout, and its scope as the unit that stops."""
        state = self.read_state(site)
        stop_s = DEFAULT_STOP_S if state.stop_s is None else max(state.stop_s, DEFAULT_STOP_S)
        return {
            "unit": f"{_SCOPE_PREFIXES[self.engine]}-{state.id}.scope",
            "started_at": state.started_at,
            "stop_s": stop_s,
        }

    def apply(self, site: SiteDrivers, plan: FaultPlan, change: FaultStep) -> None:
        """Apply the change, allowing for the container's own stop timeout."""
        timeout_s = plan.state_before["stop_s"] + CHANGE_TIMEOUT_S
        run_guarded(site, plan, change.command(), change.kind, timeout_s=timeout_s)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 30 s that the container's old process has ended."""

        def check_ended() -> FaultConfirmation:
            state, name = self.read_state(site), f"{self.target}: the container {self.container}"
            if state.started_at != plan.state_before["started_at"]:
                return FaultConfirmation(True, f"{name} has a new process")
            return FaultConfirmation(state.status != "running", f"{name} is {state.status}")

        return poll_until_proven(site, check_ended, bound_s=EFFECT_S, host=self.target)


@dataclass(frozen=True)
class _SelfHealingContainerFault(_ContainerFault):
    within_s: float
    reversibility: FaultReversibility = field(default=FaultReversibility.SELF_HEALING, init=False)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the container runs again before the undo would start it."""

        def check_running() -> FaultConfirmation:
            state, name = self.read_state(site), f"the container {self.container}"
            if state.status == "running":
                return FaultConfirmation(True, f"{self.target}: {name} runs again")
            if state.policy not in ("", "no") or self.engine == "podman":
                return FaultConfirmation(
                    False, f"{name} is {state.status}; see: {self.engine} logs {self.container}"
                )
            return FaultConfirmation(
                False,
                f"{name} is {state.status}, and has no restart policy; set `restart:` in its "
                f"Compose file, or run: {set_restart_policy(self.container)}",
            )

        timeout_s = paced(self.within_s)
        late = f"{self.target}, after {timeout_s:.0f} s"
        return poll_until_proven(
            site, check_running, bound_s=timeout_s, host=self.target, otherwise=late
        )


@dataclass(frozen=True)
class ContainerRestartFault(_SelfHealingContainerFault):
    """Restart a container on ``target``."""

    name: str = "service-restart"

    def change(self) -> FaultStep:
        return RestartContainerStep(container=self.container)


@dataclass(frozen=True)
class PodmanRestartFault(ContainerRestartFault):
    """Restart a Podman container that no unit runs."""

    engine: ClassVar[str] = "podman"

    @property
    def service(self) -> ServiceTarget:
        """The container to restart."""
        return ServiceTarget(self.target, self.container, "podman")

    def change(self) -> FaultStep:
        return RestartPodmanContainerStep(name=self.container)


@dataclass(frozen=True)
class ContainerKillFault(_SelfHealingContainerFault):
    """Kill a container on ``target``; it must run again within ``within_s``."""

    name: str = "service-kill"

    def change(self) -> FaultStep:
        return KillContainerStep(container=self.container)


@dataclass(frozen=True)
class ContainerStopFault(_ContainerFault):
    """Stop a container on ``target``, and keep it down."""

    name: str = "service-stop"

    def change(self) -> FaultStep:
        return StopContainerStep(container=self.container)

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that nothing has started the container again."""
        state, name = self.read_state(site), f"the container {self.container}"
        if state.status == "running" or state.started_at != plan.state_before["started_at"]:
            return FaultConfirmation(False, f"{self.target}: something else restarted {name}")
        return FaultConfirmation(True, f"{self.target}: {name} is {state.status}")
