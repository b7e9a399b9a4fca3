"""Plays twelve power histories with NUT's real programs, and compares them with ``play``.

upsd, upsmon, upssched and dummy-ups run unprivileged on loopback, with folders and ports of their
own; their shutdown command only writes a line. The machines and the battery are timers here. All
twelve run at once and take two minutes. The result depends on the computer keeping time, so the
fast tests compare ``play`` with the courses that ``--record`` saves.
"""

import argparse
import json
import os
import pwd
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

from blackstart.model.outages.power_history import PowerEvent
from blackstart.pace import paced
from blackstart.predict.power.topology import PowerSetup
from tests import programs
from tests.support.vendors.nut_histories import RECORDED, SLACK_S, differences, histories

TICK_S = 0.03
QUIET_S = 20.0
"""Longer than every timer of the twelve."""
BOUND_S = paced(240.0)
SETTLE_S = paced(10.0)
SERVER_LEAD_S = 4.0
"""The driver starts so long before its machine runs; it takes seconds to answer."""
USER = pwd.getpwnam("nobody") if os.getuid() == 0 else pwd.getpwuid(os.getuid())
"""Never root, whose upsmon would take the pid file of an installed one."""
USERS = "".join(f"[{it}]\npassword = test\nupsmon {it}\n" for it in ("primary", "secondary"))


class Nut:
    """NUT's programs in a tree of unpacked packages, which may be of another release."""

    def __init__(self, tree: Path) -> None:
        self.tree = tree
        folders = [*tree.glob("lib/*-linux-gnu"), *tree.glob("usr/lib/*-linux-gnu")]
        self.libraries = ":".join(map(str, folders))
        loaders = [str(it) for folder in folders for it in folder.glob("ld-linux*.so.*")]
        self.loader = [loaders[0], "--library-path", self.libraries] if loaders else []
        banner = subprocess.check_output(self.words("upsmon", "-V"), text=True, timeout=paced(30.0))
        self.version = re.findall(r"\d+\.\d+\.\d+", banner)[0]

    def words(self, program: str, *arguments: str) -> list[str]:
        """The command; those in ``sbin`` that also are in ``lib/nut`` are only wrappers."""
        places = ("usr/lib/nut", "lib/nut", "usr/sbin", "sbin")
        files = (root / it / program for root in (self.tree, Path("/")) for it in places)
        start = self.loader or ["env", f"LD_LIBRARY_PATH={self.libraries}"]
        return [*start, str(next(it for it in files if it.exists())), *arguments]


class Switch:
    """Forwards connections to a port while it has power, and is silent without."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.peers: dict[socket.socket, socket.socket] = {}

    def forward(self) -> None:
        """Pass on what has come."""
        for ready in select.select([self.listener, *self.peers], [], [], 0)[0]:
            if ready is self.listener:
                client = self.listener.accept()[0]
                try:
                    server = socket.create_connection(("127.0.0.1", self.port), timeout=1)
                    self.peers |= {client: server, server: client}
                except OSError:
                    client.close()
            elif ready in self.peers:
                with suppress(OSError):
                    if data := ready.recv(4096):
                        self.peers[ready].sendall(data)
                        continue
                other = self.peers.pop(ready)
                self.peers.pop(other).close()
                other.close()


class Site:
    """One setup with one UPS, and its history."""

    def __init__(
        self, nut: Nut, folder: Path, setup: PowerSetup, history: tuple[PowerEvent, ...]
    ) -> None:
        self.nut, self.folder, self.setup, self.steps = nut, folder, setup, list(history)
        self.ups = setup.supplies["ups"]
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.switch = Switch(self.port) if setup.network else None
        self.course: list[tuple[float, str, str]] = []
        self.states = dict.fromkeys(setup.machines, "running")
        self.was_off: set[str] = set()
        self.processes: dict[str, list[subprocess.Popen[bytes]]] = {it: [] for it in self.states}
        self.due: list[tuple[float, str, Callable[[], object]]] = []
        self.now = self.light_at = 0.0
        self.step_at: float | None = None
        self.mains = self.lit = True
        self.left_s = self.ups.runtime_s.value
        self.status, self.forced = "", 0
        for name in setup.machines:
            self.configure(name)
        self.show_status()

    def configure(self, name: str) -> None:
        """Write the files of one machine."""
        home, monitor = self.folder / name, self.setup.machines[name].monitor
        role = "primary" if monitor.primary else "secondary"
        port = self.port
        if self.switch and name != self.ups.host:
            port = self.switch.listener.getsockname()[1]
        upsmon = [
            f"MONITOR ups@127.0.0.1:{port} 1 {role} test {role}",
            f'SHUTDOWNCMD "{f"echo stop >>{home}/said" if monitor.stops.value else "true"}"',
            f"POLLFREQ {monitor.poll_s.value:.0f}",
            f"POLLFREQALERT {monitor.alert_poll_s.value:.0f}",
            f"HOSTSYNC {monitor.host_sync_s.value:.0f}",
            f"FINALDELAY {monitor.final_delay_s.value:.0f}",
            f"DEADTIME {monitor.dead_time_s.value:.0f}",
            f"POWERDOWNFLAG {home}/killpower" * monitor.runs_hook.value,
        ]
        upssched = [f"CMDSCRIPT {home}/timer", f"PIPEFN {home}/pipe", f"LOCKFN {home}/lock"]
        for timer in monitor.timers:
            upsmon += [f"NOTIFYCMD {home}/upssched", "NOTIFYFLAG ONBATT EXEC"]
            upsmon += ["NOTIFYFLAG ONLINE EXEC"]
            upssched.append(f"AT ONBATT * START-TIMER {timer.action} {timer.after_s.value:.0f}")
            upssched.append(f"AT ONLINE * CANCEL-TIMER {timer.action}")
        files = {
            "upsmon.conf": "\n".join(upsmon),
            "upssched.conf": "\n".join(upssched),
            "upsd.conf": f"LISTEN 127.0.0.1 {self.port}\nMAXCONN 64",
            "upsd.users": USERS,
            "ups.conf": f"pollinterval = {self.ups.poll_s.value:.0f}\n"
            f"[ups]\ndriver = dummy-ups\nport = {self.folder}/ups.seq\nmode = dummy-loop",
            "upssched": f'#!/bin/sh\nexec {" ".join(self.nut.words("upssched"))} "$@"',
            # What "upsmon -c fsd" sends; that command could find the pid of an installed upsmon.
            "timer": f'#!/bin/sh\nif [ "$1" = force ]; then kill -USR1 "$(cat {home}/pid)"\n'
            f"else echo stop >>{home}/said; fi",
            "wall": "#!/bin/sh\ncat >/dev/null",
        }
        home.mkdir(parents=True)
        os.chown(home, USER.pw_uid, -1)
        for file, text in files.items():
            (home / file).write_text(f"{text}\n")
            (home / file).chmod(0o755)

    def start(self, name: str, program: str, *arguments: str) -> subprocess.Popen[bytes]:
        """Start a program of a machine, in a process group of its own."""
        home = self.folder / name
        paths = dict.fromkeys(("NUT_CONFPATH", "NUT_STATEPATH", "NUT_ALTPIDPATH"), str(home))
        with (home / f"{program}.log").open("ab") as log:
            process = subprocess.Popen(
                self.nut.words(program, *arguments),
                env={"PATH": f"{home}:/usr/bin:/bin", **paths},
                user=USER.pw_uid,
                cwd=home,
                start_new_session=True,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self.processes[name].append(process)
        return process

    def start_driver(self) -> None:
        """Start dummy-ups."""
        self.start(self.ups.host, "dummy-ups", "-a", "ups", "-F", "-u", USER.pw_name)

    def start_server(self) -> None:
        """Start upsd."""
        self.start(self.ups.host, "upsd", "-F", "-u", USER.pw_name)

    def start_monitor(self, name: str) -> None:
        """Start upsmon."""
        (self.folder / name / "pid").write_text(str(self.start(name, "upsmon", "-F", "-p").pid))

    def end(self, name: str) -> None:
        """End all that runs on a machine, and what it was about to do."""
        self.due = [it for it in self.due if it[1] != name]
        while self.processes[name]:
            process = self.processes[name].pop()
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def later(self, seconds: float, who: str, act: Callable[[], object]) -> None:
        """Do something then, unless ``who`` has ended."""
        self.due.append((self.now + seconds, who, act))

    def note(self, who: str, state: str) -> None:
        """Record a change."""
        self.course.append((round(self.now, 2), who, state))
        if who in self.states:
            self.states[who] = state

    def stop(self, name: str) -> None:
        """A machine begins to stop."""
        self.note(name, "stopping")
        self.end(name)
        self.later(self.setup.machines[name].stop_s.value, name, lambda: self.hook(name))

    def hook(self, name: str) -> None:
        """What nutshutdown does."""
        flag = self.start(name, "upsmon", "-K").wait(paced(30.0)) == 0
        self.processes[name].pop()
        if flag and name == self.ups.host:
            self.note("ups/ups", "ordered")
            if self.ups.cycles_on_mains.value or not self.mains:
                self.light_at = self.now + self.ups.on_delay_s.value
                self.later(self.ups.off_delay_s.value, "ups", self.cut)
        wait_s = self.setup.machines[name].monitor.reboots_after_s
        self.note(name, "waiting" if flag and wait_s else "off")
        if flag and wait_s:
            self.later(wait_s, name, lambda: self.boot(name))

    def boot(self, name: str) -> None:
        """A machine starts."""
        boot_s = self.setup.machines[name].boot_s.value
        self.note(name, "booting")
        if name == self.ups.host:
            self.later(boot_s - SERVER_LEAD_S, name, self.start_driver)
            self.later(boot_s - SERVER_LEAD_S / 2, name, self.start_server)
        self.later(boot_s, name, lambda: (self.note(name, "running"), self.start_monitor(name)))

    def cut(self) -> None:
        """The order to cut the outlets is due."""
        if self.ups.cycles_on_mains.value or not self.mains:
            self.outlets(on=False)

    def outlets(self, *, on: bool) -> None:
        """Switch the outlets of the UPS."""
        self.lit = on
        self.note("ups/ups", "lit" if on else "dark")
        self.feed("ups", on=on)

    def feed(self, supply: str | None, *, on: bool) -> None:
        """Give power to the machines on a supply, or take it."""
        for name, machine in self.setup.machines.items():
            policy = machine.restore_policy.value
            if machine.supply != supply:
                continue
            if not on:
                self.was_off = self.was_off - {name} | (
                    {name} if self.states[name] == "off" else set()
                )
                self.end(name)
                self.note(name, "dark")
            elif policy == "AlwaysOn" or (policy == "LastState" and name not in self.was_off):
                self.boot(name)
            else:
                self.note(name, "off")

    def show_status(self) -> None:
        """Write what the driver reads."""
        low = self.left_s <= self.ups.low_s.value
        status = "OL" if self.mains else "OB LB" if low else "OB"
        if status != self.status:
            self.status = status
            (self.folder / "next").write_text(f"ups.status: {status}\n")
            (self.folder / "next").chmod(0o644)
            (self.folder / "next").replace(self.folder / "ups.seq")

    def take_steps(self) -> None:
        """Take the steps of the history that are due."""
        while self.steps:
            step = self.steps[0]
            state = self.states.get(step.while_stopping or "", "stopping")
            if self.step_at is None and state != "running" and not (step.once_dark and self.lit):
                self.step_at = self.now + step.after_s
            if self.step_at is None or self.now < self.step_at:
                return
            self.step_at = None
            if self.steps.pop(0).what == "battery-low":
                self.left_s = min(self.left_s, self.ups.low_s.value)
            else:
                self.mains = step.what == "mains-return"
                self.note("mains", "on" if self.mains else "off")
                self.feed(None, on=self.mains)

    def advance(self, now: float) -> None:
        """Everything that happens until now."""
        if self.lit and not self.mains:
            self.left_s -= now - self.now
        self.now = now
        log = (self.folder / self.ups.host / "upsd.log").read_text()
        if self.forced < (forced := log.count("set FSD")):
            self.forced = forced
            self.note("ups/ups", "forced")
        for name in self.states:
            if (said := self.folder / name / "said").exists():
                said.unlink()
                self.stop(name)
        for entry in sorted(self.due, key=lambda it: it[0]):
            if entry[0] <= now and entry in self.due:
                self.due.remove(entry)
                entry[2]()
        self.take_steps()
        if self.lit and not self.mains and self.left_s <= 0:
            self.outlets(on=False)
        elif not self.lit and self.mains and now >= self.light_at:
            self.outlets(on=True)
        self.show_status()
        if self.switch and self.mains:
            self.switch.forward()

    def is_over(self) -> bool:
        """Whether nothing more will happen."""
        return not self.steps and not self.due and self.now - self.course[-1][0] > QUIET_S


def play_all(sites: list[Site]) -> None:
    """Start the programs, let the monitors log in, and play every history."""
    for start in (Site.start_driver, Site.start_server):
        for site in sites:
            start(site)
        time.sleep(SETTLE_S / 2)
    for site in sites:
        for name in site.states:
            site.start_monitor(name)
    began = time.monotonic() + SETTLE_S
    while (now := time.monotonic() - began) < BOUND_S:
        for site in sites:
            if now >= 0:
                site.advance(time.monotonic() - began)
            elif site.switch:
                site.switch.forward()
        if now > 0 and all(it.is_over() for it in sites):
            return
        time.sleep(TICK_S)


def main() -> int:
    """Returns 1 if a history differs by more than polling allows."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--tree",
        type=Path,
        help="another release's programs, readable by all: mmdebstrap --variant=extract "
        "--include=nut-server,nut-client trixie TREE",
    )
    parser.add_argument("--record", action="store_true", help="save the courses for the tests")
    options = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="nut-")))
        folder.chmod(0o755)
        os.umask(0o022)
        if options.tree is None:
            programs.unpack(["nut-server", "nut-client"], folder / "tree")
        nut = Nut((options.tree or folder / "tree").resolve())
        cases = histories(nut.version)
        sites = [Site(nut, folder / str(place), *it) for place, it in enumerate(cases.values())]
        for site in sites:
            for name in site.states:
                stack.callback(site.end, name)
        play_all(sites)
    courses = {name: site.course for name, site in zip(cases, sites, strict=True)}
    if options.record:
        RECORDED.mkdir(exist_ok=True)
        rows = (f"{json.dumps(name)}: {json.dumps(it)}" for name, it in courses.items())
        (RECORDED / f"nut-{nut.version}.json").write_text("{\n" + ",\n".join(rows) + "\n}\n")
    print(f"NUT {nut.version}: most seconds from play, and beyond what polling allows")
    agree = True
    for name, (setup, history) in cases.items():
        try:
            apart_s, beyond_s = differences(setup, history, courses[name])
            print(f"{apart_s:5.2f} {beyond_s:5.2f}  {name}")
            agree &= beyond_s <= SLACK_S
        except AssertionError as error:
            print(f"    differs  {name}: {error}")
            agree = False
    return 0 if agree else 1


if __name__ == "__main__":
    sys.exit(main())
