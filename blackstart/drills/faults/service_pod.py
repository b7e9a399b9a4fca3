"""Restart one container of a Kubernetes pod, on its node.

The drill only stops the container, and the kubelet starts a new one in the same pod. The pod is not
deleted, so it keeps its node, its address and its volumes.
"""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    poll_until_proven,
)
from blackstart.drills.faults.container_steps import ContainerName
from blackstart.drills.faults.on_host import CHANGE_TIMEOUT_S, run_guarded
from blackstart.drills.faults.service_base import SingleServiceFault
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.service_target import ServiceTarget, service_label
from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.observe.services.pods import CONTAINER_NAME, CRICTL, POD_UID, PodContainer
from blackstart.pace import paced

EFFECT_S = paced(30.0)
RETURN_S = paced(120.0)
"""Seconds to wait for the kubelet, which delays repeated restarts of a container."""
HexId = Annotated[str, Field(pattern=r"^[0-9a-f-]{1,64}$")]


class AwaitPodContainerStep(UndoStep):
    """Wait for the kubelet, which alone can start a pod's container."""

    is_replaced_by_reboot = True
    kind: Literal["await-pod-container"] = "await-pod-container"
    pod_uid: HexId
    name: ContainerName

    def command(self) -> str:
        return "true"

    def by_hand(self) -> str:
        return f"crictl ps --all --label {POD_UID}={self.pod_uid}"

    def proof(self) -> str:
        """Return a shell test that the container runs, or that its pod has been replaced."""
        pod = f"--quiet --label {POD_UID}={self.pod_uid}"
        return (
            f"containers=$({CRICTL} ps {pod} --label {CONTAINER_NAME}={self.name}) && "
            f"pods=$({CRICTL} pods {pod} --state ready) && "
            '{ [ -n "$containers" ] || [ -z "$pods" ]; }'
        )


class StopPodContainerStep(FaultStep):
    """Stop a pod's container, and kill it after ``grace_s``."""

    kind: Literal["stop-pod-container"] = "stop-pod-container"
    id: HexId
    pod_uid: HexId
    name: ContainerName
    grace_s: int

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a shell test that succeeds if the container is running."""
        return f'[ -n "$({CRICTL} ps --quiet --id {self.id})" ]'

    def command(self) -> str:
        return f"{CRICTL} stop --timeout {self.grace_s} {self.id}"

    def undo(self) -> tuple[UndoStep, ...]:
        return (AwaitPodContainerStep(pod_uid=self.pod_uid, name=self.name),)


@dataclass(frozen=True)
class PodRestartFault(SingleServiceFault):
    """Stop a pod's container on the node ``target``; the kubelet must start it again."""

    target: str
    container: PodContainer
    name: str = "service-restart"
    reversibility: FaultReversibility = field(default=FaultReversibility.SELF_HEALING, init=False)

    @property
    def service(self) -> ServiceTarget:
        """The container to restart."""
        return ServiceTarget(self.target, self.container.qualified_name, "pod")

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the stop of the container."""
        container = self.container
        return (
            StopPodContainerStep(
                id=container.id,
                pod_uid=container.pod_uid,
                name=container.name,
                grace_s=container.grace_s,
            ),
        )

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Return the plan, with a notice that it has no undo. Raises ``DriverError``."""
        notice = "only the kubelet can start it again; with imagePullPolicy Always, that needs DNS"
        return super().plan(site).with_notice(notice)

    def apply(self, site: SiteDrivers, plan: FaultPlan, change: FaultStep) -> None:
        """Stop the container, allowing for its grace period."""
        timeout_s = self.container.grace_s + CHANGE_TIMEOUT_S
        run_guarded(site, plan, change.command(), change.kind, timeout_s=timeout_s)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 30 s that the old container has stopped."""

        def check_stopped() -> FaultConfirmation:
            runs = bool(self.read(site, f"{CRICTL} ps --quiet --id {self.container.id}").strip())
            state = "still runs" if runs else "was stopped"
            return FaultConfirmation(not runs, f"{self._label} {state}")

        return poll_until_proven(site, check_stopped, bound_s=EFFECT_S, host=self.target)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the kubelet has started a new container."""
        (undo,) = plan.undo

        def check_running() -> FaultConfirmation:
            if self.command_succeeds(site, undo.proof()):
                return FaultConfirmation(True, f"{self._label} runs again")
            pod = f"--namespace {self.container.namespace} pod {self.container.pod}"
            return FaultConfirmation(False, f"{self._label} is down; see: kubectl describe {pod}")

        return poll_until_proven(site, check_running, bound_s=RETURN_S, host=self.target)

    @property
    def _label(self) -> str:
        return f"{self.target}: {service_label(self.service.key)}"
