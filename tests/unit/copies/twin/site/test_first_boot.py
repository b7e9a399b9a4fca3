"""What happens when the twins' first boot differs from the real site, up to the exit code."""

from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import date
from types import SimpleNamespace

import pytest

from blackstart.copies.twin.blame.usage import HostResourcesInUse, ServiceOpenResources
from blackstart.copies.twin.loss import BOOTS, SLOW, UNITS, TwinRegression
from blackstart.copies.twin.site import catch_up, first_boot, reader_process
from blackstart.copies.twin.site.running import TwinVmSupervisor
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.drivers.base import CommandResult
from blackstart.errors import Unproven, Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import Acceptance
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import ContainerState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.plugin import twin_session
from blackstart.plugin.display import DISPLAY
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.drill.twin_drills import twin_drill_directories
from blackstart.runtime.directories import TWIN_DRILLS
from tests.support.copies import twin_host, twin_states
from tests.support.copies.server_states import site as web_site
from tests.unit.copies.twin.site import home

APP = ContainerState(name="app", image="app", image_id="1", status="running", age_s=500)
SMARTD = {**twin_states.UNITS, "smartd.service": twin_states.RUNNING}


class Booted:
    """Twins that run what the real site does, except for ``broken``, until a command ``fixes``."""

    def __init__(self, monkeypatch, root):
        self.monkeypatch, self.root = monkeypatch, root
        self.broken, self.fixes, self.commands, self.lines = {}, {}, [], []
        self.addresses = {name: str(it.address) for name, it in home.HOME.guests.items()}
        self.kernel_log, self.changed_blocks, self.stuck = "", [], []

    def run(self, host, command, **_):
        self.commands.append((host, command))
        for fix in [it for it in self.fixes if it in command]:
            self.broken.pop(self.fixes[fix], None)
        answers = {"dmesg": self.kernel_log, "ls": "blackstart-deadman-twin-0a1b.timer"}
        return CommandResult(0, answers.get(command.split()[0], ""), "")

    def forget(self, _host):
        pass

    def read(self, name):
        self.commands.append((name, "compare"))
        state = self.broken.get(name, self.plan.survey.originals[name].state)
        if isinstance(state, Exception):
            raise state
        return state

    def observe(self):
        def facts(name):
            value = {home.HOME.guests[name].mac: (self.addresses[name],)}
            return SimpleNamespace(interfaces=Observed(source="test", value=value))

        return {name: facts(name) for name in self.plan.inventory.guests}

    def running_guests(self, _site, node):
        if error := self.broken.get(f"list of {node}"):
            raise error
        guests = self.plan.survey.originals[node].guests
        return [it for name, it in guests.items() if f"guest {name}" not in self.broken]

    def print(self, label, text):
        self.lines.append(f"{label} {text}")

    def drill(self, plan, reports=()):
        """Run a drill for each report, as pytest would; return whether they ran, and the status."""
        self.plan = plan
        cache = SimpleNamespace(error=None, limit=1, used={}, changed=lambda: self.changed_blocks)
        process = SimpleNamespace(poll=lambda: None)
        machines = {
            name: SimpleNamespace(
                plan=it, cache=cache, process=process, overlays=[], network=twin_host.link()
            )
            for name, it in plan.machines.items()
        }
        power = SimpleNamespace(allow_reboots=list)
        twins = TwinVmSupervisor(plan, {}, {})
        twins.machines, twins.power, twins.start = machines, power, lambda: self.run("all", "new")
        site = SimpleNamespace(
            inventory=plan.inventory, runner=self, guests=self, deadmen=DeadManTimerDriver(self)
        )
        session = twin_session.TwinSessionPlugin(plan, {})
        session._site = site
        for module, name, value in (
            (HostStateReader, "read", lambda reader, *_, **__: self.read(reader.host)),
            (catch_up, "running_guests", self.running_guests),
            *((catch_up, it, 0) for it in ("PATIENCE_S", "WARM_UP_S")),
            (catch_up, "GIVE_UP_S", 0.05),
            (twin_session, "running_twins", lambda *_: nullcontext(twins)),
            (first_boot, "wait_for_logins", lambda *_: self.stuck),
            (twin_session, "ssh_targets", lambda *_: {}),
            (twin_session, "halt", lambda *_: None),
            (session, "_connect", lambda _: nullcontext(site)),
        ):
            self.monkeypatch.setattr(module, name, value)
        display = SimpleNamespace(
            print=self.print, set_status=lambda *_, **__: None, showing_status=nullcontext
        )
        option = SimpleNamespace(collectonly=False, drills=str(TWIN_DRILLS))
        config = SimpleNamespace(stash={DISPLAY: display}, option=option, rootpath=self.root)
        item = SimpleNamespace(get_closest_marker=lambda _: None, config=config)
        run = SimpleNamespace(config=config, items=[item], testsfailed=0, exitstatus=0)
        if drilled := session.pytest_runtestloop(run) is None:
            for report in reports or [SimpleNamespace(failed=False)]:
                session.pytest_runtest_setup(item)
                session.pytest_runtest_logreport(report)
                self.run("all", "drill")
                session.pytest_runtest_teardown(item)
        with suppress(StopIteration):
            next(finishing := session.pytest_sessionfinish(run))
            next(finishing)
        self.output = "\n".join(self.lines)
        return drilled, run.exitstatus


@pytest.fixture
def booted(monkeypatch, tmp_path):
    return Booted(monkeypatch, tmp_path)


def with_hv(state, **options):
    return home.plan(hv=replace(home.originals()["hv"], state=state), **options)


def without_budgets(plan):
    guests = {key: it.model_copy(update={"budget": 0}) for key, it in plan.inventory.guests.items()}
    return replace(plan, inventory=plan.inventory.model_copy(update={"guests": guests}))


def accepting(check, target, item=None):
    entry = Acceptance(check=check, target=target, item=item, reason="known", until=date.max)
    return home.HOME.model_copy(update={"accept": (entry,)})


def test_drills_run_without_warnings_when_the_twins_first_boot_matches_the_real_site(booted):
    assert booted.drill(home.plan()) == (True, 0)
    assert "warning" not in booted.output
    assert not [it for _, it in booted.commands if "start" in it]


@pytest.mark.parametrize(
    ("broken", "state", "command", "text"),
    [
        ("hv", twin_states.snapshot(containers={"app": APP}), "-- mnt-media.mount", "/mnt/media"),
        ("hv", twin_states.snapshot(mounts=home.MEDIA), "docker start -- app", "container app"),
        ("guest web", None, "blackstart-start-web", "guest web does not run"),
    ],
)
def test_mount_container_or_guest_down_after_the_twins_first_boot_is_started_with_a_warning(
    booted, broken, state, command, text
):
    booted.broken[broken], booted.fixes[command] = state, broken
    real = twin_states.snapshot(mounts=home.MEDIA, containers={"app": APP})
    assert booted.drill(with_hv(real)) == (True, 0)
    (warning,) = [it for it in booted.lines if it.startswith("warning")]
    assert text in warning


def test_first_boot_fails_when_a_mount_served_by_another_twin_cannot_be_started(booted):
    booted.broken["hv"] = twin_states.snapshot()
    assert booted.drill(home.plan()) == (False, 1)
    assert "FAIL after a cold start of the twins, hv: /mnt/media" in booted.output
    assert sum("start" in it for _, it in booted.commands) == 2 * catch_up.MOST_ATTEMPTS


def test_first_boot_failure_is_unproven_when_a_second_boot_does_not_repeat_it(booted):
    booted.broken["hv"], booted.fixes["new"] = twin_states.snapshot(), "hv"
    assert booted.drill(home.plan()) == (True, Unproven.exit_code)
    assert "only one of the twin's boots" in booted.output


@pytest.mark.parametrize(("lack", "code"), [(None, 1), (SLOW, Unproven.exit_code)])
def test_drills_do_not_run_when_a_twin_never_accepts_a_login(booted, lack, code):
    booted.stuck = [("nas", TwinRegression(BOOTS, "no login", "the kernel panics", lack=lack))]
    assert booted.drill(home.plan()) == (False, code)
    assert "nas: the kernel panics" in booted.output
    recorded = map(stored_summary, twin_drill_directories(booted.root / "reports/drills"))
    assert [(summary.site, summary.reason) for summary in recorded] == (
        [] if lack else [(home.HOME.site, "first-boot [nas]: nas: the kernel panics")]
    )


def test_failed_first_boot_exits_1_with_a_warning_when_its_result_cannot_be_saved(booted):
    (booted.root / "reports").write_text("not a directory")
    booted.stuck = [("nas", TwinRegression(BOOTS, "no login", "the kernel panics"))]
    assert booted.drill(home.plan()) == (False, 1)
    assert "warning the result could not be saved" in booted.output


def test_twins_are_recreated_after_a_failed_drill_but_not_after_a_passed_or_refused_one(booted):
    refused = SimpleNamespace(failed=True, blackstart_refused=True)
    passed, failed = SimpleNamespace(failed=False), SimpleNamespace(failed=True)
    booted.drill(home.plan(), [passed, refused, failed, passed, passed])
    assert " ".join(it for host, it in booted.commands if host == "all") == (
        "drill drill drill new drill drill"
    )


def test_first_boot_report_hints_at_dns_when_a_missing_mount_uses_a_server_name(booted):
    booted.broken["hv"] = twin_states.snapshot()
    named = {
        **twin_states.MOUNTS,
        "/mnt/media": twin_states.MountedFilesystemState(source="files:/media", type="nfs4"),
    }
    booted.drill(with_hv(twin_states.snapshot(mounts=named)))
    assert "files:/media names its server" in booted.output


def test_first_boot_removes_the_dead_man_timer_that_a_twin_inherited_from_the_host_snapshot(booted):
    consent = "role: nas\n    may_break: {twin-snapshot: {until: 2099-01-01}}"
    booted.drill(home.plan(parse(home.TEXT.replace("role: nas", consent), "home.yaml")))
    removals = [(host, it) for host, it in booted.commands if "rm -rf" in it]
    assert [host for host, _ in removals] == ["nas"]
    assert "blackstart-deadman-twin-0a1b.timer" in removals[0][1]


def with_lost_ups(booted):
    """Return the plan of a site whose UPS driver holds a USB device, and fails in the twin."""
    unit, device = "nut-driver@ups.service", "/dev/bus/usb/001/002"
    booted.broken["hv"] = twin_states.snapshot(
        {**twin_states.UNITS, unit: twin_states.FAILED}, mounts=home.MEDIA
    )
    real = twin_states.snapshot({**twin_states.UNITS, unit: twin_states.RUNNING}, mounts=home.MEDIA)
    usage = HostResourcesInUse(
        {unit: ServiceOpenResources(frozenset({device}))}, devices={device: "bd:1"}
    )
    return home.plan(hv=replace(home.originals()["hv"], state=real, usage=usage))


def test_ups_driver_is_unproven_and_not_restarted_when_the_twin_lacks_its_usb_device(booted):
    assert booted.drill(with_lost_ups(booted)) == (True, Unproven.exit_code)
    assert "the twin lacks /dev/bus/usb/001/002" in booted.output
    assert not [it for _, it in booted.commands if "systemctl start" in it]


def test_twin_setup_masks_a_unit_that_lacks_hardware_before_starting_guests_that_are_down(booted):
    booted.broken["guest web"], booted.fixes["blackstart-start-web"] = None, "guest web"
    assert booted.drill(with_lost_ups(booted)) == (True, Unproven.exit_code)
    changes = [it for _, it in booted.commands if "ln -sf" in it or "blackstart-start-web" in it]
    assert ["ln -sf" in it for it in changes] == [True, False]


def test_twin_startup_stops_polling_a_twin_whose_state_already_matches_the_real_host(booted):
    booted.broken["guest web"], booted.fixes["blackstart-start-web"] = None, "guest web"
    booted.drill(home.plan())
    compared = [host for host, it in booted.commands if it == "compare"]
    assert (compared.count("nas"), compared.count("hv") > 1) == (1, True)


def test_first_boot_is_unproven_and_starts_no_guest_when_guests_cannot_be_listed(
    booted, monkeypatch
):
    monkeypatch.setattr(catch_up, "LEAST_BOOT_S", 0.05)
    booted.broken["list of hv"] = Unreachable("hv: no answer within 30 s")
    assert booted.drill(without_budgets(home.plan())) == (True, Unproven.exit_code)
    assert "UNPROVEN hv: its guests could not be listed: no answer" in booted.output
    assert not [it for _, it in booted.commands if "start" in it]


@pytest.mark.parametrize(("is_slow", "code"), [(True, Unproven.exit_code), (False, 1)])
def test_guest_missing_after_first_boot_is_unproven_if_its_node_timed_out_and_fails_otherwise(
    booted, monkeypatch, is_slow, code
):
    booted.broken["guest web"] = None
    slow = [TwinRegression(UNITS, "a.service", "a.service timed out", lack=SLOW)] * is_slow
    monkeypatch.setattr(catch_up.TwinStateReconciler, "_compare_system", lambda *_, **__: slow)
    assert booted.drill(home.plan()) == (is_slow, code)
    assert "guest web does not run" in booted.output


@pytest.mark.parametrize(("given", "factor"), [(1, 6), (1.27, 6), (10, 10)])
def test_timeout_factor_of_emulated_twins_is_at_least_6_whatever_the_configured_slowness(
    monkeypatch, given, factor
):
    monkeypatch.setattr(reader_process.pace, "SLOWNESS", given)
    assert reader_process.slowness_of_twins(uses_kvm=False) == factor


def test_drills_run_when_the_mount_missing_after_first_boot_is_accepted_in_the_inventory(booted):
    booted.broken["hv"] = twin_states.snapshot()
    assert booted.drill(home.plan(accepting("twin_has_mounts", "hv"))) == (True, 0)
    assert "left out hv: /mnt/media" in booted.output


def test_first_boot_fails_naming_both_addresses_when_a_guest_gets_a_different_address(booted):
    booted.addresses["web"], booted.broken["web"] = "192.0.2.150", Unreachable("no route")
    assert booted.drill(home.plan()) == (False, 1)
    assert "guest web has 192.0.2.150 instead of its address 192.0.2.80" in booted.output
    assert "no route" not in booted.output


def test_first_boot_masks_and_excludes_a_unit_that_needs_physical_hardware(booted):
    booted.broken["hv"] = twin_states.snapshot(
        SMARTD | {"smartd.service": twin_states.FAILED}, mounts=home.MEDIA
    )
    assert booted.drill(with_hv(twin_states.snapshot(SMARTD, mounts=home.MEDIA))) == (True, 0)
    assert "left out hv: smartd.service" in booted.output
    assert [
        host for host, it in booted.commands if "/dev/null /etc/systemd/system/smartd" in it
    ] == ["hv"]


def test_nas_without_a_twin_becomes_tmpfs_and_the_drill_is_unproven_unless_the_risk_is_accepted(
    booted,
):
    assert booted.drill(home.plan(missing=["nas"])) == (True, Unproven.exit_code)
    assert "UNPROVEN nas has no twin" in booted.output
    assert [host for host, it in booted.commands if "What=tmpfs" in it] == ["hv"]
    entry = booted.lines[-1].removeprefix("accept ")
    accepted = parse(f"{home.TEXT}\naccept:\n{entry}\n", "home.yaml")
    assert booted.drill(home.plan(accepted, ["nas"])) == (True, 0)


@pytest.mark.parametrize(("changed", "code"), [([(0, 7)], Unproven.exit_code), ([], 0)])
def test_twin_drill_with_a_file_system_error_is_unproven_if_the_source_disk_changed_meanwhile(
    booted, changed, code
):
    booted.kernel_log, booted.changed_blocks = "EXT4-fs error (device vda1): bad inode", changed
    assert booted.drill(home.plan()) == (True, code)
    assert ("the results above prove nothing" in booted.output) is bool(changed)


def test_twin_cold_start_fails_when_one_unit_fails_and_another_fails_on_the_retry(
    booted, monkeypatch
):
    def read(name, usual=booted.read):
        unit = "cron.service" if ("all", "new") in booted.commands else "nginx.service"
        booted.broken["nas"] = twin_states.snapshot({**twin_states.UNITS, unit: twin_states.FAILED})
        return usual(name)

    monkeypatch.setattr(booted, "read", read)
    assert booted.drill(home.plan()) == (False, 1)
    assert "FAIL after a cold start of the twins, nas: cron.service has failed" in booted.output
    assert "UNPROVEN nas: nginx.service has failed" in booted.output


def test_twin_cold_start_fails_and_restarts_no_unit_when_an_http_status_changes_from_200_to_404(
    booted,
):
    booted.broken["hv"] = twin_states.snapshot(answers=web_site(404))
    assert booted.drill(with_hv(twin_states.snapshot(answers=web_site(200)))) == (False, 1)
    assert "answered 200, and now 404" in booted.output
    assert not [it for _, it in booted.commands if "systemctl start" in it]


def test_twin_inventory_inherits_the_exclude_ports_setting_of_the_real_inventory():
    inventory = parse(f"{home.TEXT}compare: {{exclude_ports: [9100]}}\n", "home.yaml")
    assert home.plan(inventory).inventory.compare.exclude_ports == (9100,)


@pytest.mark.parametrize(
    ("item", "result"), [("nginx.service", (True, 0)), ("a.service", (False, 1))]
)
def test_failed_unit_on_first_twin_boot_blocks_drills_unless_the_inventory_exempts_that_unit(
    booted, item, result
):
    units = twin_states.UNITS | {"nginx.service": twin_states.FAILED}
    booted.broken["hv"] = twin_states.snapshot(units, mounts=home.MEDIA)
    assert booted.drill(home.plan(accepting(UNITS, "hv", item))) == result


def test_intermittent_first_boot_failure_stays_unproven_when_twin_limitations_are_accepted(booted):
    booted.broken["hv"], booted.fixes["new"] = twin_states.snapshot(), "hv"
    plan = home.plan(accepting("twin_lacks_nothing", "hv"))
    assert booted.drill(plan) == (True, Unproven.exit_code)
