"""The warning that a consent ends soon."""

from datetime import UTC, datetime, timedelta

import pytest

from blackstart.errors import UsageError
from blackstart.model.site.inventory import Inventory
from blackstart.verify.automation import notify, systemd
from blackstart.verify.automation.consent_expiry import find_ending_consents
from blackstart.verify.automation.schedule import DrillSchedule, format_service
from tests.support.reports.drill_directory import Story, make

SCHEDULE = DrillSchedule(name="often", site="rack", inventory="/a", directory="/", calendar="")


def day(days):
    return (datetime.now(UTC) + timedelta(days=days)).date()


def site(days):
    node = {"address": "192.0.2.1", "may_break": {"reboot": {"until": str(day(days))}}}
    document = {"site": "rack", "domain": "lan", "nodes": {"pve1": node}, "notify": {}}
    return Inventory.model_validate(document)


def run_on(monkeypatch, days):
    def next_elapse(_, after):
        times = (datetime.fromisoformat(f"{day(number)}T03:00Z") for number in days)
        if due := next((time for time in times if time > after), None):
            return due
        raise UsageError("never")

    monkeypatch.setattr(systemd, "next_elapse", next_elapse)


@pytest.mark.parametrize(
    ("run_days", "last_day", "refused_day"),
    [
        (range(40, 999, 40), 119, 120),
        (range(40, 999, 40), 120, None),
        (range(40, 999, 40), 40, 80),
        (range(1, 999), 29, 30),
        (range(1, 999), 30, None),
        (range(1, 999), -1, None),
        ([5], 10, None),
    ],
)
def test_warning_names_the_first_refused_run(monkeypatch, run_days, last_day, refused_day):
    run_on(monkeypatch, run_days)
    warnings = [*find_ending_consents(site(last_day), [("pve1", "reboot")] * 2, SCHEDULE, 3)]
    assert len(warnings) == bool(refused_day)
    for warning in warnings:
        assert f"{day(refused_day)} would be refused" in warning.text
        renewed = datetime.fromisoformat(warning.text.partition("--until ")[2][:10]).date()
        inventory = site((renewed - day(0)).days)
        assert not [*find_ending_consents(inventory, [("pve1", "reboot")], SCHEDULE, 3)]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "last_day", "warns"),
    [
        ("often", 79, True),
        ("often", 80, False),
        ("gone", 29, True),
        ("", 29, True),
        ("", 79, False),
    ],
)
def test_message_of_an_unattended_run_has_the_renewal(tmp_path, monkeypatch, name, last_day, warns):
    run_on(monkeypatch, range(40, 999, 40))
    (tmp_path / "blackstart-often.service").write_text(format_service(SCHEDULE, "python"))
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    sent = []
    monkeypatch.setattr(
        notify, "send_with_heartbeat", lambda _, message: sent.append(message) or ()
    )
    arguments = [f"--drills={tmp_path}/drills", "--unattended", f"--of-schedule={name}"]
    with notify.notifying_about_drills(site(last_day), arguments):
        make(tmp_path / "drills", Story(), 1)
    (message,) = sent
    assert message.title.startswith("PASS")
    assert ("inventory allow pve1 reboot --until" in message.body.splitlines()[0]) is warns
