"""A fault on a unit includes the containers that its commands stop or replace."""

import pytest

from blackstart import ServiceTarget, restart_unit, stop_unit
from blackstart.observe.services.choice import RESTART
from blackstart.observe.services.consent import find_exclusion
from tests.support.hosts.fake_docker import EngineHost
from tests.support.hosts.stock_host import Host

FILE = "/etc/systemd/system/stack@.service"
UNIT = "stack@diary.service"


def compose_host(*commands, **properties):
    host = Host().unit("docker", "dockerd")
    properties = {"Type": "oneshot", "WantedBy": "multi-user.target", **properties}
    host.unit(UNIT, FragmentPath=FILE, **properties)
    for name in ("diary-app", "diary-db", "wiki-app"):
        project, service = name.split("-")
        labels = {
            "project": project,
            "service": service,
            "project.config_files": "compose.yml",
            "project.working_dir": f"/srv/{project}",
        }
        labels = {f"com.docker.compose.{key}": value for key, value in labels.items()}
        host.container(name, "app:1", labels=labels)
    host.output["acts"] = [f"act {FILE} {command}" for command in commands]
    return host


@pytest.mark.parametrize("fault", [restart_unit, stop_unit])
@pytest.mark.parametrize(
    ("commands", "containers"),
    [
        (["cd /srv/%i", "docker-compose up -d", "docker-compose down"], "diary-app diary-db"),
        (["docker compose -f /srv/wiki/compose.yml up -d"], "wiki-app"),
        (["docker compose -p diary up -d app"], "diary-app"),
        (["docker start wiki-app", "docker stop wiki-app"], "wiki-app"),
        (["docker start wiki-app"], ""),
        (["cd /srv/diary", "docker compose pull"], ""),
    ],
)
def test_plan_lists_the_containers_of_a_unit(tmp_path, fault, commands, containers):
    site = EngineHost(tmp_path, compose_host(*commands)).site
    plan = fault(ServiceTarget("box", UNIT, "unit")).plan(site)
    assert plan.stopped_services == {UNIT, *(f"container {name}" for name in containers.split())}


@pytest.mark.parametrize(
    ("excluded", "is_refused"), [("diary-db", True), ("diary/app", True), ("wiki", False)]
)
def test_exclusion_of_a_container_spares_its_unit(excluded, is_refused):
    services = compose_host("cd /srv/diary", "docker-compose down").services
    refusal = find_exclusion(services, [services.by_key[UNIT]], RESTART, [excluded])
    assert (refusal is not None) is is_refused


def test_stopped_unit_takes_no_container_along():
    host = compose_host("cd /srv/diary", "docker-compose down", ActiveState="inactive")
    assert host.services.by_key[UNIT].dependents == ()
