"""A later run confirms a recovery, and the owner accepts losses one at a time."""

import re
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.verify.automation.watch.reboots import RebootDetector
from blackstart.verify.verification.previous_boot import PreviousBoot
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units
from tests.support.verify.rebooting_host import SETTLE_S, STARTUP_S, Host, snapshot
from tests.support.verify.scripted_host import NGINX, PHOTOS, finding


def test_service_that_crashes_after_a_go_verdict_marks_the_reboot_as_failed(home):
    home.run("verify --before reboot:nas")
    home.reboot()
    assert home.run("verify --after reboot").exit_code == 0
    home.running.remove(PHOTOS)
    done = home.run("verify")
    assert (done.exit_code, "2 of 3  failed: photos" in done.output) == (1, True)
    assert "2 of 3 units came back" in home.run("history").output


def test_verify_passes_and_reports_a_deliberately_stopped_service_until_it_is_restarted(home):
    home.run("verify")
    home.reboot()
    home.run("verify")
    home.running.remove(PHOTOS)
    home.previous = PreviousBoot(units=frozenset({PHOTOS}))
    done = home.run("verify")
    assert (done.exit_code, "was stopped on purpose" in done.output) == (0, True)
    home.repair(PHOTOS)
    assert "on purpose" not in home.run("verify").output


@pytest.mark.parametrize(
    ("ended_at_s", "read_at_s", "is_loss"),
    [
        (1800, 86_400, True),
        (1900, 86_400, False),
        (None, 86_400, False),
        (None, 1900, True),  # the watch's confirming run starts only when the time is over
    ],
)
def test_verify_blames_a_service_failure_on_the_reboot_only_within_30_minutes_of_boot(
    monkeypatch, ended_at_s, read_at_s, is_loss
):
    host, running = Host(monkeypatch), state(**units({"a.service": unit(age_s=100)}))
    memory = host.observe(running, age_s=0, latest=snapshot(running)).memory
    host.slept_s = read_at_s

    def read(*_, **__):
        ended_s = ended_at_s and round(host.slept_s - ended_at_s)
        return state(**units({"a.service": unit("failed", ended_s=ended_s)}))

    host.read = read
    seen = host.observe(None, age_s=0, good=memory.good, latest=memory.latest)
    assert (len(seen.findings), len(seen.memory.good)) == (is_loss, is_loss)


@pytest.mark.parametrize(
    ("active", "waited_s"), [("activating", STARTUP_S), ("inactive", SETTLE_S)]
)
def test_service_that_goes_down_after_a_go_verdict_gets_the_startup_time_only_if_it_is_starting(
    monkeypatch, active, waited_s
):
    host, running = Host(monkeypatch), state(**units({"a.service": unit(age_s=100)}))
    memory = host.observe(running, latest=snapshot(running)).memory
    down = state(**units({"a.service": unit(active)}))
    seen = host.observe(down, good=memory.good, latest=memory.latest)
    assert [result.verdict for result in seen.findings] == ["fail"]
    assert host.slept_s == pytest.approx(waited_s)


def test_watch_runs_again_30_minutes_after_a_boot(home, monkeypatch):
    home.watch()
    home.reboot()
    home.watch()
    later = SimpleNamespace(now=lambda _: datetime.now(UTC) + timedelta(minutes=30))
    monkeypatch.setattr("blackstart.verify.automation.watch.reboots.datetime", later)
    assert RebootDetector().needs_run(load(home.file), None)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("hosts", ["", "root@nas"])
def test_printed_accept_command_accepts_exactly_one_failure(home, hosts):
    home.disabled, home.broken = {NGINX}, {PHOTOS}
    home.run(f"verify {hosts} --before reboot:nas", named=bool(hosts))
    home.reboot()
    text = home.run(f"verify {hosts} --after reboot", named=bool(hosts)).output
    assert "--accept" not in text  # each loss has one action
    explain = re.search(r"next +\S*blackstart (explain.*) 1  #", text)[1]
    details = "".join(home.run(f"{explain} {number}", named=True).output for number in (1, 2))
    first, second = re.findall(r"accept only this: \S*blackstart (.*)", details)
    done = home.run(f"{first} --all", named=True)
    assert (done.exit_code, done.output.count("accept only this")) == (1, 1)
    assert second.split()[-1] in done.output
    assert home.run(second, named=True).exit_code == 0
    done = home.run(f"verify {hosts} --after reboot", named=bool(hosts))
    assert done.exit_code == 0
    assert f"accepted since then: units/{NGINX}, units/{PHOTOS}" in done.output


@pytest.mark.extended
def test_reboot_summary_lists_the_failures_that_were_accepted_since_the_reboot(home):
    home.run("verify --before reboot:nas")
    home.broken.add(NGINX)
    home.reboot()
    home.close_as_printed(home.run("verify --after reboot --all").output)
    text = home.run("verify --after reboot").output
    assert re.match(
        rf"GO +after the reboot of .*\nreboot .*\n.*\n +accepted since then: units/{NGINX}", text
    )


@pytest.mark.extended
def test_verify_accept_with_an_unknown_failure_id_raises_a_usage_error_listing_valid_ids(home):
    home.run("verify")
    home.broken.add(NGINX)
    home.reboot()
    home.run("verify")
    with pytest.raises(UsageError, match=f"choose from: hosts/nas/units/{NGINX}"):
        home.run("verify --accept nginx")


@pytest.mark.extended
def test_verify_lists_a_service_that_is_down_after_a_reboot_before_other_failed_checks(home):
    home.run("verify")
    home.broken.add(NGINX)
    home.more = [finding(f"check_{number}", "fail", "would not start") for number in range(6)]
    home.reboot()
    assert "#1 host_came_back [nas]" in home.run("verify").output
