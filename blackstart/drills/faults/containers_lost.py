"""The ``containers-lost`` fault: Docker loses the containers of its Compose projects.

Restart policies do not help then; only a host that applies its Compose definitions again recovers.
A guest is also stopped hard, and has its next boot to do that (``guest_stop``). A node has no
hypervisor to start it again, so it stays up: Docker and the units that deploy the projects at boot
are restarted instead.

A service that deploys a project through a script is not recognised. It restarts with Docker only if
it has ``Requires=docker.service`` or ``PartOf=docker.service``.
"""

import re
import shlex
from dataclasses import dataclass

from blackstart.drills.faults.base import (
    PREDICTIONS,
    Fault,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.guest_stop import (
    REDEPLOY_S,
    GuestStopFault,
    redeploy_steps,
    wipe_command,
)
from blackstart.drills.faults.on_host import CHANGE_TIMEOUT_S, run_guarded
from blackstart.drills.faults.planned_undo import UndoStepReverter, run_undo_actions
from blackstart.drills.faults.service import BITE_S
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.linux.systemd import parse_blocks, quote_units
from blackstart.model.faults.changes import RestartUnitStep
from blackstart.model.faults.undo import RedeployComposeProjectStep, StartUnitStep
from blackstart.model.hosts.service_units import DOCKER_UNITS
from blackstart.model.outages.subjects import subjects_on
from blackstart.model.site.inventory import Inventory
lazy from blackstart.drills.faults.redeploying import plan_redeployment, run_on_guest
lazy from blackstart.drills.faults.units import first_active_unit, read_invocation_id

BOOT_JOBS = """\
systemctl show --property=Id,UnitFileState,WorkingDirectory,ExecStart \
--property=ExecStartPre,ExecStartPost,ExecStop,ExecStopPost '*.service' --all || exit
echo
grep -rhs '^[[:space:]]*@reboot' /etc/crontab /etc/cron.d /var/spool/cron | sed 's/^/Cron=/'"""
"""A script that prints what may deploy a project at boot: services, and cron's @reboot jobs."""
_IRREVERSIBLE = {
    r"(docker|compose)\b[^;&|]*\s(pull|build|--build|--pull[= ]always|--rmi)(?![^\s;=])": (
        "may replace its images with another version"
    ),
    r"compose\b[^;&|]*\sdown\b[^;&|]*\s(-v|--volumes)\b": "deletes its volumes",
}
"""Commands that no undo reverses, each with its effect on a Compose project."""


@dataclass(frozen=True)
class ContainerRemovalFault(UndoStepReverter):
    """Remove the containers of every declared Compose project on ``target``."""

    target: str
    name: str = "containers-lost"

    def adapt_to_target(self, site: SiteDrivers) -> Fault:
        """Return this fault for a node, and the hard stop with a wipe for a guest."""
        if self.target in site.inventory.nodes:
            return self
        return GuestStopFault(self.target, _projects_on(site.inventory, self.target))

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the removal, with an undo that starts Docker and redeploys the projects.

        Raises ``Rejected`` if a project is not running, could not be redeployed unchanged, keeps
        data inside its containers, or is deployed only by a job that needs a reboot.
        """
        inventory, host = site.inventory, self.target
        names = _projects_on(inventory, host)
        if not names:
            raise Rejected(f"the inventory declares no Compose project on {host}")
        engine = first_active_unit(site, host, DOCKER_UNITS)
        projects = [plan_redeployment(site, name, inventory.compose[name]) for name in names]
        jobs = run_on_guest(site, host, BOOT_JOBS, "what deploys the Compose projects at boot")
        deployers = dict.fromkeys(unit for it in projects for unit in find_deployers(jobs, it))
        undo = (StartUnitStep(unit=engine), *projects)
        restarted = " and ".join(filter(None, [engine, ", ".join(deployers)]))
        return FaultPlan(
            fault=self.name,
            target=host,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=(
                *(f"compose/{name}" for name in names),
                *subjects_on(inventory, host),
                f"every other Docker container on {host}",
            ),
            manual_undo_commands=tuple(
                manual_command(inventory, host, action.by_hand()) for action in undo
            ),
            parameters={
                "projects": names,
                "restart": [engine, *deployers],
                PREDICTIONS: [
                    f"{host} stays up; after the removal, the drill restarts {restarted}"
                ],
            },
            state_before={"invocation": read_invocation_id(site, host, engine)},
            undo=undo,
            undo_host=host,
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Remove the containers, then restart Docker and the units that deploy them.

        Raises ``Rejected`` if a container is left, or the dead-man timer has fired.
        """
        for project in redeploy_steps(plan):
            run_guarded(site, plan, wipe_command(project), "removing the containers")
        restarts = (RestartUnitStep(unit=unit).command() for unit in plan.parameters["restart"])
        run_guarded(site, plan, " && ".join(restarts), "restarting Docker")

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that Docker has restarted; the removal has already seen that none was left."""
        engine, names = plan.parameters["restart"][0], ", ".join(plan.parameters["projects"])

        def check_restarted() -> FaultConfirmation:
            if read_invocation_id(site, self.target, engine) == plan.state_before["invocation"]:
                return FaultConfirmation(False, f"{engine} has not restarted")
            return FaultConfirmation(
                True, f"{self.target}: {names} had no container left, and {engine} has restarted"
            )

        late = f"{self.target}, {BITE_S:.0f} s after the containers were removed"
        return poll_until_proven(
            site, check_restarted, bound_s=BITE_S, host=self.target, otherwise=late
        )

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the host redeploys every project within 120 s, before the undo does."""
        projects = dict(zip(plan.parameters["projects"], redeploy_steps(plan), strict=True))

        def check_redeployed() -> FaultConfirmation:
            missing = [
                name
                for name, project in projects.items()
                if not site.runner.run(self.target, project.proof(), timeout_s=CHANGE_TIMEOUT_S).ok
            ]
            if missing:
                first = projects[missing[0]]
                return FaultConfirmation(
                    False,
                    f"{', '.join(missing)} was not redeployed; restart policies do not bring back "
                    f"a lost container, so run `{first.command()}` from an enabled systemd service "
                    "with Type=oneshot, RemainAfterExit=yes, Requires=docker.service and "
                    "After=docker.service",
                )
            return FaultConfirmation(
                True, f"{self.target}: {', '.join(projects)} was redeployed by the host itself"
            )

        late = f"{self.target}, {REDEPLOY_S:.0f} s after Docker restarted"
        return poll_until_proven(
            site, check_redeployed, bound_s=REDEPLOY_S, host=self.target, otherwise=late
        )

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Start Docker and redeploy the projects, leaving alone what the host has brought back."""
        run_undo_actions(
            site,
            plan,
            (it for it in plan.undo if not self._test_succeeds(site, plan, it.proof(), it)),
        )


def _projects_on(inventory: Inventory, host: str) -> tuple[str, ...]:
    return tuple(name for name, project in inventory.compose.items() if project.host == host)


def find_deployers(jobs: str, project: RedeployComposeProjectStep) -> list[str]:
    """Return the enabled services that run ``compose up`` for a project, given ``BOOT_JOBS``.

    Raises ``Rejected`` if only cron does that: the drill would fail a host that recovers at boot.
    Also raises it if restarting such a service would upgrade the project or delete its volumes.
    """
    units = []
    for unit in parse_blocks(jobs.splitlines()):
        lines = [(key, line) for key, value in unit.items() for line in value.splitlines()]
        directory = unit.get("WorkingDirectory", "").lstrip("!-").rstrip("/")
        commands = " ".join(value for key, value in lines if key == "ExecStart")
        if unit.get("UnitFileState") == "enabled" and _deploys(f"{directory} {commands}", project):
            _require_safe_restart(unit["Id"], lines, project)
            units.append(unit["Id"])
    by_cron = any(_deploys(job, project) for job in re.findall(r"(?m)^Cron=(.*)", jobs))
    if by_cron and not units:
        raise Rejected(
            f"{project.guest}: only an @reboot job of cron deploys {project.directory}, and this "
            "drill does not reboot a node; deploy the project from an enabled systemd service "
            f"with WorkingDirectory={shlex.quote(project.directory)} instead"
        )
    return units


def _require_safe_restart(
    unit: str, settings: list[tuple[str, str]], project: RedeployComposeProjectStep
) -> None:
    for key, command in settings:
        for pattern, effect in _IRREVERSIBLE.items():
            if key.startswith("Exec") and re.search(pattern, command):
                raise Rejected(
                    f"{project.guest}: this drill restarts {unit}, which deploys "
                    f"{project.directory} and {effect} in {key}=; remove that step: "
                    f"systemctl edit --full {quote_units(unit)}"
                )


def _deploys(command: str, project: RedeployComposeProjectStep) -> bool:
    """Return whether a command line runs ``compose up`` in a project's directory or on its file."""
    places = "|".join(map(re.escape, (project.directory, *project.files)))
    return bool(
        re.search(r"compose\b.*\sup\b", command)
        and re.search(rf"(?<![\w./-])({places})/?(?![\w./-])", command)
    )


def remove_compose_containers(host: str) -> ContainerRemovalFault:
    """Remove the containers of a host's Compose projects; the host must redeploy them by itself.

    A guest is also stopped hard and started again. A node stays up, and Docker is restarted.
    """
    return ContainerRemovalFault(host)
