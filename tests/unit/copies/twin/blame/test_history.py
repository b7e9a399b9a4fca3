"""The file HOST.services, which records what services came back without."""

import json

import pytest

from blackstart.copies.twin.blame import history
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.blame.usage import HostResourcesInUse, PeerAddress, ServiceOpenResources
from blackstart.copies.twin.judge import no_login
from blackstart.copies.twin.loss import BOOTS
from tests.support.copies.twin_states import FAILED, UNITS, baseline, snapshot

NGINX, CRON = UNITS
HELD = ServiceOpenResources(
    frozenset({"/dev/zigbee"}), frozenset({"/mnt/a"}), frozenset({PeerAddress("192.0.2.50", 80)})
)
NAMES = ["/dev/zigbee", "192.0.2.50 port 80"]
FORMAT_1 = {"format": 1, "services": {NGINX: NAMES}}


@pytest.fixture
def file(tmp_path):
    return tmp_path / "twin" / "nas.services"


def test_resource_usage_history_round_trips_through_a_version_1_file_only_its_owner_can_read(file):
    history.save(file, HostResourcesInUse({NGINX: HELD}), lost=())
    assert json.loads(file.read_text()) == FORMAT_1
    assert file.stat().st_mode & 0o077 == 0
    assert history.load(file) == {NGINX: {*NAMES}}


@pytest.mark.parametrize(
    "text", ["", "[]", '{"format": 1, "services": 3}', json.dumps(FORMAT_1 | {"format": 2})]
)
def test_service_history_loads_as_empty_when_the_file_is_corrupt_or_has_a_newer_format(file, text):
    file.parent.mkdir()
    file.write_text(text)
    assert history.load(file) == {}


def test_saving_resource_usage_history_keeps_failed_services_and_drops_removed_services(file):
    history.save(file, HostResourcesInUse({NGINX: HELD, CRON: HELD}), lost=())
    history.save(
        file,
        HostResourcesInUse({NGINX: ServiceOpenResources(frozenset({"/dev/kvm"}))}),
        lost=[NGINX],
    )
    assert history.load(file) == {NGINX: {*NAMES}}


def test_saving_service_history_does_not_raise_when_its_directory_cannot_be_created(file):
    file.parent.write_text("not a directory")
    history.save(file, HostResourcesInUse({NGINX: HELD}), lost=())
    assert history.load(file) == {}


TOLERATE_CRON = [{"path": f"hosts/nas/units/{CRON}", "reason": "known", "until": "2999-01-01"}]


@pytest.mark.parametrize("tolerate", [[], TOLERATE_CRON], ids=["lost", "tolerated"])
def test_service_history_records_only_services_that_recovered_in_the_twin(file, tolerate):
    live = LiveHostFacts(HostResourcesInUse({NGINX: HELD, CRON: HELD}), record=file)
    twin = snapshot(UNITS | {CRON: FAILED}, boot_id="twin")
    losses, assessment = baseline(tolerate=tolerate).compare(twin)
    assert bool(losses) != bool(tolerate)
    live.remember(losses, assessment)
    assert [*live.harmless()] == [NGINX]


def test_service_history_is_not_written_when_the_twins_boot_is_stuck(file):
    _, assessment = baseline().compare(snapshot(boot_id="twin"))
    LiveHostFacts(HostResourcesInUse({NGINX: HELD}), record=file).remember(
        [no_login(BOOTS, "panic")], assessment
    )
    assert not file.exists()
