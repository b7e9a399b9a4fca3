"""Where the Compose files of a project are looked for, by the script itself."""

import json
from pathlib import Path

import pytest

from blackstart.model.hosts.docker import ComposeDefinition
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool

# It reads what it is told to, and says which file that was.
ENGINE = """\
case "$1 $2" in
"volume ls") ;;
"inspect --type") case "$*" in *Destination*) echo {mount} ;; *) echo {container} ;; esac ;;
"ps -aq") echo one ;;
"ps -a") echo {row} ;;
"compose -p") shift 4; [ -d "$1" ] && [ -e "$3" ] && echo web ;;
esac"""


CONTAINER = json.dumps(["/portainer", "running", "always", "", "", "", "False", ""])


def definition(directory: Path, home: str, files: str, *, plugin: bool = True) -> ComposeDefinition:
    """What is said of a project of that directory and these files."""
    tools = directory / "tools"
    tools.mkdir(exist_ok=True)
    tool(tools, "systemctl", "exit 0")
    engine = ENGINE.format(
        row=json.dumps(f"web|{home}|{files}"),
        mount=f"/data {directory}/srv/portainer",
        container=f"'{CONTAINER}'",
    )
    tool(tools, "docker", engine if plugin else f'[ "$1" != compose ] || exit 1\n{engine}')
    places = {"var": directory / "var", "usr": directory / "usr"}
    docker = asked("docker", "definitions", tools=tools, **places).docker.value
    assert docker is not None
    (found,) = docker.definitions
    return found


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    return tmp_path / "home"


def put(path: Path) -> Path:
    """An empty file, with its directories."""
    path.parent.mkdir(parents=True)
    path.touch()
    return path


def test_relative_compose_file_is_resolved_against_the_project_directory(tmp_path: Path) -> None:
    put(tmp_path / "web/docker-compose.yml")
    found = definition(tmp_path, f"{tmp_path}/web", "docker-compose.yml")
    assert (found.missing, found.services) == ((), ("web",))


def test_missing_compose_file_is_reported_with_its_full_path(tmp_path: Path) -> None:
    found = definition(tmp_path, f"{tmp_path}/web", "docker-compose.yml")
    assert found.missing == (f"{tmp_path}/web/docker-compose.yml",)


@pytest.mark.parametrize("kept", [True, False])
def test_portainer_compose_paths_are_mapped_and_never_reported_missing(
    tmp_path: Path, kept: bool
) -> None:
    """Where they are not found that way either, they are not gone: nobody here can see them."""
    if kept:
        put(tmp_path / "srv/portainer/compose/5/docker-compose.yml")
    found = definition(tmp_path, "/data/compose/5", "/data/compose/5/docker-compose.yml")
    assert (found.missing, found.services) == ((), ("web",) if kept else None)


def test_compose_v1_is_used_when_the_plugin_is_missing(tmp_path: Path) -> None:
    put(tmp_path / "web/docker-compose.yml")
    (tmp_path / "tools").mkdir()
    tool(tmp_path / "tools", "docker-compose", "shift 2; [ -d $2 ] && [ -e $4 ] && echo web 5f")
    found = definition(tmp_path, f"{tmp_path}/web", "docker-compose.yml", plugin=False)
    assert (found.services, found.hashes) == (("web",), {"web": "5f"})


@pytest.mark.parametrize("place", ["home/.docker", "usr/libexec/docker"])
def test_compose_plugin_is_run_directly_without_the_docker_cli(tmp_path: Path, place: str) -> None:
    put(tmp_path / "web/docker-compose.yml")
    (plugins := tmp_path / place / "cli-plugins").mkdir(parents=True)
    said = 'shift 2; [ -d $2 ] && [ -e $4 ] && [ "$5 $6 $7 $8 $9" = "--profile * config --hash *" ]'
    tool(plugins, "docker-compose", f"{said} && echo web 5f")
    found = definition(tmp_path, f"{tmp_path}/web", "docker-compose.yml")
    assert (found.services, found.hashes) == (("web",), {"web": "5f"})
