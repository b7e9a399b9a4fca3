"""A host with packages that are due, for the checks of ``verify --before upgrade``.

``== due``, ``== due_ground`` and ``== due_checker`` are what ``upgrades/collect.sh`` prints; with
``+`` and ``-WORD`` they change a Debian 12 on which nothing is due. ``== running`` names further
services that run, each with those that require it. ``== containers`` has a name and a restart
policy in each line. The real script prints ``due_rules`` for a case with ``== file`` parts, or with
``== policy rules``, the output of ``ip -details rule``.
"""

import tempfile
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.docker import DockerContainer, DockerFacts
from blackstart.observe.collect.host.capture import WHOLE
from blackstart.predict.upgrades.collect import SECTIONS, parse_pending_upgrade
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.invariants.drill_evidence import seen, site

HEALTHY = {
    "due": """\
os VERSION_ID="12"
os VERSION_CODENAME=bookworm
now 1800000000
manager apt
suite
field Origin: Debian
field Label: Debian
field Suite: oldstable
field Version: 12.12
field Codename: bookworm
listed http://deb.example.org bookworm
updated 1799990000
configured 1700000000
status 0
plan 0 upgraded, 0 newly installed, 0 to remove and 0 not upgraded.""",
    "due_ground": """\
space /usr/ 2049 4096 2000000
space /var/cache/ 2049 4096 2000000
space /boot/ 2050 1024 300000
image 8000000
initrd 40000000
maker initramfs-tools""",
    "due_checker": "",
    "due_rules": "",
}


def answers() -> dict[str, ScriptSectionOutput]:
    """What the healthy host says."""
    return {name: ScriptSectionOutput(tuple(text.splitlines())) for name, text in HEALTHY.items()}


def _rules(parts: Mapping[str, str]) -> Mapping[str, ScriptSectionOutput]:
    """Run the section about routing policy rules on the files of a case."""
    files = {title[5:]: text for title, text in parts.items() if title.startswith("file /")}
    if WHOLE in parts or not (files or "policy rules" in parts):
        return {}
    with tempfile.TemporaryDirectory() as top:
        for name, text in files.items():
            path = Path(top + name.partition(" ")[0])
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f"{text}\n")
        tool(Path(top), "ip", f"cat <<'END'\n{parts.get('policy rules', '')}\nEND")
        (section,) = (it for it in SECTIONS if it.name == "due_rules")
        section = replace(section, line=section.line.replace("within=/", f"within={top}/"))
        return run(LocalRunner(Path(top)), "a1", [section], timeout_s=60)


def given(
    parts: Mapping[str, str], said: Mapping[str, ScriptSectionOutput], boot: HostBootFacts
) -> Any:
    """The arguments of a check."""
    if "running" in parts:
        units = boot.units.value
        more = tuple(
            units[0].model_copy(update={"name": name, "sub": "running", "required_by": (*needing,)})
            for name, *needing in map(str.split, parts["running"].splitlines())
        )
        boot = boot.model_copy(update={"units": seen(units + more, boot.units.source)})
    if "containers" in parts:
        alone = {"project": "", "service": "", "files": (), "one_off": False, "swarm": False}
        containers = tuple(
            DockerContainer(name=name, state="running", restart_policy=policy, **alone)
            for name, policy in map(str.split, parts["containers"].splitlines())
        )
        docker = DockerFacts(engine="active", containers=containers)
        boot = boot.model_copy(update={"docker": seen(docker, "docker inspect")})
    return {
        "host": "a1",
        "host_boot_facts": {"a1": boot},
        "pending_upgrades": {"a1": parse_pending_upgrade("a1", {**said, **_rules(parts)})},
        "inventory": site(),
    }
