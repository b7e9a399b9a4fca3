"""Ten drills on the rack, most of them by a timer of systemd: what people are told is so.

A machine of this computer's own programs joins the rack's network and has the schedule. Three
drills are watched there, and one more of another kind; timers begin two; the machine is off at the
next time; a service that starts late makes two recoveries slower; and the last drill is killed
half-way.
"""

import json
import os
import re
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from blackstart.model.site.pacing import WAITED
from blackstart.pace import VARIABLE
from blackstart.practice.rack.network import HANDLE
from blackstart.reports.drill.allure_program import (
    cache_directory,
    ensure_allure_installed,
    find_node,
)
from tests.support.machines.machine import Machine, machine
from tests.support.paths import ROOT
from tests.support.rack.command import eventually, on, slowness
from tests.support.rack.docker_guest import GUEST, app_entry, consents, install_app
from tests.support.rack.drills import BOUND_S
from tests.support.rack.small_sites import quick_inventory
from tests.support.servers.notification_receiver import Receiver

HOME = "/var/lib/site"
KINDS = ("service", "timer")
DRILL = f"test_guest_stop[{GUEST}]"
WORDS = f"-k '{DRILL}'"
LATER_S = 30
"""Much longer than the usual spread of a recovery."""
SLOW = ", slower than usual"
SLOWER = f"""
set -eu
mkdir -p /etc/systemd/system/app.service.d
printf '[Service]\\nTimeoutStartSec=infinity\\nExecStartPre=/bin/sleep {LATER_S}\\n' \\
    >/etc/systemd/system/app.service.d/late.conf
"""
AGE_OUTAGES = """
find /var/tmp/blackstart -name '*.outage' -exec sed -i 's/"age_s":[^,]*/"age_s":43200/' {} +
"""
KILL_PYTEST = """
group=/sys/fs/cgroup$(systemctl show --property=ControlGroup --value blackstart-last.service)
for process in $(cat "$group/cgroup.procs"); do
    case $(tr '\\0' ' ' <"/proc/$process/cmdline") in *"-m pytest"*) kill -9 "$process" ;; esac
done
"""

pytestmark = pytest.mark.topology("quick")


def environment() -> str:
    """What its programs need, as a shell and a unit's file have it."""
    return f"PYTHONPATH={ROOT} XDG_CACHE_HOME=/var/cache {VARIABLE}={slowness():.2f}"


def patient(site: str) -> str:
    """The rack's inventory as the owner of such slow machines would write it."""

    def longer(found: re.Match[str]) -> str:
        seconds = int(found[2]) * (60 if found[3] == "m" else 1)
        return f"{found[1]}: {round(seconds * slowness())}s"

    site = re.sub(r"(rate_hz): (\d+)", lambda it: f"{it[1]}: {int(it[2]) / slowness():.2f}", site)
    return re.sub(rf"\b({'|'.join(WAITED)}): (\d+)([sm])\b", longer, site)


@dataclass
class Post:
    """Where the drills run, and who gets the messages."""

    host: Machine
    receiver: Receiver
    home: Path

    def run(self, words: str) -> tuple[int, str]:
        line = f"cd {HOME} && {environment()} {sys.executable} -m blackstart {words}"
        done = self.host.run("post", line, timeout_s=BOUND_S)
        print(done.stdout, done.stderr)
        return done.exit_code, done.stdout + done.stderr

    def watched(self, words: str) -> None:
        code, said = self.run(f"drill --inventory site.yaml --arm lab --attended {words}")
        assert code == 0, said

    def schedule(self, name: str) -> None:
        """A timer for one time, a few seconds from now and 12 hours after the last outage."""
        assert self.host.run("post", AGE_OUTAGES, timeout_s=60).ok
        soon = datetime.now(UTC) + timedelta(seconds=10 * slowness())
        when = f"{soon:%Y-%m-%d %H:%M:%S} UTC"
        code, said = self.run(f"schedule add {name} --inventory site.yaml --on '{when}' -- {WORDS}")
        assert code == 0, said

    def hours_pass(self, name: str) -> None:
        """Make a schedule two hours old and due an hour ago, while the machine is off."""
        units = (self.host.disk / "units" / f"blackstart-{name}.{kind}" for kind in KINDS)
        when = datetime.now(UTC) - timedelta(hours=1)
        installed_at = (when - timedelta(hours=1)).timestamp()
        for unit in units:
            text = re.sub(
                r"\d{4}-\d\d-\d\d [\d:]{8} UTC", f"{when:%Y-%m-%d %X} UTC", unit.read_text()
            )
            unit.write_text(text)
            os.utime(unit, (installed_at, installed_at))
        (self.home / f"reports/schedules/{name}.json").unlink()
        stamp = self.host.disk / f"var/lib/systemd/timers/stamp-blackstart-{name}.timer"
        os.utime(stamp, (installed_at, installed_at))

    def told(self, number: int) -> list[str]:
        """The titles of the first messages, once there are so many."""
        eventually(lambda: len(self.receiver.got) >= number, within=240)
        return [sent["title"] for _, sent in self.receiver.got]

    def newest(self) -> str:
        """The name of the newest drill."""
        return max(path.name for path in (self.home / "reports/drills").iterdir())

    def steps(self) -> str:
        """Its journal."""
        return (self.home / "reports/drills" / self.newest() / "journal.jsonl").read_text()


@pytest.fixture(scope="module")
def allure() -> Path:
    """Install Allure before this process enters the rack's network, which has no internet."""
    return ensure_allure_installed(find_node(), cache_directory()).parents[2]


@pytest.fixture
def post(allure: Path, inside: None, secrets: Path, tmp_path: Path) -> Iterator[Post]:
    install_app()
    changes = app_entry("2m") | consents("guest-stop", "service-restart")
    inventory = quick_inventory(tmp_path, changes)
    disk = tmp_path / "disk"
    home = disk / HOME.lstrip("/")
    home.mkdir(parents=True)
    shutil.copytree(secrets, home / "secrets")
    with Receiver() as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        (home / "service").write_text(receiver.url("json"))
        (home / "service").chmod(0o600)
        site = patient(re.sub(r"^rack: .*\n", "", inventory.read_text(), flags=re.MULTILINE))
        site = site.replace(
            "site: rack-quick\n", f"site: lab\nnotify: {{to: [file:{HOME}/service]}}\n"
        )
        (home / "site.yaml").write_text(re.sub(r"\brack:(?=\w)", f"file:{HOME}/secrets/", site))
        pace = disk / "units/blackstart-.service.d/pace.conf"
        pace.parent.mkdir(parents=True)
        pace.write_text(f"[Service]\nEnvironment={environment()}\n")
        (disk / "units/blackstart-.timer.d").mkdir()
        (disk / "units/blackstart-.timer.d/prompt.conf").write_text("[Timer]\nAccuracySec=1s\n")
        shutil.copytree(allure, disk / "var/cache/blackstart" / allure.name, symlinks=True)
        with machine(disk, sys.base_prefix, sys.prefix, str(ROOT), network=HANDLE) as host:
            yield Post(host, receiver, home)
        receiver.shutdown()


@pytest.mark.timeout(12 * BOUND_S)
def test_history_notifications_and_evidence_match_the_outcomes_of_ten_drills(post: Post) -> None:
    for _ in range(3):
        post.watched(WORDS)
    post.watched("-k test_docker_restart")
    assert post.receiver.got == [], "who watches is not told"
    for number, name in enumerate(("first", "second"), start=1):
        post.schedule(name)
        assert len(post.told(number)) == number

    post.schedule("missed")
    post.host.power_cut()
    post.hours_pass("missed")
    post.host.boot()
    assert len(post.told(3)) == 3

    on(GUEST, SLOWER)
    for number, name in enumerate(("late", "later"), start=4):
        post.schedule(name)
        assert len(post.told(number)) == number
    slow = post.newest()
    code, said = post.run("history --inventory site.yaml")
    assert code == 1
    assert re.search(rf"^{re.escape(DRILL)} .* slower ", said, re.MULTILINE), said

    post.schedule("last")
    until = time.monotonic() + BOUND_S
    while post.newest() == slow or "fault.active" not in post.steps():
        assert time.monotonic() < until
        time.sleep(0.2)
    assert post.host.run("post", KILL_PYTEST, timeout_s=60).ok
    titles = [re.sub(r"\d[\d.m]*s", "TIME", title) for title in post.told(6)]
    # Where other programs had the processors meanwhile, these were slower, too.
    titles[:2] = [title.removesuffix(SLOW) for title in titles[:2]]
    titles[-1] = titles[-1].partition(": the drill did not finish")[0]
    usual = f"PASS lab: {DRILL}: everything recovered in TIME"
    assert titles == [
        usual,
        usual,
        "UNPROVEN lab: missed: the scheduled time passed while this machine was off, "
        "so no drill was run",
        usual + SLOW,
        usual + SLOW,
        f"UNPROVEN lab: {DRILL}: NOT REVERTED: guest-stop on {GUEST}",
    ]
    code, said = post.run("history --inventory site.yaml --json told.json --page page.html")
    assert code == 1
    verdicts = {
        line["scenario"]: [attempt["verdict"] for attempt in line["attempts"]]
        for line in json.loads((post.home / "told.json").read_text())["drills"]
    }
    assert verdicts[DRILL] == ["pass"] * 7 + ["unproven"]
    assert "time passed while this machine was off" in (post.home / "page.html").read_text()
    code, said = post.run("recover --inventory site.yaml")
    assert code == 0, said
    assert post.run(f"evidence {post.newest()} -o pack.zip")[0] == 0
    assert post.run("evidence verify pack.zip")[0] == 0
