"""``exclude_units:`` matches each printed name, and spares units that would stop as unneeded."""

from datetime import date

import pytest
from pydantic import ValidationError

from blackstart.model.site.consent_entry import Consent
from blackstart.observe.services.choice import KILL, RESTART, STOP, choose, is_excluded
from tests.support.drills.fault_families import shared_site
from tests.support.hosts.stock_host import Host


def chosen(host, excluded, fault=STOP, units=("all",)):
    return [item.short_name for item in choose(host.services, units, fault, excluded).chosen]


def compose_host():
    host = Host().unit("nginx", "nginx")
    for name in ("photos-database-1", "photos-database-2", "photos-web-1", "wiki-database-1"):
        keys = (f"com.docker.compose.{key}" for key in ("project", "service", "container-number"))
        host.container(name, "app:1", labels=dict(zip(keys, name.split("-"), strict=True)))
    return host


@pytest.mark.parametrize(
    ("name", "spared"),
    [
        ("photos-database-1", "photos-database-1"),
        ("photos/database/2", "photos-database-2"),
        ("photos/database", "photos-database-1 photos-database-2"),
        ("database", "photos-database-1 photos-database-2 wiki-database-1"),
        ("databse", "photos-database-1 photos-database-2 wiki-database-1"),
        ("photos", "photos-database-1 photos-database-2 photos-web-1"),
    ],
)
def test_exclusion_matches_compose_names(name, spared):
    host = compose_host()
    assert {*chosen(host, [])} - {*chosen(host, [name])} == {*spared.split()}


@pytest.mark.parametrize(
    ("name", "labels", "excluded"),
    [
        ("shop_web.1.x7", {"com.docker.swarm.service.name": "shop_web"}, "shop_web"),
        ("eager_turing", None, "unnamed-app-1"),
    ],
)
def test_expired_exclusion_matches_the_stable_name_of_a_container(name, labels, excluded):
    (service,) = Host().unit("a.socket").container(name, "app:1", labels=labels).services.running
    site = shared_site()
    may_break = {KILL: Consent(until=date.min, exclude_units=(excluded,))}
    nodes = {**site.nodes, "a1": site.nodes["a1"].model_copy(update={"may_break": may_break})}
    site = site.model_copy(update={"nodes": nodes})
    assert is_excluded(site, "a1", service)
    assert not is_excluded(site, "a2", service)


def test_compose_name_selects_nothing_in_units():
    assert chosen(compose_host(), [], units=["database", "photos"]) == []
    with pytest.raises(ValidationError, match="not the name of a unit"):
        Consent(until=date.max, units=("photos/database",))


def test_match_of_a_compose_name_still_spares_similar_units():
    assert "databases" not in chosen(compose_host().unit("databases", "app"), ["database"])


def camera_host(needed_by="viewer.service", key="WantedBy", **viewer):
    host = Host().unit("viewer", "viewer", **viewer).unit("recorder", "recorder")
    host.unit("idle", ActiveState="inactive")
    host.unit("video.target", StopWhenUnneeded="yes", WantedBy="viewer.service")
    return host.unit("camera", "camera", StopWhenUnneeded="yes", **{key: needed_by})


@pytest.mark.parametrize("key", ["WantedBy", "RequiredBy", "RequisiteOf", "BoundBy", "UpheldBy"])
def test_last_user_of_an_excluded_unit_is_not_stopped(key):
    assert chosen(camera_host(key=key), ["camera"]) == ["recorder"]


@pytest.mark.parametrize(
    ("host", "fault", "is_allowed"),
    [
        (camera_host("video.target"), STOP, False),
        (camera_host("viewer.service idle.service"), STOP, False),
        (camera_host("recorder.service", RequiredBy="recorder.service"), STOP, False),
        (camera_host("viewer.service recorder.service"), STOP, True),
        (camera_host("viewer.service dev-video0.device"), STOP, True),
        (camera_host(), RESTART, True),
        (camera_host(Restart="no"), KILL, False),
        (camera_host(Restart="on-failure"), KILL, True),
        (camera_host(Restart="always"), STOP, False),
    ],
)
def test_drill_is_allowed_only_while_the_excluded_unit_stays_needed(host, fault, is_allowed):
    assert ("viewer" in chosen(host, ["camera"], fault)) == is_allowed
