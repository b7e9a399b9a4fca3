"""Secrets of others are known by their shape, and stand in nothing that a drill writes."""

import re
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import Phase, assume, given, settings
from hypothesis import strategies as st

from blackstart.drills.engine import Drill, DrillFailed, DrillUnproven
from blackstart.drills.faults.nas import block_ports_on_nas
from blackstart.drills.invariants import mounts_answer
from blackstart.drills.safety.journal import ParsedDrillJournal, read
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.proxmox.responses import redacted_config_strings
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import Rejected
from blackstart.model.snapshots.facts import Mount, SiteFacts
from blackstart.observe.collect.rescue import SECTIONS, format_rescue_notes
from blackstart.practice.simulation.snapshot import observed
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.runtime.redaction import mask, redact_config_lines, without_secrets
from tests.support.common.text_strategies import CHARACTERS
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Watcher
from tests.support.sites.simulated import circumstances_of, site_of

SHAPES = (
    "curl -u admin:{} http://10.0.0.1/",
    "curl --user admin:{} http://10.0.0.1/",
    "curl -uadmin:{} http://10.0.0.1/",
    "curl --proxy-user 'admin:{}' http://10.0.0.1/",
    "-H 'Authorization: Bearer {}'",
    '-H "Authorization: Token {}"',
    "authorization=Basic {}",
    "bearer {}",
    "//user:{}@nas/media",
    "https://user:{}@cloud.example/dav on /mnt type fuse",
    "ftp://user:{}@nas",
    "https://{}@git.example/x.git",
    "password={},vers=3",
    "pass={}",
    "PASSWORD='{}'",
    "passphrase: {}",
    "username=me%{},vers=3",
    "smbclient -U me%{} //nas/media",
    "sshpass -p {} ssh nas",
    "mysql -u root -p{} db",
    "tool --password {} --verbose",
    "tool --api-key={}",
    "MY_TOKEN={}",
    "client_secret: {}",
    '{{"password": "{}"}}',
)
"""How people and programs write a secret into a line."""
COMMANDS = (
    "args: -fw_cfg name=opt/x,string={}",
    "entrypoint: /init {}",
    "lxc.init.cmd: /sbin/init {}",
    "lxc.environment: X={}",
    "\tpost-up ipmitool -H 10.0.0.9 -U me -P {} power on",
    "    up sh -c 'echo {} >/etc/x'",
    "    post-up echo {} > /etc/x",
    "    pre-up KEY={} ip link set eth0 up",
    "    up ip link set eth0 up && notify {}",
    "    up ip link add m0 link eth0 type macsec; ip macsec add m0 tx sa 0 pn 1 on key 01 {}",
    "    post-up iptables -A INPUT -m comment --comment {} -j ACCEPT",
    "    post-up ip route add 10.9.0.0/16 via $(curl http://10.0.0.1/{})",
)
"""Lines that run a command, where a secret has no shape of its own."""
KEPT = (
    "    post-up ip route add 10.9.0.0/16 via 10.0.0.2 dev vmbr0",
    "    post-up echo 1 > /proc/sys/net/ipv4/ip_forward",
    "    post-up   iptables -t nat -A POSTROUTING -s 10.1.0.0/24 -o vmbr0 -j MASQUERADE",
    "    pre-up /sbin/ip link set eth0 mtu 9000 || true",
    "nas1:/srv/media /mnt/media nfs4 vers=4.2,soft 0 0",
    "http://10.0.0.1:8080/path",
    "rsync://nas:873/media",
    "3 tests passed: all of them",
    "no objection: the window is open for 2h more",
)
SECRET = st.text("abcXYZ019!?+*_.@/", min_size=6, max_size=20).filter(
    lambda it: it[0] not in "@/.*" and not ("@" in it and "!" in it)  # a path, stars, a token's ID
)
READS_AS_PORT_AND_PATH = re.compile(r"\d{2,5}(/@|(/[a-z][a-z0-9._]*)+/[a-z0-9._]*(@|$))")


@pytest.mark.extended
@pytest.mark.parametrize("shape", SHAPES)
@given(secret=SECRET)
def test_no_shape_hides_a_secret(shape: str, secret: str) -> None:
    if "https://{}@" in shape:  # a slash ends the name there, for every program
        secret = secret.replace("/", "-").replace("@", "-")
    if "//user:" in shape:  # docs/reference/secrets.md lists this limit
        assume(not READS_AS_PORT_AND_PATH.match(secret))
    line = shape.format(secret)
    assert secret not in mask(line)
    assert secret not in "".join(redact_config_lines([line]))


@pytest.mark.extended
@pytest.mark.parametrize("command", COMMANDS)
@given(secret=SECRET)
def test_no_command_of_a_rescue_note_does(command: str, secret: str) -> None:
    assert secret not in "".join(redact_config_lines([command.format(secret)]))


def test_a_word_of_a_sentence_is_no_key() -> None:
    assert mask("eno1 does not pass: VLAN 5") == "eno1 does not pass: VLAN 5"
    assert mask("pass: hunter2") == "pass: <secret>"


@pytest.mark.parametrize("line", KEPT)
def test_what_is_no_secret_stays(line: str) -> None:
    assert mask(line) == line
    assert redact_config_lines([line]) == [line]


@pytest.mark.parametrize(
    "lines",
    [
        ["    post-up curl -u \\", "        admin:hunter2 http://10.0.0.1/"],
        ["  wifi:", "    password: |-", "      hunter2", "      more hunter2", "    mtu: 1500"],
        ["  auth:", "    password:", "      hunter2", "    mtu: 1500"],
        ["PrivateKey=\\", "hunter2"],
        ["password: hunter2\\"],
    ],
)
def test_a_secret_on_the_next_line_is_one_too(lines: list[str]) -> None:
    left = "\n".join(redact_config_lines(lines))
    assert "hunter2" not in left
    assert ("mtu: 1500" in left) == ("    mtu: 1500" in lines)


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(CHARACTERS, max_size=20),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(st.text(CHARACTERS, max_size=8), inner, max_size=3)
    ),
    max_leaves=8,
)


def skeleton(value: Any) -> Any:
    """Data without its texts."""
    if isinstance(value, dict):
        return {key: skeleton(item) for key, item in value.items()}
    if isinstance(value, list):
        return [skeleton(item) for item in value]
    return "" if isinstance(value, str) else value


@pytest.mark.extended
@given(JSON)
def test_only_texts_change_and_once(value: Any) -> None:
    clean = without_secrets(value)
    assert skeleton(clean) == skeleton(value)
    assert without_secrets(clean) == clean


def test_a_text_goes_whole_where_its_name_says_what_it_is() -> None:
    given = {"api_token": "a b, c", "cipassword": "x y", "name": "a b, c", "token": {"a": 1}}
    assert without_secrets(given) == {
        "api_token": "<secret>",
        "cipassword": "<secret>",
        "name": "a b, c",
        "token": {"a": 1},
    }


def test_a_guests_notes_and_command_lines_are_no_facts() -> None:
    config = {
        "name": "box",
        "memory": 2048,
        "description": "root is hunter2",
        "args": "-fw_cfg name=opt/x,string=hunter2",
        "cipassword": "**********",
        "env": "A=hunter2",
        "entrypoint": "/init hunter2",
        "lxc": [["lxc.environment", "A=hunter2"]],
        "smbios1": "uuid=4e2c,serial=aHVudGVyMg==,base64=1,sku=hunter2",
        "hookscript": "local:snippets/x.pl",
        "tags": "token=hunter2",
    }
    assert redacted_config_strings(config) == {
        "name": "box",
        "memory": "2048",
        "smbios1": "uuid=4e2c",
        "hookscript": "local:snippets/x.pl",
        "tags": "token=<secret>",
    }


# -- a whole drill -----------------------------------------------------------------------------


def talkative(world: SimulatedSiteState, secret: str) -> SiteDrivers:
    """A site, everything of which shows a secret in one of its shapes."""
    lines = tuple(shape.format(secret) for shape in (*SHAPES, *COMMANDS))
    notes = observed(
        format_rescue_notes("nas1", {it.name: ScriptSectionOutput(lines=lines) for it in SECTIONS})
    )
    honest = site_of(world)

    def facts() -> SiteFacts:
        found = honest.facts()
        hosts = dict(found.hosts)
        for name, host in hosts.items():
            own = [
                Mount(source=it, target=f"/{at}", fstype="fuse", answers=True)
                for at, it in enumerate(
                    [*lines[: len(SHAPES)], f"changing PASSWORD={secret}{world.elapsed_s}"]
                )
            ]
            hosts[name] = host.model_copy(
                update={"mounts": observed((*(host.mounts.value or ()), *own))}
            )
        return found.model_copy(update={"hosts": hosts})

    return replace(circumstances_of(honest, notes={"nas1": notes}), facts=facts)


@pytest.mark.extended
@settings(max_examples=2, phases=[Phase.generate])
@given(secret=st.text("qrstuvXYZ", min_size=8, max_size=12))
def test_no_file_of_a_drill_shows_one(
    tmp_path_factory: pytest.TempPathFactory, secret: str
) -> None:
    root = tmp_path_factory.mktemp("drill")
    site = talkative(SimulatedSiteState(shared_site()), secret)

    def run(name: str, error: str) -> ParsedDrillJournal:
        drills = root / "drills"
        terms = DrillOptions("test", 300.0, "lab", drills / name, drills, root / "leases")
        drill = Drill(site, terms, Watcher())
        with suppress(DrillFailed, DrillUnproven), drill.fault(block_ports_on_nas("nas1")):
            drill.recovers(mounts_answer())
            if error:
                raise Rejected(error)
        return read(drills / name / "journal.jsonl")

    rejected = run("one", f"mount -o username=me,password={secret} failed")
    assert "username=me,password=<secret>" in str(rejected.of("judgement")[0].data)
    (changed,) = run("two", "").of("differences")
    assert "changing" in str(changed.data)
    files = [path for path in root.rglob("*") if path.is_file()]
    names = {path.name for path in files}
    assert {"journal.jsonl", "facts-before.json", "facts-after.json", "nas1.txt"} <= names
    for path in files:
        assert secret not in path.read_text(), path


def test_secrets_around_an_embedded_image_are_masked_and_the_image_stays():
    image = f'<img src="data:image/png;base64,{"A" * 3000}+eyJ/password=" alt="timeline">'
    masked = mask(f"<p>token=a1B2c3D4</p>{image}<p>password=hunter2</p>")
    assert masked == f"<p>token=<secret></p>{image}<p>password=<secret></p>"
