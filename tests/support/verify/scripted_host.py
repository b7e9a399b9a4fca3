"""A scripted host behind the real commands: only ssh, the checks and QEMU are replaced."""

import json
import re
import shlex
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.drivers.time import SystemClock
from blackstart.errors import Unreachable
from blackstart.loader.inventory import load
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.model.site.census import UndeclaredSiteWorkloads
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import HostState, OsVersion, SystemdState, SystemdUnit
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.updates.software import InstalledSoftware, PackageDetails
from blackstart.observe.probes.plan import probes_for
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.reports.drill.summary import summarise, write_summary
from blackstart.reports.history.record import history
from blackstart.runtime.directories import DRILLS
from blackstart.verify.automation import publish
from blackstart.verify.automation.watch.run import WatchOptions, run_watch
from blackstart.verify.verification.checks import CheckResults
from blackstart.verify.verification.current_boot import CurrentBoot
from blackstart.verify.verification.named_hosts import AdHocInventory
from blackstart.verify.verification.observation import HostObservations
from blackstart.verify.verification.observe import observe_site
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.request import TwinResults
from tests.support.reports.drill_directory import Story, make

NGINX, PHOTOS = UNITS = ("nginx.service", "photos.service")
ENABLED = "what_runs_is_enabled"
SITE = {
    "site": "rack",  # the name in the journals that ``make`` writes
    "domain": "home.test",
    "ssh": {"user": "root"},
    "nodes": {"nas": {"address": "127.0.0.8", "role": "host"}},
}


def finding(check, verdict=Verdict.PASS, problem="", **more):
    fixed = {
        "target": "nas",
        "severity": Severity.CRITICAL,
        "breaks": FindingImpact.BOOT,
        "claim": "c",
    }
    return Finding(check=check, verdict=verdict, problem=problem, **fixed | more)


def _now():
    return datetime.now(UTC)


@dataclass
class VirtualTime:
    now: float = 0.0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


@dataclass
class Home:
    """The host ``nas``. A check sees its ``disabled`` units; only a boot shows ``broken`` ones."""

    path: Path
    inventory: dict = field(default_factory=lambda: dict(SITE))
    running: set = field(default_factory=lambda: set(UNITS))
    disabled: set = field(default_factory=set)
    broken: set = field(default_factory=set)
    starting: set = field(default_factory=set)
    late: set = field(default_factory=set)
    changed: dict = field(default_factory=dict)
    changed_at: dict | None = field(default_factory=dict)
    reachable: bool = True
    boot: CurrentBoot = field(default_factory=lambda: CurrentBoot("0", _now()))
    previous: PreviousBoot = field(default_factory=PreviousBoot)
    more: list = field(default_factory=list)
    software: InstalledSoftware = field(default_factory=InstalledSoftware)
    package_details: PackageDetails = field(default_factory=PackageDetails)
    clusters: tuple = ()
    drills: int = 0
    reads: int = 0
    neighbours: dict = field(default_factory=dict)

    def add_neighbour(self, name):
        self.declare(
            nodes=self.inventory["nodes"] | {name: {"address": "127.0.0.9", "role": "host"}}
        )
        return self.neighbours.setdefault(name, Home(self.path))

    def host(self, name):
        return self.neighbours.get(name, self)

    @property
    def file(self):
        return self.path / "home.yaml"

    def declare(self, **keys):
        self.inventory |= keys
        self.file.write_text(json.dumps(self.inventory))

    def accept(self, *items, until="2999-01-01"):
        entry = {"check": ENABLED, "target": "nas", "reason": "known", "until": until}
        self.declare(accept=[entry | ({"item": it} if it else {}) for it in items])

    def reboot(self, *, clean=True, stopped=()):
        self.running = set(UNITS) - self.disabled - self.broken
        self.boot = CurrentBoot(str(int(self.boot.id) + 1), _now())
        self.previous = PreviousBoot(clean, frozenset(stopped))

    def repair(self, unit):
        self.disabled.discard(unit)
        self.broken.discard(unit)
        self.running.add(unit)

    def state(self):
        units = {}
        for name in (*UNITS, "ssh.service"):
            is_up = name in self.running or name not in UNITS
            active, sub = ("active", "running") if is_up else ("inactive", "dead")
            units[name] = SystemdUnit(
                active="activating" if name in self.starting else active,
                sub=sub,
                file="disabled" if name in self.disabled else "enabled",
                age_s=60 if name in self.late else 3590,
            )
        return HostState(
            system=Observed(source="ssh", value=OsVersion(kernel="6.1", boot_id=self.boot.id)),
            units=Observed(
                source="ssh", value=SystemdState(state="running", age_s=3600, units=units)
            ),
        )

    def drill(self):
        """Reboot the host, and store what a drill stores."""
        before, ran = self.state(), set(self.running)
        self.reboot()
        lost = sorted(ran - self.running)
        verdict = Verdict.FAIL if lost else Verdict.PASS
        result = Judgement(name="came-back", target="nas", verdict=verdict, reason=f"lost {lost}")
        self.drills += 1
        story = Story(node="nas", held_s=0.0, downs={}, extra=(result,))
        directory = make(self.path / DRILLS, story, self.drills)
        ended = {"started": _now().isoformat(), "duration_s": 0.0}
        write_summary(directory, summarise(directory).model_copy(update=ended))
        states = {
            "before": before.model_dump(mode="json"),
            "after": self.state().model_dump(mode="json"),
        }
        (directory / "host-states.json").write_text(json.dumps({"hosts": {"nas": states}}))
        return lost

    def run(self, words, *, named=False):
        site = [] if named or "--inventory" in words else [f"--inventory={self.file}"]
        return CliRunner().invoke(blackstart, [*shlex.split(words), *site], catch_exceptions=False)

    def close_as_printed(self, output):
        command = re.search(r"blackstart (findings close .*)", output)[1]
        assert self.run(command, named=True).exit_code == 0

    def accept_as_printed(self, output):
        command = re.search(r"blackstart (inventory accept .*)", output)[1]
        assert self.run(command, named=True).exit_code == 0

    def watch(self):
        """Run the watch, and return the text of its notification."""
        message = run_watch(WatchOptions(self.file), lambda _: {}).notification
        return f"{message.title}\n{message.body}" if message else ""

    def views(self):
        """Return the decision that each view of the stored results shows."""
        inventory = load(self.file)
        page = publish.render_page([inventory], DRILLS)
        banner = re.search(r'<header[^>]*data-verdict="(\w+)"', page)[1]
        metrics = publish.render_metrics(inventory, DRILLS)
        state = publish.render_mqtt_messages(inventory, DRILLS)["blackstart/rack/state"]
        exported = re.search(r'blackstart_status{.*verdict="(\w+)"} 1', metrics)[1]
        assert banner == exported == state["status"]
        if banner == "unproven":  # an expired pass does not change GO or NO-GO
            status = publish.read_status(
                inventory, history(inventory, DRILLS, date.today()), DRILLS
            )
            banner = "go" if status.headline.word == "GO" or status.headline.of_drills else banner
        return {
            "page": {"pass": "go", "fail": "no-go"}.get(banner, banner),
            "metrics": re.search(r'act="any",decision="([\w-]+)"} 1', metrics)[1],
            "home assistant": state["verify"],
            "watch": state["watch"] or state["verify"],
        }

    def needs_attention(self):
        """Return the value of Home Assistant's problem sensor."""
        messages = publish.render_mqtt_messages(load(self.file), DRILLS)
        return messages["blackstart/rack/state"]["problem"] == "ON"

    def read_boot(self, _runner=None, name="nas"):
        if not self.host(name).reachable:
            raise Unreachable(f"{name}: timed out")
        return self.host(name).boot

    def read_state(self, name):
        self.reads += 1
        return self.host(name).state()

    def site(self, inventory):
        clock = SystemClock()
        return SimpleNamespace(
            runner=SimpleNamespace(forget=lambda _: None),
            inventory=inventory,
            clock=clock,
            cluster_views=None,
            monitors=None,
            guest_readers={},
            kubernetes_reader=None,
            state_readers={name: HostStateReader(None, name) for name in ("nas", *self.neighbours)},
            greetings={name: partial(self.read_boot, None, name) for name in inventory.nodes},
            probes=lambda: ProbeRunner(probes_for(inventory, Path, None), clock, 1.0),
        )

    def run_checks(self, _checks, target, *_, observe, act, **__):
        site = self.site(target.inventory)
        seen = observe_site(site, observe, {}, lambda _: None) if observe else HostObservations()
        wrong = sorted(self.running & self.disabled)
        found = [finding("other"), finding(ENABLED), *self.more]
        if not self.reachable:
            away = FindingRootCause("nas", "nas does not respond")
            found = [finding(it.check, Verdict.UNPROVEN, "timed out", because=away) for it in found]
        elif wrong:
            problem = f"will not start at boot: {', '.join(wrong)}"
            found[1] = finding(ENABLED, Verdict.FAIL, problem, items=wrong)
        expected = ExplainedForecast(error="no journal") if act else None
        return CheckResults(
            tuple(found),
            {},
            {},
            expected,
            UndeclaredSiteWorkloads(),
            self.changed,
            seen,
            {},
            self.clusters,
        )

    def boot_twins(self, options, *_):
        if options is None:
            return TwinResults()
        lost = sorted(self.running & (self.disabled | self.broken))
        units = [finding("twin_runs_units", Verdict.FAIL, f"{it} has failed") for it in lost]
        found = (finding("twin_boots"), *(units or [finding("twin_runs_units")]))
        return TwinResults(
            found, document={"twins": {"nas": {"boots": ["power cut"]}}}, booted=True
        )

    def run_verify(self, *_):
        self.run("verify --unattended --json out.json")
        return VerifyResult.model_validate_json(Path("out.json").read_bytes())

    def read_named(self, *_):
        return AdHocInventory("root@nas", "", load(self.file), (), "reboot:nas", (), {})


@contextmanager
def scripted_home(path, kind=Home):
    home = kind(path)
    home.declare()
    replacements = {
        "verify.verification.run.run_checks": home.run_checks,
        "verify.verification.reboots.read_boot": home.read_boot,
        "verify.verification.maintenance.read_boot": home.read_boot,
        "verify.automation.watch.reboots.read_boot": home.read_boot,
        "verify.verification.reboots.read_previous_boot": lambda _, name, *__: (
            home.host(name).previous
        ),
        "verify.verification.reboots.read_change_times": lambda _, name: home.host(name).changed_at,
        "verify.verification.reboots.time": VirtualTime(),
        "verify.verification.updates.time": VirtualTime(),
        "verify.verification.updates.read_software": lambda _, name: home.host(name).software,
        "verify.verification.updates.read_previous_boot": lambda _, name, *__: (
            home.host(name).previous
        ),
        "observe.hoststate.updates.changes.read_package_details": lambda _, name, __: (
            home.host(name).package_details
        ),
        "observe.hoststate.diagnosing.boot_causes.read_logs": lambda *_: {},
        "observe.hoststate.reading.host_reader.HostStateReader._read": lambda reader, *_: (
            home.read_state(reader.host)
        ),
        "cli.verify.boot_twins": home.boot_twins,
        "cli.verify.read_named": home.read_named,
        "cli.verify_reboot.boot_budget_s": lambda *_: 0.0,
        "verify.automation.watch.verifying.run_verify": home.run_verify,
        "connect.wiring.connect": lambda inventory, **_: nullcontext(home.site(inventory)),
        "observe.probes.runner.RETRY_PAUSES_S": (0.0,),
        **{
            f"verify.verification.reboots.{it}": 0.0
            for it in ("PAUSE_S", "STARTUP_S", "UNATTENDED_STARTUP_S")
        },
    }
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(path)
        patch.delenv("BLACKSTART_NO_STATE")
        patch.setenv("XDG_STATE_HOME", str(path / "state"))
        patch.setenv("BLACKSTART_STATE", str(path / "machine"))
        for name, value in replacements.items():
            patch.setattr(f"blackstart.{name}", value)
        yield home
