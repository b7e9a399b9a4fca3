"""Read the settings that can explain a host's lost writes."""

from dataclasses import replace

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import run
from blackstart.errors import Rejected
from blackstart.model.hosts.durability import UnsafeStorageSetting
from blackstart.observe.collect.host.durability import DURABILITY
from blackstart.observe.collect.host.files import files_section
from blackstart.observe.collect.host.mounts import MOUNTED
from blackstart.observe.collect.host.storage import ETAB
from blackstart.observe.collect.host.subject import FactParser
from blackstart.pace import paced

TIMEOUT_S = paced(30.0)
SECTIONS = (
    MOUNTED,
    files_section([replace(DURABILITY, files={ETAB: "all"})]),
    *DURABILITY.sections,
)


def read_unsafe_settings(runner: CommandRunner, host: str) -> tuple[UnsafeStorageSetting, ...]:
    """Return a host's settings that discard flushes, in one round trip that accesses no share.

    Raises ``DriverError`` if the host does not answer, or if no such setting was found and some
    could not be read.
    """
    answers = run(runner, host, SECTIONS, timeout_s=TIMEOUT_S)
    facts = DURABILITY.facts(FactParser(host, SECTIONS, answers)).values()
    settings = tuple(setting for fact in facts for setting in fact.value or ())
    errors = [f"{fact.source}: {fact.error}" for fact in facts if fact.value is None]
    if errors and not settings:
        raise Rejected("; ".join(errors))
    return settings
