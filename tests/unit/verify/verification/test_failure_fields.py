"""A drill's finding comes from the fields of its failures. Only format 1 is read as sentences."""

import pytest

from blackstart.model.repairs.stored import WITHDRAWN
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.evidence.pack import pack
from blackstart.runtime.directories import DRILLS
from tests.support.paths import ROOT
from tests.support.verify.scripted_host import NGINX, UNITS
from tests.unit.verify.verification.scheduled_host import drilled_home


@pytest.fixture
def home(tmp_path):
    with drilled_home(tmp_path) as scripted:
        yield scripted


def test_rewording_a_reason_changes_no_id_state_or_fix(home):
    def drill():
        home.running.update(UNITS)
        home.drill()
        return {(item["id"], item["state"], item["fix"]) for item in home.findings()}

    home.disabled.update(UNITS)
    original = drill()
    texts = {"reason": "other; fix: rm /a", "cause": "other; on nas: rm /b", "evidence": []}
    home.stored_judgement = lambda judgement: judgement.model_dump(mode="json") | texts
    assert drill() == original
    assert [item["problem"] for item in home.findings()] == [texts["cause"]] * len(UNITS)
    assert all("systemctl enable" in fix for _, _, fix in original)


def test_withdrawn_command_stays_only_in_the_journal_and_the_pack(home):
    def as_format_1(judgement):
        fields = judgement.model_dump(mode="json", exclude={"path", "cause", "fix"})
        return fields | {"reason": f"{judgement.problem}; fix: on nas: iptables -A OUTPUT -j DROP"}

    home.drill_format = 1
    home.stored_judgement = as_format_1
    home.disabled.add(NGINX)
    home.drill()
    (finding,) = home.findings()
    assert (finding["item"], finding["fix"]) == (f"hosts/nas/units/{NGINX}", WITHDRAWN)
    (directory,) = DRILLS.glob("*-reboot")
    views = home.run("verify").output, home.refusal(), stored_summary(directory).model_dump_json()
    assert not any("DROP" in view for view in views)
    files = pack(directory, made_at="", made_by="")
    assert b"DROP" in files["drill/journal.jsonl"]
    assert b"DROP" in files["drill/summary.json"]


@pytest.mark.extended
def test_only_the_loader_of_old_files_splits_a_fix_from_a_sentence():
    files = (ROOT / "blackstart").rglob("*.py")
    callers = [file for file in files if "split_fix(" in file.read_text().replace("def split_", "")]
    assert callers == [ROOT / "blackstart/model/repairs/stored.py"]
