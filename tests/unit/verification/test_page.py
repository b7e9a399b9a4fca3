"""The services on the status page."""

from pathlib import Path

from tests.unit.reports.test_page import texts
from tests.unit.verification.home import NGINX, PHOTOS


def services(home):
    home.watch()
    page = Path("reports/watch/rack.html").read_text()
    assert "just now" not in page
    return dict(it.partition(",")[0].split(" ", 1) for it in texts(page, "service"))


def test_reboot_proves_only_the_services_that_ran_before_it(home):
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
