"""What Docker says of a Compose project with a database, and ways in which it may say otherwise."""

import json
from datetime import UTC, datetime
from typing import Any

from blackstart.drivers.base import CommandResult
from tests.support.hosts.scripted_runner import Rule

CREATED = datetime(2026, 11, 1, 10, tzinfo=UTC).timestamp()
STARTED = CREATED + 30 * 86400
PID = 4711
ANONYMOUS = "ab" * 32
SETTINGS = ("POSTGRES_DB=shop", "PATH=/usr/bin")


def stamp(at: float) -> str:
    """As Docker writes a time."""
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%S.123456789Z")


def volume(name: str, target: str) -> dict[str, Any]:
    source = f"/var/lib/docker/volumes/{name}/_data"
    return {"Type": "volume", "Name": name, "Source": source, "Destination": target, "RW": True}


def bind(source: str, target: str, *, writable: bool = True) -> dict[str, Any]:
    return {"Type": "bind", "Source": source, "Destination": target, "RW": writable}


def container(service: str, *mounts: dict[str, Any], **changes: Any) -> str:
    """One line of ``docker inspect``. ``changes``: labels, or one of the fields named here."""
    state: dict[str, Any] = {"running": True, "code": 0, "restarts": "unless-stopped"}
    state |= {"environment": SETTINGS, "id": f"{changes.get('project', 'web')}-{service}-1"}
    state |= {key: changes.pop(key) for key in tuple(changes) if key in state}
    labels = {
        "project": "web",
        "service": service,
        "oneoff": "False",
        "project.working_dir": "/opt/web",
        "project.config_files": "/opt/web/compose.yaml,/opt/web/prod.yaml",
        "project.environment_file": "/opt/web/prod.env",
    } | {key.replace("__", "."): value for key, value in changes.items()}
    return json.dumps(
        [
            *(state["id"], state["running"], PID if state["running"] else 0, state["code"]),
            *(stamp(CREATED), stamp(STARTED), state["restarts"]),
            {f"com.docker.compose.{key}": value for key, value in labels.items()},
            *(state["environment"], mounts, f"sha256:{service}"),
        ]
    )


WEB = container("web", bind("/opt/web/data", "/srv", writable=False))
DATABASE = container("db", volume("web_data", "/var/lib/postgresql"), bind("/opt/web/wal", "/wal"))
DEFINITION: dict[str, Any] = {
    "services": {
        "web": {"volumes": [{"type": "bind", "source": "/opt/web/data", "target": "/srv"}]},
        "db": {
            "environment": {"POSTGRES_DB": "shop", "FROM_THE_SHELL": None},
            "volumes": [
                {"type": "volume", "source": "data", "target": "/var/lib/postgresql"},
                {"type": "bind", "source": "/opt/web/wal", "target": "/wal"},
            ],
        },
    },
    "volumes": {"data": {"name": "web_data"}},
}


def written(path: str, modified: float, changed: float | None = None, **of: str) -> str:
    """One line about a file in a running container's own layer."""
    at = modified if changed is None else changed
    kind, id_ = of.get("kind", "regular file"), of.get("id", "web-db-1")
    return f"{id_} {modified:.0f} {at:.0f} {kind}:/proc/{PID}/root{path}\n"


def engine(
    *containers: str, definition: Any = DEFINITION, data: str = "", real: str = "/opt/web"
) -> dict[str, Rule]:
    """Rules of a scripted shell on a guest with Docker."""
    said = definition if isinstance(definition, CommandResult) else json.dumps(definition)
    return {
        "docker rm": 0,
        "docker inspect": "\n".join([real, *(containers or (WEB, DATABASE)), ""]),
        "docker image inspect": "".join(
            f"web{separator}{service} sha256:{service}\n"
            for service in ("web", "db")
            for separator in "-_"
        ),
        "config --format json": said,
        "docker-compose version": 127,
        "docker diff": data,
        "up --detach": 0,
        "docker ps": 0,
    }
