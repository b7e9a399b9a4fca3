"""A test's Allure steps, attachments and labels are stored with its drill."""

import pytest
from allure_commons.types import AttachmentType

from blackstart.reports.drill import allure_recorder
from blackstart.reports.drill.allure_recorder import TOO_LARGE, TOO_MANY, AllureRecorder
from blackstart.reports.drill.annotations import read_annotations
from blackstart.reports.evidence.pack import verify_pack
from tests.support.drills.owner_project import OwnerProject

SCENARIOS = """
from pathlib import Path

@allure.step("log in")
def log_in(user, password):
    allure.attach(f"<b>order 17</b> password={password}", name="missing-orders")

@pytest.fixture
def shop():
    yield
    Path("shop.log").write_text(f"closed, token={os.environ['SECRET']}")
    with allure.step(f"close with token={os.environ['SECRET']}"):
        allure.attach.file("shop.log")

@allure.title("Orders survive")
@allure.feature("checkout")
@allure.severity(allure.severity_level.BLOCKER)
@allure.link("http://wiki.lab.test/shop", name="runbook")
def test_orders(drill, shop):
    'No order is lost.'
    with outage(drill):
        with allure.step("count orders"):
            log_in("owner", os.environ["SECRET"])
    allure.dynamic.tag("nightly")
    allure.attach(os.environ["TOKEN"], name="a secret of the inventory that no driver has used")
    assert False, f"lost {os.fsdecode(bytes([233]))} with password={os.environ['SECRET']}"

def test_other(drill):
    with outage(drill):
        pass
"""
KEPT = (
    "Orders survive",
    "No order is lost.",
    "checkout",
    "blocker",
    "runbook",
    "nightly",
    "count orders",
    "order 17",
    "closed, ",
)


@pytest.mark.extended
@pytest.mark.parametrize("with_allure", [True, False])
def test_annotations_outlive_the_next_run_without_their_secrets(tmp_path, with_allure):
    project = OwnerProject(tmp_path)
    project.write(SCENARIOS)
    run = project.run(
        "-k", "test_orders", with_allure=with_allure, SECRET="hunter22", TOKEN="hunter22-pve"
    )
    stored = [file for file in (tmp_path / "reports").rglob("*") if file.is_file()]
    stored.append(tmp_path / "junit-1.xml")
    assert not [file for file in stored if b"hunter22" in file.read_bytes()]
    assert not (project.run("-k", "test_other").drills[0] / "test").exists()
    files = run.pack()
    assert "drill/test/attachment-1.txt" in verify_pack(files).files
    page = files["report.html"].decode()
    for text in (page, project.allure_input()[1]):
        assert [part for part in KEPT if part not in text] == []
    assert "<b>order" not in page
    steps = [name for name, _ in read_annotations(run.drills[0]).walk()]
    assert steps == ["count orders", "count orders > log in", "close with token=<secret>"]


def test_attachments_stay_within_their_limits(monkeypatch):
    monkeypatch.setattr(allure_recorder, "MAX_ATTACHMENT", 6000)
    monkeypatch.setattr(allure_recorder, "MAX_TOTAL", 10000)
    monkeypatch.setattr(allure_recorder, "MAX_ITEMS", 4)
    recorder = AllureRecorder({})
    recorder.attach_data("line\n" * 2000, "long", "text/plain", "../../log")
    for size in (6001, 6000, 6000, 1):
        recorder.attach_data(bytes(size), "picture", AttachmentType.PNG, None)
    text = recorder.files.pop("attachment-1.log").decode()
    assert text.startswith("line\n")
    assert text.endswith(TOO_LARGE)
    assert list(recorder.files.values()) == [TOO_LARGE.encode(), bytes(6000), TOO_LARGE.encode()]
    assert [step.name for step in recorder.annotations.steps] == [TOO_MANY]
