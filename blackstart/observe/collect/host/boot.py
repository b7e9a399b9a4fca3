"""Read every host's facts about its next boot, with one script per host, in parallel."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.sections import (
    CUT_OFF,
    NOT_REACHED,
    ScriptSection,
    ScriptSectionOutput,
    run,
)
from blackstart.drivers.timeouts import gather_with_fallbacks
from blackstart.errors import DriverError
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count, hosts_with_ssh_login
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import unknown_record
from blackstart.observe.collect.host.access import with_access_checks
from blackstart.observe.collect.host.boot_commands import ACTS
from blackstart.observe.collect.host.boot_files import BOOT_FILES
from blackstart.observe.collect.host.bound_addresses import BOUND
from blackstart.observe.collect.host.conditions import CONDITIONS
from blackstart.observe.collect.host.config_tests import CHECKERS
from blackstart.observe.collect.host.container_config_tests import (
    CONTAINER_CONFIG_TESTS,
    with_name_lookups,
)
from blackstart.observe.collect.host.device_drivers import DEVICE_DRIVERS
from blackstart.observe.collect.host.docker import DOCKER
from blackstart.observe.collect.host.durability import DURABILITY
from blackstart.observe.collect.host.files import files_section
from blackstart.observe.collect.host.firewall import FIREWALL
from blackstart.observe.collect.host.ifupdown import IFUPDOWN
from blackstart.observe.collect.host.kernel import KERNEL
from blackstart.observe.collect.host.machine import MACHINE
from blackstart.observe.collect.host.manual_changes import BY_HAND
from blackstart.observe.collect.host.modules import MODULES
from blackstart.observe.collect.host.mounts import MOUNTS
from blackstart.observe.collect.host.names import NAMES
from blackstart.observe.collect.host.network import NETWORK
from blackstart.observe.collect.host.networks import NETWORKS
from blackstart.observe.collect.host.podman import PODMAN
from blackstart.observe.collect.host.remote_unlock import REMOTE_UNLOCK
from blackstart.observe.collect.host.runtime_settings import UNWRITTEN, with_nat_rules
from blackstart.observe.collect.host.selinux import SELINUX
from blackstart.observe.collect.host.services import SERVICES
from blackstart.observe.collect.host.ssh_login import SSH_LOGIN
from blackstart.observe.collect.host.storage import STORAGE
from blackstart.observe.collect.host.subject import FactParser
from blackstart.observe.collect.host.units import UNITS
from blackstart.observe.collect.host.upgrades import UPGRADES
from blackstart.observe.collect.host.ups import UPS
from blackstart.observe.collect.host.volatile_files import VOLATILE_FILES
from blackstart.observe.collect.host.wireguard import WIREGUARD
from blackstart.pace import paced, scaled_monotonic

SUBJECTS = (
    *(MACHINE, KERNEL, NETWORK, IFUPDOWN, NETWORKS, STORAGE, MOUNTS, NAMES, UNITS, DOCKER, PODMAN),
    *(BY_HAND, ACTS, UNWRITTEN, CONDITIONS, BOUND, MODULES),
    *(DEVICE_DRIVERS, SELINUX, UPS, UPGRADES, REMOTE_UNLOCK),
    *(CHECKERS, SERVICES, SSH_LOGIN, FIREWALL, WIREGUARD, VOLATILE_FILES, DURABILITY),
    *(CONTAINER_CONFIG_TESTS, BOOT_FILES),
)
SECTIONS = with_access_checks(
    sorted(
        (
            files_section(SUBJECTS),
            *(section for subject in SUBJECTS for section in subject.sections),
        ),
        key=lambda section: section.seconds > 0,
    )
)
"""All sections of the boot script; those that cannot hang come first."""
OF_POWER = tuple(it for it in SECTIONS if it in UPS.sections or it.name == "container")
"""The sections that show what a host does when mains power fails."""
GRACE_S = paced(3.0)
DEADLINE_S = paced(45.0)
"""The timeout of one run of the script on a host."""


@dataclass(frozen=True, slots=True)
class HostBootFactsCollector:
    """Reads the boot facts of all hosts when called, allowing ``deadline_s`` seconds for each.

    A slow host that is making progress gets extra time, unless another host is unreachable.
    ``only`` restricts the hosts, for when several readers share a site. ``sections`` selects the
    parts of the script to run; the facts of the other parts stay unknown.
    """

    inventory: Inventory
    runner: CommandRunner
    deadline_s: float = DEADLINE_S
    reachability: UnreachableEndpoints = field(default_factory=UnreachableEndpoints)
    only: tuple[str, ...] | None = None
    sections: tuple[ScriptSection, ...] = SECTIONS

    def __call__(self) -> Mapping[str, HostBootFacts]:
        """Read the boot facts of every node, and of every running guest that allows a login."""
        bound_s = self.reachability.cap_timeout(self.deadline_s)
        whole_s = self.reachability.cap_timeout(
            self.deadline_s * (1 + host_batch_count(self.inventory))
        )
        until = scaled_monotonic() + whole_s
        sections = with_name_lookups(self.sections, self.inventory)
        read = partial(collect_boot_facts, timeout_s=bound_s, until=until, sections=sections)
        hosts = hosts_with_ssh_login(self.inventory) if self.only is None else self.only
        parts = {
            host: (
                partial(read, self.runner, host),
                partial(unknown_record, HostBootFacts, f"ssh {host}"),
            )
            for host in hosts
        }
        return gather_with_fallbacks(parts, workers=AT_ONCE, timeout_s=whole_s + GRACE_S)


def collect_boot_facts(
    runner: CommandRunner,
    host: str,
    *,
    timeout_s: float,
    until: float = 0.0,
    sections: tuple[ScriptSection, ...] = SECTIONS,
) -> HostBootFacts:
    """Run the boot script on one host, with a timeout of ``timeout_s``, and parse its facts.

    If the host does not answer, every fact is an error. Sections that did not finish are retried
    until ``scaled_monotonic`` reaches ``until``, as long as each retry finishes at least one. The
    section that was interrupted is retried last, because it may hang forever.
    """
    answers: dict[str, ScriptSectionOutput] = {}
    left = sections
    try:
        while left:
            found = run(runner, host, left, timeout_s=timeout_s)
            answers |= found
            late = [item for item in left if not found[item.name].has_finished]
            timeout_s = min(timeout_s, until - scaled_monotonic())
            if len(late) == len(left) or timeout_s <= 0:
                break
            left = tuple(sorted(late, key=lambda item: found[item.name].error == CUT_OFF))
    except DriverError as error:
        if not answers:
            return unknown_record(HostBootFacts, f"ssh {host}", error)
    return parse_boot_facts(
        host, {it.name: ScriptSectionOutput(error=NOT_REACHED) for it in SECTIONS} | answers
    )


def parse_boot_facts(host: str, answers: Mapping[str, ScriptSectionOutput]) -> HostBootFacts:
    """Parse one host's output into boot facts; an unreadable fact has an error."""
    reader = FactParser(host, SECTIONS, answers)
    facts: dict[str, Any] = {}
    for subject in SUBJECTS:
        facts |= subject.facts(reader)
    facts["unsaved_settings"] = with_nat_rules(
        facts["unsaved_settings"], facts["unsaved_firewall_rules"]
    )
    return HostBootFacts(**facts)
