"""The result of an upgrade on a copy, and the records of its Compose containers."""

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from blackstart.model.hypervisors.restore_points import UPGRADE_JUDGEMENT
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import CauseWithRegressions
from blackstart.predict.upgrades.job_log import join_last_lines
from blackstart.predict.upgrades.model import PendingGuestUpgrade
from blackstart.runtime.redaction import quote_log

JUDGEMENT = UPGRADE_JUDGEMENT
PARTS = (
    *("fetch", "restore", "boot", "hand in packages", "install packages", "hand in images"),
    *("install images", "start containers", "reboot", "come back"),
)
_STEP_LABELS = {
    "fetch": "download",
    "hand in packages": "transfer packages",
    "hand in images": "transfer images",
    "come back": "recovery",
}


class RestoredGuestUpgradeResult(Record):
    """The result of upgrading one copy; it passes if ``failed`` and ``unproven`` are empty.

    ``came_back`` is ``None`` if the copy was not rebooted or could not be inspected afterwards.
    ``took`` has the seconds of each step. ``asked`` lists the prompts that a person would have had
    to answer.
    """

    failed: tuple[str, ...] = ()
    unproven: tuple[str, ...] = ()
    came_back: bool | None = None
    took: dict[str, float] = {}  # noqa: RUF012 - pydantic copies it
    changed: tuple[str, ...] = ()
    asked: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    coverage: ComparisonCoverage | None = None

    def lines(self) -> Iterator[tuple[str, str]]:
        """Yield the timings, coverage, changes, prompts and notes as (label, text)."""
        if self.took:
            parts = sorted(self.took.items(), key=lambda item: PARTS.index(item[0]))
            yield (
                "took",
                ", ".join(f"{step_label(part)} {format_duration(it)}" for part, it in parts),
            )
        if self.coverage is not None:
            texts = (self.coverage.describe(), *self.coverage.describe_gaps())
            yield from (("compared", text) for text in texts)
        yield from (("changed", it) for it in self.changed)
        yield from (("prompt", it) for it in self.asked)
        yield from (("note", it) for it in self.notes)


def step_label(step: str) -> str:
    """Return the display name of a step in ``PARTS``, whose own names are stored JSON keys."""
    return _STEP_LABELS.get(step, step)


def describe_loss(loss: CauseWithRegressions) -> str:
    """Return a loss with its reason, or with the end of its log if no line looks like an error."""
    has_stopped = loss.problem.part in ("units", "containers")
    own = [it for it in loss.log if not it.startswith("systemd: ")]
    if has_stopped and own and not any(it in loss.reason for it in own):
        return f"{loss.reason}; its log ends with: {quote_log(join_last_lines(own))}"
    return loss.reason


def is_permanent_loss(loss: StateRegression) -> bool:
    """Return whether something that stopped working after an upgrade cannot recover by waiting.

    A port may still open, and a restart loop may still end.
    """
    return loss.final or loss.part in ("packages", "modules")


_LABEL = 'index .Config.Labels "com.docker.compose.{}"'.format
CONTAINER_FIELDS = (
    *map(_LABEL, ("project.working_dir", "oneoff", "service", "project")),
    *map(_LABEL, ("project.config_files", "project.environment_file")),
    *(".Id", ".Image", ".RestartCount", ".State"),
)


@dataclass(frozen=True, slots=True)
class ComposeProjectContainer:
    """A container of a Compose project; ``options`` are the Compose options that created it."""

    service: str
    id: str
    image: str
    status: str
    health: str
    exit_code: int
    restarts: int
    options: tuple[str, ...]

    def health_problem(self, earlier: Mapping[str, ComposeProjectContainer]) -> str | None:
        """Describe why the container is not healthy, or return ``None`` if it is.

        ``earlier`` has the containers of the previous poll by id, to detect restarts.
        """
        again = self.id in earlier and earlier[self.id].restarts < self.restarts
        if self.status == "restarting" or again:
            return "keeps restarting"
        if self.status == "exited":
            return f"has exited with status {self.exit_code}"
        if self.status != "running":
            return f"is {self.status}"
        return {"unhealthy": "is unhealthy", "starting": "is not healthy yet"}.get(self.health)


def read_containers(text: str, directory: str) -> tuple[ComposeProjectContainer, ...]:
    """Parse a Compose project's containers, with ``CONTAINER_FIELDS``. Raises ``ValueError``."""
    real, *records = text.splitlines()
    found = []
    for record in records:
        home, one_off, service, project, files, variables, *rest = json.loads(record)
        identity, image, restarts, state = rest
        if home not in (directory.rstrip("/"), real) or one_off == "True":
            continue
        options = ["--project-name", project, "--project-directory", home]
        for option, paths in (("--file", files), ("--env-file", variables)):
            options += [word for it in (paths or "").split(",") if it for word in (option, it)]
        found.append(
            ComposeProjectContainer(
                service=service,
                id=identity,
                image=image,
                status=state["Status"],
                health=(state.get("Health") or {}).get("Status", ""),
                exit_code=state["ExitCode"],
                restarts=restarts,
                options=tuple(options),
            )
        )
    return tuple(found)


def services_on_old_images(
    upgrade: PendingGuestUpgrade, projects: Mapping[str, Collection[ComposeProjectContainer]]
) -> list[str]:
    """Return the services that should have a new image but whose container uses another."""
    return sorted(
        {
            f"compose/{image.project}: {container.service}"
            for image in upgrade.images
            for container in projects.get(image.project, ())
            if container.service in image.services
            and container.image not in (image.config, image.manifest)
        }
    )
