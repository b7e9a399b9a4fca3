"""What a host's present state shows about a drill's loss, and which failures share its cause."""

import pytest

from blackstart.loader.inventory import parse
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.comparing.tolerances import path_of
from blackstart.observe.hoststate.guests.model import GuestState, HypervisorState
from blackstart.observe.hoststate.model import ContainerState, OsVersion
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.findings.drill_runs import finding_ids
from blackstart.reports.findings.store import load_current_findings
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.verify.verification.rereading import judge_item
from tests.support.reports.stored_site import TEXT, StoredSite, failing
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units

UP, DOWN, FAILED = ("active", "running"), ("inactive", "dead"), ("failed", "failed")
UNLOADED = units(installed=("a.service",))


def service(status, file="enabled", **more):
    return units({"a.service": unit(*status, file, wanted_by=("multi-user.target",))}, **more)


def of_user(parts):
    return {"user_units": {"anna": parts["units"]}}


def container(status, restart):
    web = ContainerState(name="web", image="web", image_id="1", status=status, restart=restart)
    return {"containers": {"web": web}}


def guest(status, autostart):
    machine = GuestState(
        manager="libvirt",
        id="vm",
        is_vm=True,
        status=status,
        autostart=autostart,
        has_login=True,
        has_reader=True,
    )
    return {
        "guests": (machine.key,) if status == "running" else (),
        "hypervisor": HypervisorState(guests={machine.key: machine}, uptime_s=9999),
    }


def reading(*parts, boots="122", **changes):
    before, after, now = (
        state(system=OsVersion(kernel="6", boot_id=boot), **own)
        for boot, own in zip(boots, parts, strict=True)
    )
    (path,) = (path_of("nas", loss) for loss in compare(before, after).lost)
    finding = TrackedFinding.model_construct(
        claim="came-back", target="nas", item=path
    ).with_details(paths=(path,))
    result = judge_item(
        finding, before, after, now.model_copy(update=changes), StateComparisonOptions()
    )
    return result and (result.works, result.is_cause_gone)


DISABLED = service(UP, "disabled"), service(DOWN, "disabled")
NO_POLICY = container("running", "no"), container("exited", "no")
NO_AUTOSTART = guest("running", False), guest("stopped", False)


@pytest.mark.parametrize(
    ("drill", "now", "expected"),
    [
        (DISABLED, service(UP), (True, True)),
        (DISABLED, service(DOWN), (False, True)),
        (DISABLED, service(UP, "disabled"), (True, False)),
        (DISABLED, service(UP, "enabled-runtime"), (True, False)),
        (DISABLED, service(DOWN, state="starting"), None),
        (DISABLED, {}, None),
        ((DISABLED[0], UNLOADED), service(UP), (True, True)),
        ((service(UP), units()), service(UP), (True, False)),
        ((service(UP), service(DOWN)), service(UP), (True, False)),
        ((DISABLED[0], service(FAILED, "disabled")), service(UP), (True, False)),
        (tuple(map(of_user, DISABLED)), of_user(service(UP)), (True, True)),
        (tuple(map(of_user, DISABLED)), {"user_units": {}}, (False, False)),
        (NO_POLICY, container("running", "always"), (True, True)),
        (NO_POLICY, NO_POLICY[0], (True, False)),
        (
            (NO_POLICY[0], container("exited", "always")),
            container("running", "always"),
            (True, False),
        ),
        (NO_AUTOSTART, guest("running", True), (True, True)),
        (NO_AUTOSTART, NO_AUTOSTART[0], (True, False)),
        (NO_AUTOSTART, NO_AUTOSTART[1], (False, False)),
        (NO_AUTOSTART, {}, None),
    ],
)
def test_reading_says_whether_the_item_works_and_its_cause_is_gone(drill, now, expected):
    assert reading(*drill, now) == expected


def test_enabling_a_unit_does_not_repair_a_loss_without_a_boot():
    assert reading(*DISABLED, service(UP), boots="111") == (True, False)


def test_unreadable_part_does_not_count_as_working():
    assert reading(*DISABLED, {}, units=unknown_fact("ssh", "timed out")) is None


@pytest.mark.parametrize(("port", "count"), [(5432, 1), (543, 2)])
def test_declared_service_on_a_lost_port_is_part_of_that_finding(tmp_path, port, count):
    def lose_database(states):
        failing("postgresql")(states)
        states["app"]["ports"]["value"]["listeners"].clear()

    site = StoredSite(tmp_path / "drills")
    down = Judgement(name="services-answer", target="db", verdict=Verdict.FAIL, reason="refused")
    drill = site.nas_outage(20, change=lose_database, extra=(down,))
    inventory = parse(f"{TEXT}services: {{db: {{host: app, tcp: '192.0.2.10:{port}'}}}}", "a.yaml")
    findings = load_current_findings(site.drills, "home", inventory).open_findings
    ids = {name for finding in findings for name in (finding.id, *finding.aliases)}
    assert (len(findings), ids) == (count, {*finding_ids(stored_summary(site.drills / drill))})


def test_loss_with_a_dependent_unit_is_tracked_under_its_own_path(tmp_path):
    site = StoredSite(tmp_path / "drills")
    site.states["app"]["units"]["value"]["units"]["shop.service"]["requires"] = ["ledger.service"]
    site.nas_outage(20, change=failing("ledger", "shop"))
    (finding,) = load_current_findings(site.drills, "home").findings
    assert (finding.subject, finding.details.services) == (
        "ledger.service",
        ("ledger.service", "shop.service"),
    )


def test_each_side_effect_of_a_service_fault_is_a_finding_that_is_read_again(tmp_path):
    site = StoredSite(tmp_path / "drills")
    failed = {"name": "healed", "target": "app", "verdict": Verdict.FAIL, "reason": "stayed down"}
    effects = (
        Judgement(**failed, evidence=(f"affected: {key}",))
        for key in ("container web", "a.service")
    )
    site.break_service("service-restart", "docker", extra=tuple(effects))
    before, now = state(**NO_POLICY[0]), state(**container("running", "always"), **service(DOWN))
    findings = load_current_findings(site.drills, "home").findings
    readings = (
        judge_item(finding, before, None, now, StateComparisonOptions()) for finding in findings
    )
    assert [(own.works, own.is_cause_gone) for own in readings] == [(True, True), (False, False)]
    assert not judge_item(findings[0], now, None, now, StateComparisonOptions()).is_cause_gone
