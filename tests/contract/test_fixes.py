"""Commands that findings print are ones that the vendor's programs take.

Options of qm, pct, pvesm, ha-manager, vzdump and pvesh are those of the API call behind them; what
is a command of the shell alone stands in ``SHELL_ALONE``, as its manual page has it.
"""

import json
import re
from collections.abc import Iterator
from functools import cache

import pytest

from blackstart.errors import BlackstartError, Found
from blackstart.model.results.fix_text import _ROOT_COMMAND
from blackstart.model.results.fixes import Fix
from tests.support.checks.check_cases import EVERY, red
from tests.support.checks.check_runner import call
from tests.support.common import printed_commands
from tests.support.vendors.maas_recorded import SCHEMA_FILE as MAAS_SCHEMA
from tests.support.vendors.pve_schema import ABSENT, SCHEMA_FILE, load_schema

pytestmark = pytest.mark.extended

CONFIG = {"qm": "/nodes/{node}/qemu/{vmid}/config", "pct": "/nodes/{node}/lxc/{vmid}/config"}
BEHIND = {
    "qm set": ("PUT", CONFIG["qm"]),
    "pct set": ("PUT", CONFIG["pct"]),
    "qm config": ("GET", CONFIG["qm"]),
    "qm start": ("POST", "/nodes/{node}/qemu/{vmid}/status/start"),
    "qm resume": ("POST", "/nodes/{node}/qemu/{vmid}/status/resume"),
    "qm create": ("POST", "/nodes/{node}/qemu"),
    "pvesm set": ("PUT", "/storage/{storage}"),
    "pvesm list": ("GET", "/nodes/{node}/storage/{storage}/content"),
    "pvesm status": ("GET", "/nodes/{node}/storage"),
    "ha-manager set": ("PUT", "/cluster/ha/resources/{sid}"),
    "ha-manager migrate": ("POST", "/cluster/ha/resources/{sid}/migrate"),
    "ha-manager status": ("GET", "/cluster/ha/status/current"),
    "pvesr schedule-now": ("POST", "/nodes/{node}/replication/{id}/schedule_now"),
    "pvesr status": ("GET", "/nodes/{node}/replication"),
    "vzdump": ("POST", "/nodes/{node}/vzdump"),
}
SHELL_ALONE = {
    "ha-manager crm-command node-maintenance disable": set(),
    "qm guest exec": {"timeout"},
    "qm status": {"verbose"},
    "qm unlock": set(),
    "pct unlock": set(),
}
"""Commands without a call of the API, and their options: pvecm(1), pvenode(1), qm(1), pct(1)."""
SYSTEMCTL = (
    *("add-wants", "cat", "daemon-reload", "disable", "edit", "mask", "restart", "status"),
    *("unmask", "reload", "set-default", "--user enable"),
)
OF_HOSTS: dict[str, set[str]] = {
    "btrfs filesystem show": set(),
    "btrfs replace start": set(),
    "dkms autoinstall": {"-k"},
    "docker compose up": {"-d"},
    "docker container inspect": set(),
    "docker inspect": {"--format"},
    "docker swarm update": {"--autolock"},
    "docker update": {"--restart"},
    "dracut": {"--force", "--kver"},
    "firewall-cmd": {
        *("--permanent", "--zone", "--add-port", "--add-service", "--add-source-port"),
        *("--add-forward-port", "--list-all-zones"),
    },
    "grub-set-default": set(),
    "grubby": {"--set-default"},
    "hostnamectl set-hostname": set(),
    "iscsiadm": {"-m", "-T", "-o", "-n", "-v"},
    "loginctl enable-linger": set(),
    "lvconvert": {"--repair"},
    "lvs": {"-a", "-o"},
    "mdadm": {"--add", "--detail", "--scan"},
    "podman update": {"--restart"},
    "proxmox-boot-tool init": set(),
    "proxmox-boot-tool kernel pin": set(),
    "proxmox-boot-tool status": set(),
    **{f"systemctl {name}": set() for name in SYSTEMCTL},
    "systemctl show": {"--value", "-p"},
    "systemctl reboot": {"--force"},
    "systemctl enable": {"--now"},
    "update-initramfs": {"-c", "-k", "-u"},
    "zfs load-key": {"-a"},
    "zfs set": set(),
    "zpool create": {"-o"},
    "zpool replace": set(),
    "zpool set": set(),
    "zpool status": {"-x"},
}
"""Commands of a host's own programs, and their options, as the manual page of each has them."""
_OF_HOSTS = re.compile(
    rf"(?<![\w/.-])((?:{'|'.join({name.split()[0] for name in OF_HOSTS})})(?= [a-z-]) [^;,()#&]+)"
)
_FLAG = re.compile(r"(?<=\s)--?[a-zA-Z][\w-]*")
_PVE = re.compile(
    r"(?<![\w/-])((?:qm|pct|pvesm|ha-manager|pvecm|pvesr|vzdump|pvesh|pvenode) [^;,&|()#]+)"
)
_MAAS = re.compile(r"(?<![\w/-])maas \"\$profile\" ([\w-]+) ([\w-]+)")
_OPTION = re.compile(r"--([\w-]+)")


@cache
def fixes() -> tuple[str, ...]:
    """What every red case of every check says to do."""
    found = []
    for name, cases in red().items():
        for given in cases:
            try:
                call(EVERY[name], given)
            except Found as error:
                found.append(error.fix)
            except BlackstartError, KeyError:  # asked in another way, in its own tests
                continue
    return tuple(dict.fromkeys(found))


def commands(pattern: re.Pattern[str]) -> Iterator[str]:
    for fix in fixes():
        for match in pattern.finditer(fix):
            yield match[0].strip()


@pytest.mark.skipif(not SCHEMA_FILE.exists(), reason=ABSENT)
def test_proxmox_takes_each_command_with_its_options() -> None:
    methods, wrong, asked = load_schema(), [], 0
    in_source = (
        str(it) for _, text in printed_commands.texts() for it in printed_commands.commands(text)
    )
    with_options = [it for it in in_source if _PVE.match(it) and _OPTION.search(it)]
    for command in dict.fromkeys([*commands(_PVE), *with_options]):
        asked += 1
        if command.startswith("pvesh set "):
            path = re.sub(r"(?<=/backup/).+", "{id}", command.split()[2])
            allowed = methods["PUT", path]["parameters"]["properties"]
        else:
            known = [*BEHIND, *SHELL_ALONE]
            name = next((it for it in sorted(known, reverse=True) if command.startswith(it)), None)
            if name is None:
                wrong.append(f"{command}: no such command; or it has no row here")
                continue
            allowed = SHELL_ALONE.get(name)
            if allowed is None:
                allowed = methods[BEHIND[name]]["parameters"].get("properties", {})
        numbered = {re.sub(r"\[n\]$", "", key) for key in allowed}
        for option in _OPTION.findall(command):
            known_here = option in allowed or option.rstrip("0123456789N") in numbered
            if not known_here and option != "KEY":
                wrong.append(f"{command}: no option --{option}")
    assert wrong == []
    assert asked


@pytest.mark.skipif(not MAAS_SCHEMA.exists(), reason="the vendor's schema is not here")
def test_maas_takes_each_command() -> None:
    schema = json.loads(MAAS_SCHEMA.read_text())
    known = {
        re.sub(r"[^a-z]", "", call["operationId"].replace("Handler", "").lower())
        for path in schema["paths"].values()
        for call in path.values()
        if isinstance(call, dict) and "operationId" in call
    }
    found = [_MAAS.match(command) for command in commands(_MAAS)]
    asked = {f"{match[1]}{match[2]}".replace("-", "") for match in found if match}
    assert asked - known == set()
    assert asked


def test_programs_of_hosts_take_each_command() -> None:
    wrong, asked = [], set()
    for command in dict.fromkeys(commands(_OF_HOSTS)):
        rows = (
            name for name in sorted(OF_HOSTS, reverse=True) if f"{command} ".startswith(f"{name} ")
        )
        name = next(rows, None)
        if name is None:
            wrong.append(f"{command}: it has no row here")
            continue
        asked.add(name)
        given = {*_FLAG.findall(command.removeprefix(name))}
        wrong += [f"{command}: no option {option}" for option in sorted(given - OF_HOSTS[name])]
    assert wrong == []
    assert asked


def test_fix_that_begins_with_a_command_has_prose_only_in_its_comment() -> None:
    plain = (fix for fix in fixes() if not isinstance(fix, Fix))
    lines = [fix.partition("  # ")[0] for fix in plain if _ROOT_COMMAND.match(fix)]
    assert lines
    separators = re.compile(r"; | && | \|\| ")
    assert [line for line in lines if separators.sub("", _ROOT_COMMAND.sub("", line))] == []
