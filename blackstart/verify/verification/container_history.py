"""Remember a host's Docker containers, to notice those that a boot replaces without an update.

The stored host states cannot show that, because a state is dropped once its reboot is judged.
"""

from contextlib import suppress
from math import inf

from pydantic import Field

from blackstart.checking import value_of
from blackstart.checking.docker import docker_unit
from blackstart.checking.recreated_containers import STARTING_S, find_recreated_containers
from blackstart.errors import Unproven, UsageError
from blackstart.loader.stored import load_record
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.model import HostState
from blackstart.runtime.permissions import private_directory, write_private
from blackstart.verify.verification.state_files import memory_file


class ContainerHistory(Record):
    """The image and Compose hash of each running container, and those that a boot has replaced."""

    format: int = 1
    boot_id: str = ""
    versions: dict[str, tuple[str, str]] = Field(default_factory=dict)
    recreated: frozenset[str] = frozenset()

    def updated(self, facts: HostBootFacts, state: HostState) -> ContainerHistory:
        """Return the history with a host's present containers. Raises ``Unproven``."""
        images = {entry.name: entry.image_id for entry in value_of(state.containers).values()}
        explained = find_recreated_containers(facts)  # their blocker ends when the unit is fixed
        running = [
            docker
            for docker in value_of(facts.docker).containers
            if docker.state == "running" and docker.name in images.keys() - explained.keys()
        ]
        versions = {docker.name: (images[docker.name], docker.made_of) for docker in running}
        boot_id, recreated = value_of(state.system).boot_id, self.recreated
        if boot_id != self.boot_id:
            started_s = {unit.name: unit.since_s for unit in value_of(facts.units)}
            booted_s = started_s.get("multi-user.target") or inf
            window_s = booted_s - docker_unit(facts).since_s + STARTING_S if running else 0
            unchanged = {name for name, _ in versions.items() & self.versions.items()}
            recreated = (recreated | unchanged) & {
                docker.name for docker in running if 0 < -(docker.creation_lead_s or 0) <= window_s
            }
        return ContainerHistory(boot_id=boot_id, versions=versions, recreated=recreated)


def track_containers(
    inventory: Inventory, host: str, facts: HostBootFacts, state: HostState
) -> frozenset[str]:
    """Record a host's containers, and return the names of those that its boots recreate."""
    file = memory_file(inventory, host, named=True).with_name("containers.json")
    history = earlier = ContainerHistory()
    with suppress(UsageError, OSError):  # a damaged file is replaced
        history = earlier = load_record(file, ContainerHistory) or earlier
    with suppress(Unproven, OSError):
        history = earlier.updated(facts, state)
        if (history.versions or earlier.versions) and history != earlier:
            private_directory(file.parent)
            write_private(file, history.model_dump_json(), verbatim=True)
    return history.recreated.intersection(history.versions)
