"""No parser waits for a kind of line that its script never prints, and no case supplies one.

A check that needs such a line passes its tests, and can never fail on a real host.
"""

import importlib
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

import blackstart
from blackstart.drivers.sections import ScriptSection
from blackstart.observe.collect.host import boot
from blackstart.observe.collect.host.subject import HostFactTopic
from blackstart.predict.upgrades import collect as due
from tests.support.paths import ROOT, TESTS

from .line_kinds import accepted_kinds, printed_words

PACKAGE = Path(blackstart.__file__).parent
SCRIPTS = [it for it in PACKAGE.rglob("*.sh") if "rack" not in it.relative_to(PACKAGE).parts]
_DPKG_STATES = "config-files not-installed triggers-awaited triggers-pending"

FROM_PROGRAMS = {
    "drills/faults/internet/network.py": {"the drivers of Docker": "bridge ipvlan macvlan"},
    "observe/clusters/script.py": {"the lines that replace a kind's output": "no requests"},
    "observe/clusters/kinds/etcd.py": {"the function show": "members-status"},
    "observe/clusters/kinds/floating_address.py": {
        "keepalived.conf": "advert_int virtual_ipaddress virtual_ipaddress_excluded "
        "virtual_router_id virtual_routes vrrp_instance"
    },
    "observe/clusters/kinds/mysql.py": {
        "the columns of queries": "dump_host port server_id source_host value"
    },
    "observe/clusters/kinds/postgresql.py": {"psql": "f off streaming t"},
    "observe/clusters/kinds/proxmox.py": {
        "corosync.conf": "algorithm name nodeid quorum_votes ring0_addr two_node votes",
        "manager_status": "error fence migrate recovery relocate request_start "
        "request_start_balance started",
        "replication.cfg": "disable target",
    },
    "observe/clusters/kinds/redis.py": {
        "INFO": "lag loading loading_loaded_perc master_host master_link_status master_port "
        "master_sync_in_progress master_sync_read_bytes min_slaves_good_slaves role state"
    },
    "observe/collect/host/manual_changes.py": {"ss -p": "ssh sshd sshd-session"},
    "observe/collect/host/firewall.py": {"ss": "tcp"},
    "model/firewall/nft.py": {"nft -j": "chain map rule"},
    "model/firewall/rules.py": {"nft -j": "inet"},
    "observe/collect/host/networks.py": {
        "BRIDGING_OPTS of ifcfg files": "default_pvid vlan_filtering"
    },
    "observe/collect/host/state.py": {"ip address": "lo"},
    "observe/collect/host/storage.py": {"zfs get canmount": "noauto"},
    "observe/collect/host/runtime_settings.py": {
        "firewall-cmd": "forward-ports ports services source-ports",
        "recordings of earlier versions": "nat",
    },
    "observe/collect/host/ups_scripts.py": {
        "the owner's scripts": "halt init poweroff shutdown systemctl"
    },
    "observe/collect/maintenance.py": {"zpool status": "errors state"},
    "observe/collect/writes/client.py": {
        "mount options in /proc/PID/mountinfo": "addr soft softerr"
    },
    "observe/collect/writes/server.py": {
        "/proc/fs/nfsd/clients/*/info": "address",
        "/proc/net/rpc/nfsd": "io th",
    },
    "drivers/incus/guests.py": {"/proc/stat": "btime"},
    "drivers/libvirt/domains.py": {"virsh dumpxml": "pool"},
    "observe/hoststate/subjects/units.py": {
        "systemctl": "disabled enabled-runtime generated masked static"
    },
    "verify/automation/watch/fingerprint.py": {"dpkg-query": _DPKG_STATES},
    "predict/upgrades/installed.py": {"dpkg-query": _DPKG_STATES},
    "predict/upgrades/job_log.py": {"apt log": "dpkg", "sed": "file"},
    "copies/twin/blame/experiment.py": {"observer.pl": "end watching"},
    "copies/twin/change/runs.py": {"the poll script of a twin's jobs": "ended lost"},
    "copies/twin/host.py": {"lsblk": "nvme"},
    "predict/upgrades/collect_guest.py": {
        "dpkg-query": _DPKG_STATES,
        "docker compose config": "services",
    },
    "predict/upgrades/package_plan.py": {
        "dpkg-query -S": "diversion local",
        "dnf and rpm": "gpg-pubkey install kernel kmod-",
    },
    "observe/hoststate/losses/logs.py": {"journalctl": "systemd"},
    "observe/hoststate/subjects/firewall.py": {"nft list ruleset": "accept"},
    "observe/hoststate/subjects/firewall_rules.py": {
        "ipset save": "create",
        "nft list ruleset": "chain table",
        "the headings, which a loop prints": "iptables ip6tables",
    },
    "observe/hoststate/subjects/packages.py": {"dpkg-query": _DPKG_STATES},
}
"""Words that a script passes on without naming them: by parser, and by where they come from."""
PASSED_ON = {"arrays", "docker", "files", "firewalld", "mounted", "own_name"}
"""Sections whose lines may begin with any word."""


def _scripts_of(parser: Path) -> list[Path]:
    """Return a module's shell files: ``ups.sh`` belongs to ``ups.py`` and ``ups_scripts.py``."""
    if parser == PACKAGE / "predict/upgrades/package_plan.py":
        return [parser.with_name("collect.sh")]
    beside = (it for it in SCRIPTS if it.parent == parser.parent)
    return [it for it in beside if f"{parser.stem}_".startswith(f"{it.stem}_")]


def _inline_scripts(value: object) -> Iterator[str]:
    match value:
        case ScriptSection(line=line):
            yield line
        case HostFactTopic(sections=items) | (tuple() as items):
            for item in items:
                yield from _inline_scripts(item)
        case str() if re.search(r"\b(echo|printf) ", value):
            yield value


PARSERS = sorted(
    str(path.relative_to(PACKAGE))
    for path in PACKAGE.rglob("*.py")
    if _scripts_of(path)
    or (path.is_relative_to(PACKAGE / "observe/collect") and path.stem != "__init__")
)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("parser", PARSERS)
def test_a_parser_accepts_only_kinds_that_its_scripts_print(parser: str) -> None:
    path = PACKAGE / parser
    names = vars(importlib.import_module(f"blackstart.{parser[:-3].replace('/', '.')}"))
    scripts = [it.read_text() for it in _scripts_of(path)]
    scripts += _inline_scripts(tuple(it for name, it in names.items() if name[:2] != "__"))
    printed = {word for script in scripts for word in printed_words(script)}
    printed |= {word for words in FROM_PROGRAMS.get(parser, {}).values() for word in words.split()}
    unprinted = accepted_kinds(path.read_text(), names) - printed if scripts else set()
    assert not unprinted, "print these, stop parsing them, or name their source in FROM_PROGRAMS"


def test_every_shell_file_has_a_parser() -> None:
    assert {*SCRIPTS} == {script for it in PARSERS for script in _scripts_of(PACKAGE / it)}


@pytest.mark.extended
def test_no_case_supplies_a_kind_that_the_section_does_not_print() -> None:
    printed = {
        it.name: printed_words(it.line)
        for it in (*boot.SECTIONS, *due.SECTIONS)
        if it.name not in PASSED_ON
    }
    passed_on = {
        word for it in FROM_PROGRAMS.values() for words in it.values() for word in words.split()
    }
    unprinted = set()
    for path in (
        *TESTS.rglob("*.look"),
        *TESTS.glob("sites/**/*.txt"),
        *(ROOT / "tests/unit/boots").glob("*"),
    ):
        for part in re.split(r"^(?=== |====$)", path.read_text(), flags=re.MULTILINE):
            title, _, text = part.partition("\n")
            section, _, how = title.removeprefix("== ").removeprefix("a2: ").partition(" ")
            if section in printed and how != "!":
                kinds = {*re.findall(r"^[a-z][a-z_-]*(?= |$)", text, flags=re.MULTILINE)}
                kinds -= printed[section] | passed_on
                unprinted |= {f"{path.name}: {section}: {kind}" for kind in kinds}
    assert not unprinted


SCRIPT = """\
# A pool that is uncached is not imported.
uncached=''
zfs list | while read -r name; do
    case $name in uncached) printf 'kept %s %s\\n' "$uncached" "$name" ;; esac
done
"""


@pytest.mark.parametrize(
    "body",
    [
        "return [line for line in lines if line.startswith('WORD ')]",
        "return 'WORD' in lines",
        "return either(lines, 'WORD', 'kept')",
        "return marked(lines, 'WORD')",
        "return tagged(lines)['WORD']",
        "kind, _, rest = lines[0].partition(' '); return kind in ('kept', 'WORD')",
        "kind, rest = lines[0].split(); return KINDS[kind]",
        "return [rest for kind, rest in map(str.split, lines) if kind == 'WORD']",
        "return dict(line.split() for line in lines) and lines[-1] == 'WORD'",
        "match lines[0].split():\n        case ['WORD', name]: return name",
    ],
)
@pytest.mark.parametrize(("word", "unprinted"), [("uncached", {"uncached"}), ("kept", set())])
def test_an_unprinted_kind_is_found(body: str, word: str, unprinted: set[str]) -> None:
    source = f"""
def marked(lines, word):
    return [line for line in lines if line.startswith(f"{{word}} ")]

def read(lines):
    {body.replace("WORD", word)}
"""
    accepted = accepted_kinds(source, {"KINDS": {word: True}})
    assert word in accepted
    assert accepted - printed_words(SCRIPT) == unprinted
