"""Output that a reader does not understand gives an unknown fact, never a failure or a pass."""

from pathlib import Path

import pytest

from blackstart.drivers.incus import host as incus
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.collect.maintenance import (
    WORK,
    parse_running_maintenance,
    parse_storage_health,
)
from blackstart.observe.hoststate.subjects.containers import _parse_containers
from blackstart.observe.hoststate.subjects.units import _parse_units
from blackstart.predict.upgrades.package_plan import read_plan
from tests.support.checks.host_boots import rewritten, saying, well
from tests.support.checks.look_upgrades import HEALTHY
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool


@pytest.mark.parametrize(
    ("fact", "section", "old", "new"),
    [
        ("units", "units", "ActiveState=active", "ActiveState=up"),
        ("units", "units", "LoadState=loaded", "LoadState=Loaded"),
        ("units", "units", "UnitFileState=enabled", "UnitFileState=enabled-vendor"),
        ("units", "units", "WantedBy=", "Wanted="),
        ("units", "units", "RequiredBy=", "Required="),
        ("units", "units", "After=", "OrderedAfter="),
        ("unit_file_states", "unit_files", " enabled", " on"),
        ("nics", "cards", '"local"', '"ip"'),
        ("nics", "cards", '"UP"', '"up"'),
        ("bridge_port_vlans", "bridging", '"vlans"', '"vids"'),
        ("docker", "docker", '"running"', '"up"'),
        ("docker", "docker", '"unless-stopped"', '"unless_stopped"'),
        ("raid_arrays", "arrays", ": active", ": running"),
        ("raid_arrays", "arrays", "[2/2]", "[2 of 2]"),
        ("storage_pools", "pools", "ONLINE", "HEALTHY"),
    ],
)
def test_a_new_key_or_state_makes_the_fact_unknown(
    fact: str, section: str, old: str, new: str
) -> None:
    assert getattr(well(), fact).known
    assert not getattr(rewritten(section, old, new), fact).known


@pytest.mark.parametrize(
    ("fact", "section", "lines"),
    [
        ("nics", "cards", ()),
        ("hostname_resolution", "own_name", ("a1", "Warning: no cache")),
        ("unsaved_firewalld_openings", "firewalld", ("public", "  Ports: 80/tcp", "kept:")),
    ],
)
def test_output_without_its_usual_lines_makes_the_fact_unknown(
    fact: str, section: str, lines: tuple[str, ...]
) -> None:
    assert not getattr(saying(section, *lines), fact).known


@pytest.mark.parametrize(
    ("fact", "section"),
    [
        ("missing_service_dependencies", "unit_needs"),
        ("services_changed_since_start", "changed_services"),
        ("saved_firewalls", "firewall"),
        ("docker_config_error", "engine_settings"),
    ],
)
def test_scripts_need_the_properties_that_they_request(
    tmp_path: Path, fact: str, section: str
) -> None:
    (tmp_path / "bin").mkdir()
    tool(tmp_path / "bin", "docker", ":")
    tool(tmp_path, "systemctl", "printf 'id=web.service\\nsubstate=running\\n'")
    facts = asked(section, tools=tmp_path, **{"usr/local": tmp_path})
    assert "systemctl " in getattr(facts, fact).error


@pytest.mark.parametrize(("location", "is_known"), [("prompt", True), ("tpm", False)])
def test_only_a_known_key_location_is_judged(tmp_path: Path, location: str, is_known: bool) -> None:
    (tmp_path / "module/zfs").mkdir(parents=True)
    tool(tmp_path, "zfs", f"case $* in *keylocation) echo {location} tank ;; esac")
    tool(tmp_path, "zpool", ":")
    assert asked("datasets", tools=tmp_path, sys=tmp_path).encrypted_datasets.known is is_known


@pytest.mark.parametrize(
    ("listing", "is_checked"), [("-P INPUT ACCEPT", True), ("chain INPUT policy DROP", False)]
)
def test_live_rules_need_their_policy(tmp_path: Path, listing: str, is_checked: bool) -> None:
    (tmp_path / "iptables.d").mkdir()
    (tmp_path / "iptables.d/rules.v4").write_text("*filter\n:INPUT DROP [0:0]\nCOMMIT\n")
    shown = "Id=netfilter-persistent.service\\nUnitFileState=enabled\\n"
    programs = {"systemctl": f"printf '{shown}'", "iptables": f"echo '{listing}'", "id": "echo 0"}
    for name, script in (programs | dict.fromkeys(("unshare", "nft", "ss", "ip"), ":")).items():
        tool(tmp_path, name, script)
    facts = asked("firewall", tools=tmp_path, **{"etc/iptables": tmp_path / "iptables.d"})
    assert [not file.unchecked for file in facts.saved_firewalls.value or ()] == [is_checked]


@pytest.mark.parametrize(
    ("hashes", "services"), [("web 1a", ("web",)), ("", ()), ("web: 1a", None)]
)
def test_compose_has_no_services_only_if_it_prints_nothing(
    tmp_path: Path, hashes: str, services: tuple[str, ...] | None
) -> None:
    (tmp_path / "compose.yaml").write_text("services: {}\n")
    project = f"web|{tmp_path}|{tmp_path}/compose.yaml|"
    tool(tmp_path, "systemctl", ":")
    tool(
        tmp_path,
        "docker",
        f"""case "$1 $2" in 'ps -a') echo '{project}' ;; 'compose -p') echo {hashes} ;; esac""",
    )
    docker = asked("docker", "definitions", tools=tmp_path, usr=tmp_path).docker.value
    assert docker is not None
    assert [definition.services for definition in docker.definitions] == [services]


@pytest.mark.parametrize(("key", "is_known"), [("Candidate", True), ("Next", False)])
def test_a_package_policy_needs_its_candidate(tmp_path: Path, key: str, is_known: bool) -> None:
    (tmp_path / "lib/dpkg/info").mkdir(parents=True)
    (tmp_path / "lib/dpkg/info/docker.io.list").touch()
    tool(tmp_path, "dpkg-query", "echo install,docker.io,26.1")
    tool(tmp_path, "systemctl", ":")
    tool(
        tmp_path,
        "docker",
        "case $* in *Created*) echo 2024-01-01 ;; *) echo a,traefik,docker.sock ;; esac",
    )
    tool(tmp_path, "apt-cache", f"printf 'docker.io:\\n Installed: 26.1\\n {key}: 29.0\\n'")
    facts = asked("upgrades", tools=tmp_path, var=tmp_path, etc=tmp_path)
    assert facts.docker_upgrades.known is is_known


@pytest.mark.parametrize(("old", "new"), [("0 upgraded", "3 upgraded"), ("0 to rem", "1 to rem")])
def test_an_upgrade_plan_needs_the_steps_that_it_counts(old: str, new: str) -> None:
    with pytest.raises(ValueError, match=new):
        read_plan(HEALTHY["due"].replace(old, new).splitlines())


def test_a_state_snapshot_rejects_unknown_states() -> None:
    unit = ("Id=web.service", "LoadState=loaded", "ActiveState=up", "SubState=running")
    with pytest.raises(ValueError, match="ActiveState"):
        _parse_units(("Now=1", "SystemState=running", "", *unit))
    row = '["/web","web","sha256:1","up","",0,false,"always","","","","","","",""]'
    with pytest.raises(ValueError, match="container state"):
        _parse_containers(("1", row))


def test_the_units_of_incus_need_their_file_states() -> None:
    outputs = {it.name: ScriptSectionOutput() for it in (*incus.SECTIONS, incus.paths_section(()))}
    outputs["units"] = ScriptSectionOutput(("Id=incus.service", "FileState=enabled"))
    assert not incus.parse_facts("a1", outputs).units.known


def test_every_counted_inhibitor_must_be_understood() -> None:
    idle: dict[str, tuple[str, ...]] = {section.name: () for section in WORK}
    assert not parse_running_maintenance(idle | {"inhibitors": ("a(ssssuu) 0",)})
    with pytest.raises(ValueError, match="inhibitors"):
        parse_running_maintenance(idle | {"inhibitors": ("a(ssssuu) 1 'shutdown' 'backup'",)})


def test_btrfs_is_not_healthy_without_its_counters() -> None:
    with pytest.raises(ValueError, match="Write errors"):
        parse_storage_health({"arrays": (), "pools": (), "zfs": (), "btrfs": ("Write errors: 5",)})
