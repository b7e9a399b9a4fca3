"""The services on the status page."""

from pathlib import Path

import pytest

from blackstart.model.results.finding import CAME_BACK, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.verify.verification.services import service_names
from tests.support.reports.page_text import texts
from tests.support.verify.scripted_host import NGINX, PHOTOS, finding


def services(home):
    home.watch()
    page = Path("reports/watch/rack.html").read_text()
    assert "just now" not in page
    return dict(it.partition(",")[0].split(" ", 1) for it in texts(page, "service"))


def test_status_page_marks_a_service_reboot_tested_only_if_it_ran_before_the_reboot(home):
    home.running.remove(PHOTOS)
    assert services(home)["nginx"] == "running; checks only"
    home.reboot()
    shown = services(home)
    assert (shown["nginx"], shown["photos"]) == ("came back from a reboot", "running; checks only")
    home.disabled.add(NGINX)
    assert services(home)["nginx"] == "may not come back"
    home.reboot()
    assert services(home)["nginx"] == "missing or broken now"
    home.reachable = False
    assert services(home)["photos"] == "could not be checked"


@pytest.mark.extended
def test_status_banner_after_a_successful_reboot_also_shows_the_number_of_warnings(home):
    home.more = [finding("minor", Verdict.FAIL, "a detail", severity=Severity.WARNING)]
    home.watch()
    home.reboot()
    home.watch()
    (banner,) = texts(Path("reports/watch/rack.html").read_text(), "banner")
    assert banner.endswith("came back from a real reboot 1 warning is open.")


def test_status_page_does_not_mark_a_service_broken_because_a_path_in_an_error_has_its_name(home):
    problem = "nginx: port 80 answered 200, and now 502 (edited: /etc/nginx/photos.conf)"
    home.more = [
        finding(CAME_BACK, Verdict.FAIL, problem, items=("80/tcp http /",), services=(NGINX,))
    ]
    assert services(home) == {
        "nginx": "broken now",
        "photos": "running; checks only",
        "ssh": "running; checks only",
    }


def test_status_page_has_no_pass_for_a_service_that_has_not_reconnected(home):
    problem = "photos is no longer connected"
    home.more = [finding(CAME_BACK, Verdict.UNPROVEN, problem, services=(PHOTOS,))]
    shown = services(home)
    assert (shown["photos"], shown["nginx"]) == ("could not be checked", "running; checks only")


def test_status_page_does_not_mark_a_service_broken_because_an_unrelated_error_has_its_name(home):
    home.more = [finding("own", Verdict.FAIL, "cannot open photos directory")]
    assert services(home)["photos"] == "running; checks only"


@pytest.mark.extended
def test_status_page_says_host_did_not_fully_come_back_after_a_bad_reboot(home):
    home.watch()
    home.broken.add(NGINX)
    home.reboot()
    home.watch()
    assert "Did not fully come back" in Path("reports/watch/rack.html").read_text()


def test_unit_that_finishes_a_reboot_drill_is_no_service_of_the_host(home):
    state = home.state()
    units = state.units.value.units
    units["blackstart-after-reboot-home.service"] = units[NGINX]
    assert service_names(state) == [NGINX, PHOTOS, "ssh.service"]
