"""Collection only looks: every command that it runs on a host is on the list below.

A program that is not on it, or is used in a way that is not, fails. Whoever adds one makes sure
that it changes nothing, and says here how it is used: what only looks read-only (a ``docker`` or
``virsh`` whose socket starts the daemon and its guests, ``sort -o``, ``sed -i``) is told apart.
"""

import ast
import importlib
import pkgutil
import re
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.incus import host as incus_host
from blackstart.drivers.libvirt import domains, needs
from blackstart.drivers.libvirt.needs import LibvirtResourceReference
from blackstart.drivers.sections import ScriptSection, ShellScriptFile
from blackstart.drivers.time import SystemClock
from blackstart.errors import Rejected
from blackstart.model.hosts.open_writes import FileServerQuery
from blackstart.model.hypervisors.libvirt_guests import LXC, LibvirtConnection
from blackstart.observe import collect
from blackstart.observe.collect import (
    configuration_copy,
    dhcp,
    dhcp_clients,
    dhcp_servers,
    jump_hosts,
)
from blackstart.observe.collect.host import addresses, automounts, boot, files, paths
from blackstart.observe.collect.host.subject import HostFactTopic
from blackstart.observe.collect.precondition_facts import GuardFactsCollector
from blackstart.observe.collect.writes import client, server
from blackstart.observe.services import collect as services
from tests.support.drills.fault_families import shared_site
from tests.support.hosts.read_only_commands import (
    VIRSH_LOOKS,
    objections,
)

HERE = Path(collect.__file__).parent
OUTSIDE_COLLECT = (
    *("drivers.libvirt.domains", "drivers.libvirt.needs"),
    *("drivers.incus.host", "drivers.incus.guests"),
    *("observe.hoststate.storage.health", "observe.services.collect"),
)
"""Modules outside ``collect`` that read hosts for checks and drills."""
SHELL_FILES = sorted([*HERE.rglob("*.sh"), *HERE.parents[1].glob("drivers/*/*.sh")])
SHELL_FILES += [
    HERE.parent / "hoststate/storage/health.sh",
    HERE.parent / "services/collect.sh",
]
MAKERS = {"program_section", "shell_section", "builtin_section", "ScriptSection"}
RAW = {("precondition_facts", "newest_file"), ("precondition_facts", "ups_status")}
RAW |= {("jump_hosts", "login_source"), ("jump_hosts", "addresses_hosted_on")}
RAW |= {("automounts", "collect_after_automount"), ("dhcp_clients", "_read_each")}
RAW.add(("dhcp_clients", "read_maas_backends"))
"""Commands that are no sections: by module and function."""


@pytest.mark.parametrize("connection", domains.SECTIONS)
def test_what_is_asked_of_every_domain_only_looks(connection: LibvirtConnection) -> None:
    """The commands from which ``libvirt.domains`` makes its ``$questions``."""
    text = "".join(section.line for section in domains.SECTIONS[connection])
    asked = re.findall(r"\bevery (?:'\"'\"')?([\w -]+)", text)
    assert len(asked) == (5 if connection == LXC else 4)
    assert all(re.match(VIRSH_LOOKS, line) for line in asked)


def modules() -> list[str]:
    prefix = f"{collect.__name__}."
    found = pkgutil.walk_packages(collect.__path__, prefix)
    return [*(item.name.removeprefix(prefix) for item in found if not item.ispkg), *OUTSIDE_COLLECT]


def load(module: str) -> ModuleType:
    package = "blackstart" if module in OUTSIDE_COLLECT else collect.__name__
    return importlib.import_module(f"{package}.{module}")


def sections_of(module: str) -> Iterator[ScriptSection]:
    """All that a module has, or makes when it is asked."""
    for value in vars(load(module)).values():
        yield from _within(value)
    if module == "dhcp":
        yield from dhcp._build_sections(dhcp.PLACES, "")
        yield dhcp.files_section(["/etc/dhcp/hosts of mine.conf"])
    elif module == "dhcp_servers":
        yield dhcp_servers.servers_section("/proc")
    elif module == "configuration_copy":
        yield configuration_copy.config_backup_section("/srv/backups of mine")
    elif module == "drivers.libvirt.needs":
        named = [
            LibvirtResourceReference("path", "/srv/a; rm b", "image"),
            LibvirtResourceReference("secret", "$(reboot)", "secret"),
        ]
        yield from needs.need_sections(named, LXC)
    elif module == "drivers.incus.host":
        yield incus_host.paths_section(["/srv/a; rm b"])
    elif module == "host.addresses":
        yield addresses.saved_address_section(shared_site(), "a1")
    elif module == "host.files":
        yield files.files_section(boot.SUBJECTS)
    elif module == "host.paths":
        yield from paths.file_sections(["/srv/images of mine"])
    elif module == "writes.client":
        yield from client.sections()
    elif module == "writes.server":
        yield from server.sections(
            FileServerQuery(["nas"], frozenset({"nfs", "smb"}), needs_paths=True)
        )
    elif module == "observe.services.collect":
        yield from services.script()


def _within(value: object) -> Iterator[ScriptSection]:
    if isinstance(value, ScriptSection):
        yield value
    elif isinstance(value, HostFactTopic):
        yield from value.sections
    elif isinstance(value, dict):
        for item in value.values():
            yield from _within(item)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _within(item)


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("module", modules())
def test_every_section_only_looks(module: str) -> None:
    for section in sections_of(module):
        assert objections(section.line) == [], f"{module}: section {section.name}"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("path", SHELL_FILES, ids=lambda path: path.name)
def test_every_script_of_a_shell_file_is_in_a_section(path: Path) -> None:
    """Otherwise it is unused, or it reaches hosts in a way that the test above does not see."""
    examined = "".join(section.line for module in modules() for section in sections_of(module))
    examined += dhcp_clients.READ_MAAS_BACKENDS  # the next test examines it
    for _ in ("section", "namespace"):
        examined = examined.replace("'\"'\"'", "'")  # as shlex quotes a quote
    for name, text in ShellScriptFile(str(path)).parts.items():
        for piece in re.split(r"@[A-Z_]+@", text):
            assert piece in examined, name


def test_every_other_command_only_looks() -> None:
    ran: list[str] = []

    class Recording:
        def run(
            self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
        ) -> CommandResult:
            ran.append(command)
            return CommandResult(127, "", "")

        def forget(self, host: str) -> None:
            """There is no connection."""

    asking = GuardFactsCollector(Recording())
    asking.newest_file("box", "/srv/backups of mine")
    asking.ups_status("box", "apc")
    with pytest.raises(Rejected):
        jump_hosts.login_source(Recording(), "box")
    with pytest.raises(Rejected):
        jump_hosts.addresses_hosted_on(Recording(), "box", ["192.0.2.1"])
    with pytest.raises(Rejected):
        dhcp_clients.read_maas_backends(Recording(), "box")
    site = SimpleNamespace(
        inventory=shared_site(), runner=Recording(), clock=SystemClock(), simulated=True
    )
    dhcp_clients.read_lease_losses(site, ["box"])
    automounts.collect_after_automount(Recording(), "box", ["/mnt/a; rm b"])
    ran.remove("exec sh -s --")  # it then reads the mounts with sections
    assert len(ran) == len(RAW) + 1, "apcupsd is asked where upsc is missing"
    dhcp_clients.read_addresses(site)
    assert ran[-1] == dhcp_clients.READ_ADDRESSES
    for command in ran:
        assert objections(command) == []


def calls(path: Path) -> Iterator[tuple[str, ast.Call]]:
    """Every call of a file, with the function that it is in."""
    tree = ast.parse(path.read_text())
    for owner in ast.walk(tree):
        if isinstance(owner, ast.FunctionDef):
            for node in ast.walk(owner):
                if isinstance(node, ast.Call):
                    yield owner.name, node
    for node in ast.walk(tree):
        if isinstance(node, ast.Call):
            yield "", node


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("module", modules())
def test_no_section_is_made_where_nobody_looks(module: str) -> None:
    """A section made within a function is asked for in ``sections_of``, or it is not seen."""
    if module == "sections":
        return
    seen = {section.name for section in sections_of(module)}
    made = {
        node.args[0].value if isinstance(node.args[0], ast.Constant) else ast.dump(node.args[0])
        for _, node in calls(Path(str(load(module).__file__)))
        if isinstance(node.func, ast.Name) and node.func.id in MAKERS
    }
    assert made <= seen


@pytest.mark.extended
def test_no_command_is_run_where_nobody_looks() -> None:
    """By a runner, other than what a section is run by."""
    folders = (HERE, HERE.parent / "doctor")
    raw = {
        (path.stem, owner)
        for folder in folders
        for path in folder.rglob("*.py")
        for owner, node in calls(path)
        if owner and isinstance(node.func, ast.Attribute) and node.func.attr == "run"
        if "runner" in ast.unparse(node.func.value)
    }
    nested = {
        ("precondition_facts", "read"),
        ("dhcp_clients", "read"),
    }  # in newest_file and _read_each
    assert raw - {("sections", "run")} - nested == RAW


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize(
    "text",
    [
        "rm -rf /tmp/x",
        "timeout -k 1 5 systemctl restart nfs-server",
        "systemctl is-active --quiet x; systemctl start x",
        "echo 1 >/proc/sysrq-trigger",
        "echo 1 >>/etc/fstab",
        "sh -c 'cat /etc/fstab; reboot'",
        "x=$(mount -a); echo $x",
        "for file; do rm $file; done",
        "for i in 1 2; do echo `touch /x`; done",
        "case $1 in a|b) ls ;; *) tee /x ;; esac",
        "if [ -e /x ]; then umount /x; fi",
        "timeout -s KILL 5 reboot",
        "dmesg --clear",
        "ss -K state established",
        "sed -i s/a/b/ /etc/hosts",
        "sed -E s/a/reboot/e /etc/hosts",
        "sed -E 's/a/b/w /etc/x' /etc/hosts",
        "find / -delete",
        "find . -exec rm {} +",
        "sort -o /etc/hosts /etc/hosts",
        "date -s 2020-01-01",
        "ip addr add 192.0.2.1/24 dev eno1",
        "journalctl --vacuum-size=1M",
        "zpool scrub tank",
        "zpool clear tank",
        "docker ps -a",
        "docker ps -a; systemctl is-active docker.service || exit 1",
        "systemctl is-active docker.service; docker ps -a",
        "systemctl is-active docker.service || exit 1; docker restart web",
        "systemctl is-active libvirtd || exit 1; virsh start web",
        "virsh list --all",
        "show() { chmod 777 /x; }; show",
        "{ ls; } | dd of=/dev/sda",
        "$tool --now",
        "command reboot",
        "mount -n -o remount,bind,ro /",
        "pve8to9",
        "nft -f /etc/nftables.conf",
        "unshare --net sh -c reboot",
        'as_service "$program" "$@"',
        "check nginx",
        "awk 'BEGIN { system(x) }'",
        "awk '{ print $0 > \"/etc/hosts\" }'",
        "unshare --mount --propagation shared sh -c pve8to9",
        "unshare --mount --propagation private sh -c reboot",
        "apt-get -s dist-upgrade",
        "cat /x &\nkill 1",
    ],
)
def test_what_is_not_on_the_list_is_seen(text: str) -> None:
    assert objections(text)


@pytest.mark.parametrize(
    "text",
    [
        "cat /etc/fstab 2>/dev/null || :",
        "systemctl is-active --quiet docker.service || { echo no >&2; exit 1; }\ndocker ps -aq",
        "if ! systemctl is-active -q libvirtd; then exit 0; fi; virsh list --all --autostart",
        'show() { cat "$1"; }\nshow /etc/hosts # rm -rf /',
        "case $x in rm) echo 'rm -rf /' ;; esac",
        '[ -e "${file#*[,"${x%%,*}"]}" ] && echo "$((1 + 2))"',
    ],
)
def test_what_only_looks_passes(text: str) -> None:
    assert objections(text) == []


def test_the_list_of_modules_is_the_folder() -> None:
    assert {
        "host.state",
        "host.storage",
        "maintenance",
        "compose",
        "dhcp",
        "rescue",
        "login",
    } <= set(modules())
    names = [section.name for module in modules() for section in sections_of(module)]
    assert len(names) > 25
    assert len(SHELL_FILES) > 20
