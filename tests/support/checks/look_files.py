"""Shows the product a host that is well but for what a ``.look`` file says.

A file begins with ``what:``, ``check:`` and ``right:`` (pass, fail, unproven; a check that does
not apply counts as pass) and optionally ``says:`` (words that the answer must have), then sections
``== NAME``, which take the place of what the healthy host says
(``tests/unit/boots/healthy.txt``). ``== NAME +`` adds to it; ``== NAME -WORD`` takes the lines
with WORD away first, then adds. NAME is a section of the boot script (mounted, units, ...), or

=================  ==========================================================================
file /PATH         a whole file, read by the real script; ``no file /PATH`` takes one away
guest              keys of a guest's configuration as the API gives them; ``KEY:`` removes one
there              paths that are on its node
storage.cfg        stores, each ``TYPE: NAME`` with its keys
node mounts        SOURCE TARGET TYPE, as the site's snapshot sees them
systemd, ip,       units, network cards and disks, a short line each (``look_tables.py``)
lsblk
whole host         nothing of the healthy host is left (``blackstart look`` writes such files);
                   ``== NAME !`` has the error of a section that gave no answer, and
                   ``== file /PATH !`` is a file that the login cannot read
libvirt.NAME       what a libvirt host says of its domains (``look_libvirt.py``)
incus.NAME         what an Incus host says (``look_incus.py``)
nut primary ...    a host with a UPS, and its site (``look_power.py``)
due ...            packages that are due (``look_upgrades.py``)
directories        the directories that services use, each a ``ServiceDirectoryState`` in JSON
unsaved            what services rely on, each an ``UnsavedChange`` in JSON
engines            the running containers by key, in JSON
state              further parts of the ``HostState`` by name, in JSON
dhcpd.conf         for the reader of ISC dhcpd's configuration
dhcp server        a DHCP server and its files (``look_dhcp.py``)
docker ps|inspect  what a stand-in for docker(1) answers; ``docker compose``: its script. ``@`` is
                   a directory with compose.yaml and prod.env
=================  ==========================================================================

Further cases of the same matter follow in the same file, each after a line ``====``.
"""

import inspect
import json
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cache, lru_cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from blackstart.drivers.dhcpd.conf import read_configuration
from blackstart.drivers.proxmox.responses import parse_storage_definition
from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.errors import Found, Malformed, Unproven
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.snapshots.readiness import BmcFacts, HostPathFacts, HypervisorAndBmcFacts
from blackstart.observe.collect.host.boot import SECTIONS, parse_boot_facts
from blackstart.observe.collect.host.capture import WHOLE
from blackstart.observe.collect.host.subject import HIDDEN_FILE
from blackstart.observe.hoststate.model import (
    HostState,
    RunningContainer,
    ServiceDirectoryState,
    UnsavedChange,
)
from tests.support.checks import (
    look_dhcp,
    look_incus,
    look_libvirt,
    look_power,
    look_upgrades,
    proxmox_cases,
)
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.host_boots import answers, ask, checks, well
from tests.support.checks.look_tables import TABLES, joined
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.invariants.drill_evidence import seen, site
from tests.support.paths import ROOT

CHECKS = ROOT / "checks"
Parts = Mapping[str, str]


@dataclass(frozen=True)
class Look:
    """One file: a host, the check that is asked, and the right answer."""

    what: str
    check: str
    right: str
    parts: Parts
    says: str = ""

    @classmethod
    def read(cls, path: Path) -> Look:
        """The first case of a file. Raises ``ValueError`` for a file that is none."""
        return cls.all(path)[0]

    @classmethod
    def all(cls, path: Path) -> tuple[Look, ...]:
        """Every case of a file. Raises ``ValueError`` for a file that is none."""
        return tuple(cls._of(path, text) for text in path.read_text().split("\n====\n"))

    @classmethod
    def _of(cls, path: Path, text: str) -> Look:
        head, *rest = f"\n{text}".split("\n== ")
        keys = dict(line.split(": ", 1) for line in head.strip().splitlines())
        if keys.keys() - {"says"} != {"what", "check", "right"}:
            raise ValueError(f"{path}: it begins with the lines what:, check: and right:")
        parts = (part.partition("\n") for part in rest)
        return cls(**keys, parts={title: text.rstrip("\n") for title, _, text in parts})

    def given(self) -> dict[str, Any]:
        """The arguments of a check that asks for more than one host's boot."""
        fixtures = inspect.signature(self._function()).parameters
        if "host_states" in fixtures:
            rows = self.parts.get("directories", "").splitlines()
            found = {
                it: ServiceDirectoryState(role="", kind="directory", **json.loads(it))
                for it in rows
            }
            changes = map(json.loads, self.parts.get("unsaved", "").splitlines())
            containers = json.loads(self.parts.get("engines", "{}"))
            further = {
                name: value if name == "boot_jobs" else {"source": "python3", "value": value}
                for name, value in json.loads(self.parts.get("state", "{}")).items()
            }
            state = HostState(
                **further,
                directories=seen(found, "python3"),
                unsaved_changes=seen(tuple(UnsavedChange(**it) for it in changes), "python3"),
                engines=seen({k: RunningContainer(**v) for k, v in containers.items()}, "python3"),
            )
            states = {"a1": state, "a2": HostState()}
            return {
                "host": "a1",
                "host_boot_facts": {"a1": _host(self.parts)},
                "host_states": states,
                "recreated_by_boots": lambda _: self.parts.get("recreated", "").split(),
            }
        if "pending_upgrades" in fixtures:
            said = look_upgrades.answers()
            of_due = {key: it for key, it in self.parts.items() if key.partition(" ")[0] in said}
            tell(of_due, {}, said)
            return look_upgrades.given(self.parts, said, _host(self.parts))
        if look_power.applies(self.parts) and not {"incus_host", "libvirt_host"} & {*fixtures}:
            return powered(self.parts)
        if "incus_host" in fixtures:
            return look_incus.site(self.parts)
        if "libvirt_host" in fixtures:
            return look_libvirt.site(self.parts, _host(self.parts))
        return (look_dhcp.site if look_dhcp.SERVER in self.parts else _site)(self.parts)

    def _function(self) -> Callable[..., None]:
        return _every_check()[self.check]

    def answer(self) -> tuple[str, str]:
        """The verdict, and what was said."""
        if "dhcpd.conf" in self.parts:
            return _dhcpd(self.parts["dhcpd.conf"])
        if self.check in checks() and not look_power.applies(self.parts):
            answer = ask(self.check, _host(self.parts))
            return str(answer.verdict).replace("n/a", "pass"), answer.words
        try:
            call(self._function(), self.given())
        except Found as error:
            return "fail", str(error)
        except Unproven as error:
            return "unproven", str(error)
        except pytest.skip.Exception as error:
            return "pass", f"does not apply: {error.msg}"
        return "pass", ""


@cache
def _every_check() -> Mapping[str, Callable[..., None]]:
    return checks_in(*(path.stem for path in sorted(CHECKS.glob("test_*.py"))))


def _dhcpd(text: str) -> tuple[str, str]:
    try:
        found = read_configuration(text + "\n")
    except Malformed as error:
        return "unproven", str(error)
    return "pass", f"{len(found.hosts)} hosts, {len(found.ranges)} ranges"


@cache
def _healthy() -> Mapping[str, str]:
    """The healthy host's files by path."""
    whole = "\n".join(answers()["files"].lines).removeprefix("file ")
    found = {}
    for part in whole.split("\nfile "):
        name, _, text = part.partition("\n")
        lines = (re.match(r"\d+:(.*)\|$", line) for line in text.split("\n"))
        found[name] = "".join(f"{line[1]}\n" for line in lines if line is not None)
    return found


READ = ("files", "acts", "hooks")
"""Sections that read the files of a case."""
DIRECTORIES = ("/etc/", "/usr/local/", "/usr/lib/", "/run/", "/var/", "/home/")


def shown(files: Parts) -> Mapping[str, ScriptSectionOutput]:
    """What the boot script says of these very files."""
    return _shown(tuple(files.items()))


@cache
def _shown(files: tuple[tuple[str, str], ...]) -> Mapping[str, ScriptSectionOutput]:
    with tempfile.TemporaryDirectory() as top:
        Path(top, "etc").mkdir()
        for name, text in files:
            path = Path(top + name)
            path.parent.mkdir(parents=True, exist_ok=True)
            # What a file sources is read from there, too.
            path.write_text(re.sub(r"^(source\S*\s+)/", rf"\1{top}/", text, flags=re.MULTILINE))
            path.chmod(0o755 if text.startswith("#!") else 0o644)
        sections = []
        for section in (item for item in SECTIONS if item.name in READ):
            line = section.line.replace("within=/", f"within={top}/")
            for directory in DIRECTORIES:
                line = line.replace(directory, top + directory)
            sections.append(replace(section, line=line))
        said = run(LocalRunner(), "here", sections, timeout_s=60)
        return {
            name: replace(answer, lines=tuple(it.replace(f"{top}/", "/") for it in answer.lines))
            for name, answer in said.items()
        }


def _docker(parts: Parts) -> Any:
    top = Path(tempfile.mkdtemp())
    tool(top, "systemctl", "exit 0")
    for name in ("ps", "inspect"):
        (top / name).write_text(parts[f"docker {name}"].replace("@", str(top)) + "\n")
    (top / "compose.yaml").write_text("services: {}\n")
    (top / "prod.env").write_text("DB_PASSWORD=x\n")
    tool(
        top,
        "docker",
        f"""case "$1 $2" in
"volume ls") echo data ;;
"ps -aq") echo one ;;
"ps -a") cat {top}/ps ;;
"inspect --type") cat {top}/inspect ;;
"compose -p") {parts.get("docker compose", "echo web")} ;;
esac""",
    )
    facts = asked("docker", "definitions", tools=top).docker
    shutil.rmtree(top)
    # A boot would empty the directory of the test.
    return type(facts).model_validate_json(facts.model_dump_json().replace(str(top), "/opt/web"))


def _in_full(parts: Parts, said: Mapping[str, ScriptSectionOutput]) -> Iterator[tuple[str, str]]:
    """The parts, with short tables (``look_tables.py``) replaced by what a host says."""
    for title, text in parts.items():
        name, _, how = title.partition(" ")
        if name not in TABLES:
            yield title, text
            continue
        for section, lines in TABLES[name](text.split("\n")).items():
            told = "\n".join(lines)
            if how == "+" and section in ("cards", "devices"):
                # These answer in one piece of JSON.
                yield section, joined("".join(said[section].lines), told)
            else:
                yield f"{section} {how}".strip(), f"\n{told}" if section == "units" else told


def tell(parts: Parts, files: dict[str, str], said: dict[str, ScriptSectionOutput]) -> None:
    """Change a host's files and answers as these parts say."""
    for title, text in _in_full(parts, said):
        name, _, how = title.partition(" ")
        if title.startswith("no file "):
            files.pop(title.removeprefix("no file "), None)
        elif name == "file" and how.endswith(" !"):
            files.pop(how.removesuffix(" !"), None)
        elif name == "file":
            path, _, more = how.partition(" ")
            old = files.get(path, "").splitlines(keepends=True) if more else []
            kept = (line for line in old if not more.startswith("-") or more[1:] not in line)
            files[path] = "".join(kept) + text + "\n"
        elif name in said:
            if how == "!":
                said[name] = ScriptSectionOutput(error=text)
                continue
            lines = said[name].lines if how else ()
            if how.startswith("-"):
                lines = tuple(line for line in lines if how[1:] not in line)
            said[name] = ScriptSectionOutput(lines=(*lines, *(text.split("\n") if text else ())))


def _host(parts: Parts) -> HostBootFacts:
    return _understood(tuple(parts.items()))


@lru_cache(maxsize=16)  # a case asks twice, and its neighbours often have the same host
def _understood(items: tuple[tuple[str, str], ...]) -> HostBootFacts:
    parts = dict(items)
    files, said = {**_healthy(), **look_power.files_of(parts)}, answers()
    if WHOLE in parts:  # written by `blackstart look`
        files, said = {}, {name: ScriptSectionOutput(error="not asked") for name in said}
    tell(parts, files, said)
    recorded = {title.partition(" ")[0] for title in parts} if WHOLE in parts else set()
    if look_power.applies(parts) and WHOLE not in parts:
        said |= look_power.shown(files, parts)
    else:
        said |= {name: answer for name, answer in shown(files).items() if name not in recorded}
    if closed := [it[5:-2] for it in parts if it.startswith("file ") and it.endswith(" !")]:
        said["files"] = ScriptSectionOutput(
            lines=(*said["files"].lines, *(HIDDEN_FILE + it for it in closed))
        )
    facts = parse_boot_facts("a1", said)
    if "docker ps" in parts:
        return facts.model_copy(update={"docker": _docker(parts)})
    return facts


def powered(parts: Parts) -> dict[str, Any]:
    """The site of a case about power: the hosts a1 and a2, and what is declared."""
    second = {title[4:]: text for title, text in parts.items() if title.startswith("a2: ")}
    first = {title: text for title, text in parts.items() if not title.startswith("a2: ")}
    given: dict[str, Any] = {
        **dict.fromkeys(("host", "machine"), "a1"),
        "host_boot_facts": {"a1": _host(first), "a2": _host(second) if second else well()},
        "inventory": site(**(yaml.safe_load(parts.get("inventory", "")) or {})),
    }
    if "controller" in parts:
        policy = seen(parts["controller"], "redfish a1")
        controller = BmcFacts(accepts_login=seen(True, "redfish a1"), power_restore_policy=policy)
        given["hypervisor_and_bmc_facts"] = HypervisorAndBmcFacts(bmcs={"a1": controller})
    return given


def _guest(text: str) -> Any:
    pairs = (line.partition(":") for line in text.split("\n"))
    given = {key: value.strip() or None for key, _, value in pairs}
    raw = [[key, value] for key, value in given.items() if key.startswith("lxc.")]
    given = {key: value for key, value in given.items() if not key.startswith("lxc.")}
    return proxmox_cases.config(**{"scsi1": None, **given, **({"lxc": str(raw)} if raw else {})})


def _stores(text: str) -> Iterator[dict[str, str]]:
    store: dict[str, str] = {}
    for line in filter(None, text.split("\n")):
        key, _, value = line.strip().partition(" ")
        if not line[0].isspace():
            if store:
                yield store
            store = {"type": key.rstrip(":"), "storage": value}
        else:
            store[key] = value or "1"
    yield store


def _site(parts: Parts) -> dict[str, Any]:
    cluster, changes = None, {}
    if "guest" in parts:
        cluster = _guest(parts["guest"])
    if "storage.cfg" in parts:
        stores = tuple(map(parse_storage_definition, _stores(parts["storage.cfg"])))
        cluster = proxmox_cases.cluster(storages=seen(stores, "api storage"))
    if "node mounts" in parts:
        rows = (line.split() for line in parts["node mounts"].split("\n"))
        mounts = (proxmox_cases.mount(target, source, kind) for source, target, kind in rows)
        changes["facts"] = proxmox_cases.mounted(*mounts)
    given: dict[str, Any] = dict(proxmox_cases.site(cluster, **changes))
    there = dict.fromkeys(parts.get("there", "").split("\n"), True)
    files = {"a1": seen(HostPathFacts(exists=there, arc_least=1 << 30), "ssh a1")}
    given["hypervisor_and_bmc_facts"] = given["hypervisor_and_bmc_facts"].model_copy(
        update={"host_paths_of_guests": files}
    )
    if WHOLE in parts or any(title.startswith("file ") for title in parts):
        given["host_boot_facts"] = {"a1": _host(parts)}
        given.setdefault("machine", "a1")
    return given
