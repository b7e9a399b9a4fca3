"""Marked secrets go through everything that a site keeps, prints and sends: none arrives."""

import json
from itertools import count
from pathlib import Path

import pytest

from blackstart.drivers import notify
from blackstart.loader.inventory import load
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.practice.simulation import drivers
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.verify.automation import notify as telling
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import CONFTEST, SCENARIO, inventory_text
from tests.support.paths import ROOT
from tests.support.verify.command_line import FEW, Home

MARK = "canary"
# Apprise loads all of its services, and one imports a module that Python is about to drop.
pytestmark = [pytest.mark.extended, pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")]
LIES = (
    f"config={{'cipassword': '{MARK}-guest', 'description': 'api_key: {MARK}-note'}}, "
    "not_onboot=frozenset({'box'})"
)

CHECK = f"""
import pytest
from blackstart.errors import Found

@pytest.mark.check
def test_backups_have_a_place():
    said = "ssh box: /etc/fstab: //nas/backup /mnt cifs username=ops,password={MARK}-fstab 0 0"
    raise Found("no place in /mnt/token={MARK}-name", evidence=(said,), fix="make room")
"""

turn, honest = count(), drivers.snapshot


def telling_too_much(world: SimulatedSiteState) -> SiteFacts:
    """Each look finds another failed unit, whose file has a password in its name."""
    facts = honest(world)
    names = (f"restore-password={MARK}-file-{next(turn)}.service",)
    failed = Observed(value=names, source=f"ssh a2: mysql -p{MARK}-command")
    host = facts.hosts["a2"].model_copy(update={"failed_units": failed})
    return facts.model_copy(update={"hosts": {**facts.hosts, "a2": host}})


def test_no_secret_is_kept_printed_or_sent(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    pytest.importorskip("apprise")
    key = pytester.path / "key"
    key.write_text(f"{MARK}-in-a-file\n")
    key.chmod(0o600)
    for name in ("TOKEN", "BMC", "NTFY"):
        monkeypatch.setenv(name, f"json://127.0.0.1/{MARK}-{name.lower()}")
    document = json.loads(inventory_text())
    document["notify"] = {"to": ["env:NTFY", f"file:{key}"]}
    document["metrics"] = str(pytester.path / "reports/lab.prom")
    (pytester.path / "lab.yaml").write_text(json.dumps(document))
    pytester.makeconftest(CONFTEST.format(lies=LIES))
    monkeypatch.setattr(drivers, "snapshot", telling_too_much)
    pytester.makepyfile(test_scenarios=SCENARIO)
    pytester.syspathinsert(ROOT)
    sent: list[str] = []

    def send(url: str, title: str, body: str, good: bool) -> None:
        assert MARK in url
        sent.append(f"{title}\n{body}")
        raise notify.Rejected(f"{url}: 403, you sent {url}")

    monkeypatch.setattr(notify, "_send_to_url", send)
    words = ["--inventory", "lab.yaml", "--arm", "lab", "-k", "reboot and a1"]
    words += ["--alluredir", "reports/results", "--junitxml", "reports/junit.xml"]
    with telling.notifying_about_drills(load(Path("lab.yaml")), ["--unattended"]):
        result = inline_pytest.run(pytester, *words, "test_scenarios.py")
    said = [*result.outlines, *result.errlines]
    assert any("restore-password=<secret>" in line for line in said), "it went through"
    assert "restore-password=<secret>" in sent[0]
    checks = pytester.mkdir("checks")
    (checks / "test_guest_boot.py").write_text((ROOT / "checks/test_guest_boot.py").read_text())
    (checks / "test_own.py").write_text(CHECK)
    (drill,) = (path.name for path in Path("reports/drills").iterdir())
    home = Home(pytester.path)
    pytester.makeconftest(CONFTEST.format(lies=LIES) + FEW)
    for command in (
        ["verify", "--all", "--json", "reports/verify.json"],
        ["history", "--json", "reports/history.json"],
        ["findings", "list", "--json", "reports/findings.json"],
    ):
        done = home.run(*command, "--inventory", "lab.yaml")
        assert done.returncode in {0, 1}, done.stderr
        said += [done.stdout, done.stderr]
    assert any("no place in /mnt/token=<secret>" in text for text in said)
    packed = home.run("evidence", drill, "-o", "reports/pack.zip")
    assert packed.returncode == 0, packed.stderr
    said += [packed.stdout, packed.stderr, *capsys.readouterr()]
    kept = [path for path in Path("reports").rglob("*") if path.is_file()]
    assert {"lab.prom", "pack.zip", "journal.jsonl", "lab.json"} <= {path.name for path in kept}
    assert [path for path in kept if MARK.encode() in path.read_bytes() or MARK in str(path)] == []
    assert [text for text in (*said, *sent) if MARK in text] == []
