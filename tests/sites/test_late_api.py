"""After a reboot, the checks judge the site as it is after the wait, not during the boot."""

from datetime import UTC, datetime
from math import inf

import pytest
import yaml

from blackstart.connect import wiring
from blackstart.drivers.proxmox.api import NAME, ProxmoxApiClient
from blackstart.errors import Unreachable
from blackstart.model.results.finding import FINDINGS
from blackstart.model.results.verdict import Verdict
from blackstart.plugin import observations
from blackstart.verify.verification import late_apis
from blackstart.verify.verification.current_boot import CurrentBoot
from blackstart.verify.verification.observation import HostObservationRequest, HostObservations
from blackstart.verify.verification.stored_states import StoredHostRecord
from tests.support.checks.check_runner import CHECKS
from tests.support.common import inline_pytest
from tests.support.sites import site_loader
from tests.support.sites.editable_site import Lab

pytestmark = pytest.mark.extended

HOST_WAIT_S = 60.0


class Clock(site_loader.Clock):
    now = 0.0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


@pytest.fixture
def verify_after_reboot(pytester, tmp_path, monkeypatch):
    """Return a function that checks undeclared guests, with an API that starts at a given time."""
    lab = Lab("two-nodes", tmp_path, monkeypatch)
    clock = Clock()
    now = datetime.now(UTC)

    def observe_site(*_):
        clock.sleep(HOST_WAIT_S)
        return HostObservations()

    def verify(api_starts_at):
        def require_api(*_):
            if clock.now < api_starts_at:
                raise Unreachable("Connection refused")

        def get(client, path, /, **fields):
            client.reachability.raise_if_down(NAME)
            require_api()
            return lab.api.get(path, **fields)

        monkeypatch.setattr(ProxmoxApiClient, "check_reachable", require_api)
        monkeypatch.setattr(ProxmoxApiClient, "get", get)
        inline_pytest.run(
            pytester,
            f"{CHECKS}/test_guest_boot.py::test_guest_is_not_locked",
            *("--inventory=lab.yaml", "--findings=findings.json", "--assert=plain", "--tb=no"),
            *("-pblackstart.plugin.observations", "--observe=in.json", "--observations=out.json"),
        )
        return FINDINGS.validate_json((pytester.path / "findings.json").read_bytes())

    monkeypatch.setattr(wiring, "SystemClock", lambda: clock)
    monkeypatch.setattr(late_apis, "read_boot", lambda *_: CurrentBoot("new", now))
    monkeypatch.setattr(observations, "observe_site", observe_site)
    request = HostObservationRequest(memories={"pve1": StoredHostRecord(at=now)}, awaited=("pve1",))
    document = lab.document | {"guests": {}}
    (pytester.path / "in.json").write_text(request.model_dump_json())
    (pytester.path / "lab.yaml").write_text(yaml.safe_dump(document))
    return verify


@pytest.mark.parametrize("api_starts_at", [HOST_WAIT_S / 2, HOST_WAIT_S * 2])
def test_guests_are_checked_if_the_api_starts_after_sshd(verify_after_reboot, api_starts_at):
    verdicts = {finding.target: finding.verdict for finding in verify_after_reboot(api_starts_at)}
    assert verdicts == {"web": Verdict.PASS, "pihole": Verdict.PASS}


def test_checks_of_guests_are_counted_under_an_api_that_never_starts(verify_after_reboot):
    (finding,) = verify_after_reboot(inf)
    assert (finding.verdict, finding.because.name) == (Verdict.UNPROVEN, NAME)
