"""What went with a package, read from the logs of dpkg and apt by the real scripts."""

import re
import subprocess
from datetime import date, datetime

import pytest

from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.removals import PackageRemoval, find_removals, removal_scripts
from tests.support.states.host_states import state
from tests.support.states.subject_cases import units
from tests.support.verify.scripted_host import PHOTOS

SINCE = int(datetime(2030, 1, 1, 12).timestamp())
PACKAGES = {"broker.service": "broker", "web.service": "web-common", "mail.service": "mail-core"}
BEFORE = state(**units(packages=PACKAGES)).model_copy(update={"taken_at": SINCE})
PROTOCOLS = ("pop3 110/tcp pop-3", "pop3s 995/tcp", "imaps 993/tcp")
LOST = [
    *(
        StateRegression(part="units", text="", subject=name)
        for name in ("broker.service", "web.service")
    ),
    StateRegression(part="units", text="", subject="db@15-main.service"),
    *(
        StateRegression(part="ports", text="", subject=port, port=port, owner="mail.service")
        for port in ("110/tcp", "993/tcp", "995/tcp")
    ),
]


def removals(logs, command, *packages, at="12:00:05", startup="packages remove", then=""):
    (logs / "apt").mkdir()
    lines = [f"startup {startup}", *(f"remove {name}:amd64 1 <none>" for name in packages), then]
    (logs / "dpkg.log").write_text("".join(f"2030-01-01 {at} {line}\n" for line in lines))
    if command is not None:
        (logs / "apt/history.log").write_text(
            f"\nStart-Date: 2030-01-01  {at}\n"
            + (f"Commandline: {command}\n" if command else "")
            + f"Purge: {', '.join(f'{name}:amd64 (1:2.4, automatic)' for name in packages)}\n"
        )
    output = {
        name: subprocess.check_output(
            ["sh", "-c", re.sub("/var/log|/etc", str(logs), script)], text=True
        )
        for name, script in removal_scripts(BEFORE, LOST).items()
    }
    lines = {name: text.splitlines() for name, text in output.items()} | {"protocols": PROTOCOLS}
    return {key: removal.is_named for key, removal in find_removals(lines, BEFORE, LOST).items()}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("command", "is_named"),
    [
        ("apt-get -qq purge broker", True),
        ("/usr/bin/apt remove brok* other", True),
        ("apt install other broker-", True),
        (None, True),
        ("apt remove libbroker", False),
        ("apt install brok*", False),
        ("apt autoremove", False),
        ("apt full-upgrade", False),
        ("", False),
    ],
)
def test_removal_is_intended_only_if_the_command_names_the_package(tmp_path, command, is_named):
    assert removals(tmp_path, command, "broker") == {"units/broker.service": is_named}


def test_package_that_dpkg_removed_for_a_conflict_is_a_side_effect(tmp_path):
    found = removals(tmp_path, None, "broker", startup="archives install")
    assert found == {"units/broker.service": False}


@pytest.mark.parametrize("fields", [{"at": "11:59:59"}, {"then": "install broker:amd64 1 1"}])
def test_earlier_or_reverted_removal_explains_nothing(tmp_path, fields):
    assert removals(tmp_path, "apt purge broker", "broker", **fields) == {}


def test_unit_goes_with_the_named_package_that_it_is_named_after(tmp_path):
    found = removals(tmp_path, "apt autopurge web", "web", "web-common", "db-15")
    assert found == {"units/web.service": True, "units/db@15-main.service": False}


def test_unit_that_another_package_has_installed_again_is_not_excused(tmp_path):
    (tmp_path / "systemd/system").mkdir(parents=True)
    (tmp_path / "systemd/system/broker.service").touch()
    assert removals(tmp_path, "apt purge broker", "broker") == {}


def test_plugin_takes_only_the_ports_of_its_protocol(tmp_path):
    found = removals(tmp_path, "apt purge mail-pop3d", "mail-pop3d")
    assert found == {"ports/110/tcp": True, "ports/995/tcp": True}


def test_tolerated_port_does_not_cover_another_port_of_its_service():
    listeners = dict.fromkeys(("110/tcp", "993/tcp"), ListeningPort(unit="mail.service"))
    before, after = (
        state(ports=ListeningPorts(listeners=listeners)),
        state(ports=ListeningPorts(listeners={})),
    )
    assert "; likewise, port 993/tcp" in assess("nas", before, after).losses[0].reason
    entry = Tolerance(path="hosts/nas/ports/110/tcp", reason="removed", until=date.max)
    (loss,) = assess("nas", before, after, tolerate=[entry]).losses
    assert loss.problem.subject == "993/tcp"


@pytest.mark.parametrize(
    ("is_named", "exit_code", "text"),
    [
        (True, 0, "the package album was removed on purpose, with photos.service"),
        (False, 1, "the package manager removed album as a side effect"),
    ],
)
def test_gate_after_a_reboot_names_the_removed_package(home, is_named, exit_code, text):
    home.run("verify --before reboot:nas")
    home.broken.add(PHOTOS)
    home.reboot()
    home.previous = PreviousBoot(
        True, removals={f"units/{PHOTOS}": PackageRemoval("album", is_named)}
    )
    done = home.run("verify --after reboot:nas")
    assert (done.exit_code, text in " ".join(done.output.split())) == (exit_code, True)
