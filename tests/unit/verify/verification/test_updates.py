"""The watch compares an updated service with the last state in which it worked."""

import re
from dataclasses import dataclass, field, replace

import pytest

from blackstart.loader.inventory import load
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import (
    ContainerState,
    ListeningPort,
    ListeningPorts,
    RunningContainer,
    ServiceDirectoryState,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.updates.software import InstalledSoftware, PackageDetails
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.stored_states import memory_file, read_memory
from tests.support.verify.scripted_host import NGINX, PHOTOS, Home, scripted_home

OLD, NEW, NOW = "a" * 12, "b" * 12, 1_000_000
PACKAGES = {"photos": "1.0", "photos-data": "1.0", "libjpeg": "8", "passwd": "4.13"}


@dataclass
class UpdatedHome(Home):
    """Also runs the container ``web``, which replies with the ``statuses`` in turn."""

    image: str = OLD
    tag: str = "web:1"
    status: str | None = "running"
    statuses: list = field(default_factory=lambda: [200])
    title: str = "a"
    published: int = 8080
    age_s: int = 3000
    units: dict = field(default_factory=dict)
    photos_port: int = 2342
    edited: tuple = ()
    files: int = 90
    data: int = 90

    def __post_init__(self):
        self.software = InstalledSoftware(
            packages=PACKAGES, images={OLD: ("web:1", "web@sha256:1234")}
        )
        self.package_details = PackageDetails(is_dpkg=True, installed_at={"photos": NOW - 100})
        self.package_details.files["photos"].append(f"/lib/systemd/system/{PHOTOS}")

    def pull(self, *statuses, tag="web:1", prune=False):
        previous = {} if prune else {OLD: ("web:1",) * (tag != "web:1")}
        self.software = self.software.model_copy(update={"images": {NEW: (tag,)} | previous})
        self.image, self.tag, self.statuses = NEW, tag, [*statuses]

    def upgrade(self, **versions):
        self.software = self.software.model_copy(update={"packages": PACKAGES | versions})

    def state(self):
        state = super().state()
        self.age_s += 5
        systemd = state.units.value
        changed = {
            name: systemd.units[name].model_copy(update=it) for name, it in self.units.items()
        }
        parts = {
            "units": systemd.model_copy(update={"units": systemd.units | changed}),
            "containers": {},
            "engines": {},
            "answers": {},
            "ports": ListeningPorts(
                listeners={f"{self.photos_port}/tcp": ListeningPort(unit=PHOTOS)}
            ),
            "directories": {
                path: ServiceDirectoryState(
                    owner="container web",
                    role=path,
                    path=path,
                    source=source,
                    kind="directory",
                    files=files,
                )
                for path, source, files in (("/app", "", self.files), ("/data", "/srv", self.data))
                if self.status == "running"
            },
            "edited": self.edited,
            "edit_times": dict.fromkeys(self.edited, NOW),
        }
        if self.status:
            parts["containers"]["web"] = ContainerState(
                name="web",
                image=self.tag,
                image_id=self.image,
                status=self.status,
                restart="always",
                age_s=self.age_s,
            )
        if self.status == "running":
            status = self.statuses.pop(0) if len(self.statuses) > 1 else self.statuses[0]
            published = {"80/tcp": (("0.0.0.0", self.published),)}
            parts["engines"]["web"] = RunningContainer(
                engine="docker", name="web", image=self.tag, published=published
            )
            key = f"{self.published}/tcp"
            request = ServiceProbeRequest(
                id=key, protocol="http", endpoint=key, owner="container web", port=self.published
            )
            reply = ServiceProbeReply(status=status, final=status, digest=self.title)
            parts["answers"][key] = ServiceProbeExchange(question=request, answer=reply)
        observed = {name: Observed(source="ssh", value=value) for name, value in parts.items()}
        return state.model_copy(update={**observed, "taken_at": NOW})


@pytest.fixture
def home(tmp_path):
    with scripted_home(tmp_path, UpdatedHome) as host:
        host.watch()
        yield host


def test_broken_image_is_notified_once_and_stays_open_until_the_service_works(home):
    home.pull(404)
    message = home.watch()
    assert message.startswith("NO-GO")
    assert f"the update of web:1 to image {NEW}, container web" in message
    assert "answered 200, and now 404" in message
    assert f"{OLD} is still on the host; if the new version has not migrated its data" in message
    assert f"docker tag {OLD} web:1" in message
    assert (home.watch(), home.run("verify").exit_code) == ("", 1)

    home.image = OLD
    assert home.run("verify").exit_code == 1
    home.statuses = [200]
    assert home.watch().startswith("GO rack: Fixed")


def test_owner_can_close_the_finding(home):
    home.pull(404)
    output = home.run("verify").output
    assert home.run(re.search(r"findings close \w+", output)[0]).exit_code == 0
    assert [home.run("verify").exit_code for _ in range(2)] == [0, 0]


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        ({"prune": True}, "is no longer on the host.*set its image to web@sha256:1234"),
        ({"tag": "web:2"}, "is still on the host.*set its image to web:1"),
    ],
)
def test_way_back_depends_on_what_the_host_has_kept(home, options, advice):
    home.pull(500, **options)
    assert re.search(advice, home.watch())


@pytest.mark.parametrize(
    "change", [{"title": "b"}, {"status": None}, {"published": 9090}, {"files": 0}], ids=str
)
def test_intended_change_beside_an_update_is_no_alarm(home, change):
    home.pull(200)
    vars(home).update(change)
    assert home.watch() == ""


def test_data_that_is_gone_after_an_update_is_a_loss(home):
    home.pull(200)
    home.data = 0
    assert "/data" in home.watch()


def test_failure_without_an_update_is_not_blamed_on_a_later_one(home):
    home.statuses = [404]
    assert home.watch() == ""
    home.pull(404)
    assert home.watch() == ""


@pytest.mark.parametrize(("age_s", "is_alarm"), [(5, False), (3000, True)])
def test_service_that_has_just_started_gets_its_budget(home, age_s, is_alarm):
    home.pull(*[503] * 25, 200)
    home.age_s = age_s
    assert home.watch().startswith("NO-GO") is is_alarm


def test_service_that_was_absent_in_one_run_is_compared_with_its_earlier_state(home):
    home.status = None
    assert home.watch() == ""
    home.status = "running"
    home.pull(404)
    assert "now 404" in home.watch()


@pytest.mark.parametrize(("by_hand", "is_alarm"), [({"web"}, False), (set(), True)])
def test_container_that_has_exited_is_a_loss_unless_the_owner_stopped_it(home, by_hand, is_alarm):
    home.pull(200)
    home.status, home.previous = "exited", PreviousBoot(containers=frozenset(by_hand))
    assert home.watch().startswith("NO-GO") is is_alarm


def test_drill_does_not_make_the_broken_service_the_baseline(home):
    home.pull(404)
    home.drill()
    assert "now 404" in home.watch()


def test_loss_that_a_reboot_has_shown_is_reported_once(home):
    home.upgrade(photos="2.0")
    home.broken.add(PHOTOS)
    home.reboot()
    assert home.watch().count("\nNew: ") == 1


@pytest.mark.parametrize("is_cached", [True, False])
def test_failed_unit_names_its_packages_and_their_previous_version(home, is_cached):
    home.upgrade(**{"photos": "2.0", "photos-data": "2.0", "libjpeg": "9"})
    home.units = {PHOTOS: {"active": "failed", "sub": "failed"}}
    for name in ("photos", "photos-data") * is_cached:
        home.package_details.cached[name] += [
            f"/cache/{name}_{it}_all.deb" for it in ("1.0", "2.0")
        ]
    message = home.watch()
    assert "since the update of photos, photos-data (1.0 to 2.0), photos.service" in message
    wanted = (
        "/cache/photos_1.0_all.deb /cache/photos-data" if is_cached else "photos=1.0 photos-data"
    )
    assert f"apt-get install --allow-downgrades --no-remove -y {wanted}" in message
    assert ("is still on the host" in message) is is_cached


def test_unit_that_fails_after_the_update_of_a_library_names_it(home):
    home.upgrade(libjpeg="9")
    home.units = {NGINX: {"active": "failed", "sub": "failed"}}
    assert "since the update of libjpeg (8 to 9), nginx.service" in home.watch()


@pytest.mark.parametrize(
    ("unit", "is_alarm"),
    [
        ({"ended_s": 101}, True),
        ({"ended_s": 3000}, False),
        ({"ended_s": 101, "file": "disabled"}, False),
    ],
)
def test_stop_during_the_upgrade_is_not_taken_for_the_owners(home, unit, is_alarm):
    home.upgrade(photos="2.0")
    home.units = {PHOTOS: {"active": "inactive", "sub": "dead", **unit}}
    home.previous = replace(home.previous, units=frozenset({PHOTOS}))
    assert home.watch().startswith("NO-GO") is is_alarm


@pytest.mark.parametrize(("is_pristine", "is_alarm"), [(False, False), (True, True)])
def test_new_port_is_a_move_only_if_the_owner_has_edited_the_settings(home, is_pristine, is_alarm):
    home.upgrade(photos="2.0")
    settings = "/etc/photos/photos.conf"
    home.photos_port, home.edited = 2343, (settings, f"{settings}.dpkg-old")
    home.package_details.pristine.update([settings] * is_pristine)
    assert home.watch().startswith("NO-GO") is is_alarm


def test_stored_version_of_a_package_is_not_masked_for_its_name(home):
    record = read_memory(memory_file(load(home.file), "nas"))
    assert record.updates[-1].software.packages == PACKAGES
