"""``units: all`` identifies a service by where it runs, and respects ``exclude_units:``."""

import json

import pytest
from pydantic import ValidationError

from blackstart import ServiceTarget
from blackstart.model.site.consent_entry import Consent
from blackstart.observe.services.choice import choose
from blackstart.observe.services.consent import missing_consent
from blackstart.observe.services.effects import taken_along
from tests.support.hosts.stock_host import Host, stock_host

CONTAINER = "ab" * 32
SCOPE = f"/machine.slice/libpod-{CONTAINER}.scope/container"
RESTART = "service-restart"


def chosen(host, fault=RESTART, excluded=()):
    return [item.short_name for item in choose(host.services, ["all"], fault, excluded).chosen]


def omitted(host, excluded=()):
    choice = choose(host.services, ["all"], RESTART, excluded)
    return {service.short_name: reason for service, reason in choice.omitted.items()}


def podman_host(*process, cgroup=SCOPE, is_listed=True):
    host = Host().unit("container-app", "conmon")
    row = [CONTAINER, "app", "app:1", None, True, False, [], [], "bridge", "", "", "running", "t0"]
    if is_listed:
        host.output["containers"].append(json.dumps([*row, host.last_pid]))
    host.process(cgroup, *process)
    return host


@pytest.mark.parametrize("is_listed", [True, False])
@pytest.mark.parametrize(
    "cgroup", [SCOPE, f"/system.slice/container-app.service/libpod-payload-{CONTAINER}"]
)
@pytest.mark.parametrize(
    ("process", "fault"),
    [
        (("tailscaled", "/dev/net/tun"), "service-stop"),
        (("smbd",), "service-stop"),
        (("vaultwarden", "/data/db.sqlite3"), "service-kill"),
    ],
)
def test_all_omits_the_unit_of_a_protected_podman_container(process, fault, cgroup, is_listed):
    host = podman_host(*process, cgroup=cgroup, is_listed=is_listed)
    assert chosen(host, fault) == []
    target = ServiceTarget("a1", "container-app.service", "unit")
    assert missing_consent(host.services, ["container-app"], fault, target) is None


def test_all_includes_the_unit_of_a_podman_container_only_if_that_is_identified():
    assert chosen(podman_host("node"), "service-kill") == ["container-app"]
    assert "identified" in omitted(podman_host("node", is_listed=False))["container-app"]


def test_all_omits_a_unit_that_pacemaker_manages():
    host = Host().unit("pacemaker", "pacemakerd").unit("nginx", "nginx")
    drop_in = "/run/systemd/system/postfix.service.d/50-pacemaker.conf"
    host.unit("postfix", "master", DropInPaths=drop_in)
    assert chosen(host, "service-stop") == ["nginx"]
    assert omitted(host)["postfix"] == "controlled by the cluster manager Pacemaker"


def test_all_omits_a_unit_that_contains_a_guest():
    host = Host().unit("sandbox", "sh").unit("cron", "cron")
    host.process("/system.slice/sandbox.service/payload/system.slice/cron.service", "cron")
    host.process("/lxc/101/ns/system.slice/cron.service", "smbd")
    assert (chosen(host), omitted(host)) == (["cron"], {"sandbox": "guests"})


def test_container_belongs_to_the_unit_that_runs_it():
    host = stock_host().container("photos", "photos:1").unit("gallery", "docker")
    host.output["processes"].append(f"{host.last_pid}/client:1 photos")
    assert omitted(host)["photos"] == "controlled by gallery.service"
    along = taken_along(host.services, host.services.by_key["gallery.service"])
    assert [service.name for service in along] == ["photos"]


def test_all_omits_an_engine_while_a_script_waits_for_a_container():
    host = stock_host().container("convert", "ffmpeg:1").unit("cron", "cron")
    host.process("/system.slice/cron.service", "docker")
    host.output["processes"].append(f"{host.last_pid}/client:7 convert")
    assert omitted(host)["docker"] == "takes down convert: one-off job"


def test_refusal_of_a_temporary_container_names_the_unit_that_runs_it():
    host = stock_host().container("books", "books:1", removed=True).unit("books", "docker")
    host.output["processes"].append(f"{host.last_pid}/client:7 books")
    assert (
        choose(host.services, ["books"], RESTART)
        .errors["books"]
        .endswith("replace it with books.service in `units:`")
    )
    assert not choose(host.services, ["books.service"], RESTART).errors


def test_all_omits_an_engine_whose_restart_would_delete_a_container():
    host = stock_host().container("demo", "demo:1", removed=True)
    assert omitted(host)["docker"] == "takes down demo: removed when it stops"


@pytest.mark.parametrize(("kind", "expected"), [("simple", []), ("oneshot", ["app"])])
def test_all_omits_a_unit_that_would_start_a_stopped_daemon(kind, expected):
    host = Host().unit("app", "app", Wants="helper.service")
    host.unit("helper", ActiveState="inactive", ConditionResult="yes", Type=kind)
    assert chosen(host) == expected


def test_all_does_not_kill_the_writer_of_a_database_file():
    assert chosen(Host().unit("notes", "node", "/srv/x.sqlitedb"), "service-kill") == []


def test_exclusion_spares_a_service_and_whatever_would_take_it_down():
    assert chosen(stock_host(), excluded=["wiki", "postgresql"]) == ["nginx"]
    docker = ServiceTarget("a1", "docker.service", "unit")
    problem, _ = missing_consent(
        stock_host().services, ["all", "docker"], RESTART, docker, ["wiki"]
    )
    assert "takes down wiki: in `exclude_units:`" in problem


def test_misspelt_exclusion_spares_similar_names():
    assert "similar to the excluded name ngnix" in omitted(stock_host(), ["ngnix"])["nginx"]


@pytest.mark.parametrize(("excluded", "error"), [("all", "remove the consent"), ("b", "both")])
def test_contradictory_exclusion_is_rejected(excluded, error):
    with pytest.raises(ValidationError, match=error):
        Consent.model_validate({"until": "2027-01-01", "units": ["b"], "exclude_units": excluded})


def test_proposed_consent_keeps_the_exclusions():
    consent = Consent.model_validate({"until": "2027-01-01", "units": "all", "exclude_units": "b"})
    assert consent.extended({"units": ("smbd",)}).exclude_units == ("b",)
