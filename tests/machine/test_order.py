"""What Docker waits for at boot, as a real systemd tells it, and what the advised line changes."""

from collections.abc import Iterator

import pytest

from blackstart.drivers.sections import run
from blackstart.model.hosts.units import LoadedSystemdUnit, units_ordered_before
from blackstart.observe.collect.host.units import UNITS, read_units
from tests.support.machines.machine import Machine, machine

pytestmark = pytest.mark.integration

DOCKER = "docker.service"


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A machine with a mount that is ``nofail``, and Docker."""
    with machine(tmp_path_factory.mktemp("order") / "disk") as booted:
        mount = ("[Mount]", "What=films", "Where=/tmp/my films", "Type=tmpfs", "Options=nofail")
        booted.unit(r"tmp-my\x20films.mount", *mount)
        booted.unit(DOCKER, "[Service]", "ExecStart=/bin/sleep infinity")
        units = rf"'tmp-my\x20films.mount' {DOCKER}"
        assert booted.run("any", f"systemctl start {units}", timeout_s=60).ok
        yield booted


def seen(host: Machine) -> tuple[LoadedSystemdUnit, frozenset[str]]:
    """The mount's unit, and all that Docker waits for."""
    section = next(item for item in UNITS.sections if item.name == "units")
    units = read_units(run(host, "any", [section], timeout_s=60)["units"].lines)
    return next(unit for unit in units if unit.where == "/tmp/my films"), units_ordered_before(
        units, DOCKER
    )


def test_requiresmountsfor_is_read_as_both_an_ordering_and_a_requirement(host: Machine) -> None:
    films, earlier = seen(host)
    assert films.name not in earlier
    assert films.required_by == ()
    directory = host.disk / "units" / f"{DOCKER}.d"
    directory.mkdir()
    (directory / "override.conf").write_text('[Unit]\nRequiresMountsFor="/tmp/my films"\n')
    assert host.run("any", "systemctl daemon-reload", timeout_s=30).ok
    films, earlier = seen(host)
    assert films.name in earlier
    assert films.required_by == (DOCKER,)


def test_locally_defined_oneshot_unit_is_still_listed_after_it_exits(host: Machine) -> None:
    host.unit("once.service", "[Service]", "Type=oneshot", "ExecStart=/bin/true")
    host.unit("many@.service", "[Service]", "ExecStart=/bin/sleep infinity")
    assert host.run("any", "systemctl start once.service", timeout_s=60).ok
    section = next(item for item in UNITS.sections if item.name == "units")
    units = read_units(run(host, "any", [section], timeout_s=60)["units"].lines)
    found = {unit.name: unit.active for unit in units}
    assert (found["once.service"], found[DOCKER]) == ("inactive", "active")
    assert len(found) == len(units)
