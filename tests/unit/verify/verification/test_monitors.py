"""The owner's monitors in ``verify`` and in the site's record."""

from math import inf
from types import SimpleNamespace

import pytest

from blackstart.model.results.monitor_results import INVARIANT, MonitoringComparison
from blackstart.model.results.verdict import Judgement
from blackstart.observe.monitors.reader import MonitorReader
from tests.support.vendors.monitor_responses import Rule, Stack, Target, declared
from tests.support.verify.scripted_host import NGINX, finding
from tests.unit.verify.verification.scheduled_host import Calendar, drilled_home

BEFORE, AFTER = "verify --before reboot:nas", "verify --after reboot"
PATH = "monitors/nas/login-nas"


@pytest.fixture
def home(tmp_path, monkeypatch):
    with drilled_home(tmp_path) as home:
        clock = SimpleNamespace(
            wall=Calendar.wall, monotonic=Calendar.wall, sleep=lambda s: Calendar.advance(seconds=s)
        )
        home.login, plain_site = Target("login", "http://nas/", red=()), home.site
        home.stack = Stack(clock, clock.wall(), targets=[home.login]).install(monkeypatch)

        def site(inventory):
            more = {"clock": clock, "monitors": MonitorReader(inventory, None)}
            return SimpleNamespace(**vars(plain_site(inventory)) | more)

        home.site = site
        home.declare(monitors=declared("prometheus", host="nas"))
        yield home


def expect(home, words, code, text=""):
    result = home.run(words)
    assert result.exit_code == code, result.output
    assert text in " ".join(result.output.split())
    return result.output


def test_healthy_reboot_has_a_row(home):
    home.more = [finding(f"minor_{n}", "fail", "wrong", severity="warning") for n in range(9)]
    expect(home, BEFORE, 0, "Prometheus on nas will go down too")
    home.reboot()
    expect(home, AFTER, 0, "monitors agree 1 of 1")


def test_only_a_firing_critical_alert_blocks_and_is_accepted_alone(home):
    home.stack.rules = [
        Rule("Pending", "x", home.login, [(-10, inf)]),
        Rule("Minor", "x", home.login, [(-99, inf)], severity="warning"),
        Rule("Elsewhere", "x", Target("printer", "printer"), [(-99, inf)]),
        Rule("Disk", "x", home.login, [(-99, inf)]),
    ]
    output = expect(home, BEFORE, 1, "the critical alert Disk")
    expect(home, "verify", 0)
    home.accept_as_printed(output)
    expect(home, BEFORE, 0)
    home.stack.rules[1].severity = "critical"
    expect(home, BEFORE, 1, "the critical alert Minor")


def test_declared_monitor_that_cannot_be_read_is_unproven(home):
    home.stack.stopped["prometheus"] = [(-1, inf)]
    expect(home, BEFORE, 3, "Prometheus on nas was not read")


@pytest.mark.extended
@pytest.mark.parametrize("ending", ["repaired", "accepted", "closed", "tolerated"])
def test_red_probe_stays_open_until_it_is_dealt_with(home, ending):
    expect(home, BEFORE, 0)
    home.login.red = [(5, inf)]
    home.reboot()
    expect(home, f"{AFTER} --all", 1, f"--accept {PATH}")
    expect(home, "verify", 1, "is still red")
    if ending == "repaired":
        home.login.red = ()
    elif ending == "accepted":
        expect(home, f"verify --accept {PATH}", 0)
    elif ending == "closed":
        expect(home, f"findings close {home.findings()[0]['id']}", 0)
    else:
        home.declare(tolerate=[{"path": PATH, "reason": "retired", "until": "2999-01-01"}])
    expect(home, "verify", 0)


@pytest.mark.extended
def test_red_probe_is_reported_with_the_lost_unit_behind_its_port(home, monkeypatch):
    monkeypatch.setattr(
        "blackstart.observe.monitors.baseline.port_owners", lambda _: {"80/tcp": NGINX}
    )
    expect(home, BEFORE, 0)
    home.login.red, home.broken = [(5, inf)], {NGINX}
    home.reboot()
    expect(home, AFTER, 1, "also red in your monitoring: login")
    assert len(home.findings()) == 1


@pytest.mark.extended
def test_probe_that_an_upgrade_breaks_is_a_blocker(home):
    home.run("verify --before upgrade")
    home.login.red = [(0, inf)]
    expect(home, "verify --after upgrade", 1, "is still red")


@pytest.mark.extended
@pytest.mark.parametrize("retest", ["drill", "reboot"])
def test_drills_finding_closes_only_on_a_retest_in_which_the_probe_was_green(home, retest):
    judge_hosts = home._judge

    def drill(verdict, *untested):
        def judge(journal, *more):
            result = Judgement(
                name=INVARIANT, target="nas", verdict=verdict, reason="red", path=PATH
            )
            journal.write(
                "monitors.compared",
                **MonitoringComparison(untested=untested).model_dump(mode="json"),
            )
            journal.write("judgement", **result.model_dump(mode="json"))
            judge_hosts(journal, *more)

        home._judge = judge
        home.drill()

    def state_after_retest(*untested):
        if retest == "drill":
            drill("pass", *untested)
        else:
            home.run(BEFORE)
            home.reboot()
            home.run(AFTER)
        return home.states()["login-nas"]

    home.login.red = [(5, inf)]
    drill("fail", PATH)
    assert state_after_retest(PATH) == "failing"
    home.login.red = ()
    expect(home, "verify --twin", 1, " worked on ")
    assert state_after_retest() == "closed"
