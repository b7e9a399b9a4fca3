"""A testinfra suite for the drills that restart Docker: the daemon runs, and its API responds."""

from testinfra.host import Host

from blackstart import DOCKER_UNITS


def test_docker_service_is_running(host: Host) -> None:
    assert any(host.service(unit).is_running for unit in DOCKER_UNITS)


def test_docker_api_responds(host: Host) -> None:
    result = host.run("PATH=$PATH:/snap/bin timeout 60 docker info")
    assert result.succeeded, result.stderr
