"""From the files of hosts and what their UPS says to the setup from which histories are played."""

import json
import os

import pytest

from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.cause import needs_root_cause
from blackstart.model.values.observed import Observed, unknown_record
from blackstart.observe.collect.host.ups import read_shutdowns
from blackstart.predict.power.outlook import calculate_outlook
from blackstart.predict.power.setup import build_power_setup
from blackstart.predict.power.topology import PowerSetup
from tests.support.checks.check_cases import EVERY, verdict
from tests.support.checks.check_runner import checks_in
from tests.support.checks.host_boots import ask, but, well
from tests.support.checks.look_files import powered
from tests.support.checks.look_power import HOOK, PASSWORD
from tests.support.invariants.drill_evidence import document, seen, site

UPSMON, NUT_CONF = "file /etc/nut/upsmon.conf +", "file /etc/nut/nut.conf +"
PIPES = "PIPEFN /run/nut/upssched.pipe\nLOCKFN /run/nut/upssched.lock\n"
PAIR = {"nut secondary": "", "a2: nut primary": ""}
CELLAR = "{host: a2, name: ups, feeds: [a1, a2, switch], secondaries: [a1], %s}"


def declared(more: str = "") -> dict[str, str]:
    supplies = f"supplies: {{cellar: {CELLAR % more}}}"
    return {"inventory": f"power: {{{supplies}, network: [router, switch]}}"}


def setup(parts: dict[str, str]) -> PowerSetup:
    given = powered(parts)
    assert PASSWORD not in repr(given["host_boot_facts"])
    return build_power_setup(given["inventory"], given["host_boot_facts"], {"a1": seen("AlwaysOn")})


def alone(parts: dict[str, str]) -> PowerSetup:
    return setup({"nut primary": "", **parts})


def timed(script: str, rules: str = "AT ONLINE * CANCEL-TIMER early") -> dict[str, str]:
    return {
        UPSMON: "NOTIFYCMD /sbin/upssched\nNOTIFYFLAG ONBATT SYSLOG+EXEC\nNOTIFYFLAG ONLINE EXEC",
        "file /etc/nut/upssched.conf +": f"{PIPES}AT ONBATT * START-TIMER early 30\n{rules}",
        "file /usr/bin/upssched-cmd": f"#! /bin/sh\n{script}",
    }


def test_ups_timings_and_roles_are_read_from_a_healthy_nut_primary_and_secondary() -> None:
    made = setup(PAIR | declared("cycles_on_mains: true"))
    supply, a1, a2 = made.supplies["cellar"], made.machines["a1"], made.machines["a2"]
    numbers = (supply.runtime_s, supply.low_s, supply.off_delay_s, supply.on_delay_s, supply.poll_s)
    assert [it.value for it in numbers] == [600, 180, 20, 30, 2]
    assert supply.low_s.source == "ssh a2: upsc ups: battery.runtime.low"
    assert "NUT's default" in supply.poll_s.source
    assert (supply.host, supply.cycles_on_mains.value, supply.forced) == ("a2", True, False)
    assert made.network == {"router": None, "switch": "cellar"}
    for machine, primary in ((a1, False), (a2, True)):
        monitor = machine.monitor
        assert (machine.supply, monitor.supply, monitor.primary) == ("cellar", "cellar", primary)
        assert (monitor.version, monitor.host_sync_s.value) == ("2.8.1", 15)
        assert (monitor.stops.value, monitor.runs_hook.value) == (True, True)
        assert (monitor.reboots_after_s, monitor.timers) == (None, ())
    assert (a1.restore_policy.value, a2.restore_policy.known) == ("AlwaysOn", False)


@pytest.mark.parametrize("parts", [{"inventory": "{}"}, {"nut installed": ""}])
def test_power_model_has_no_ups_when_none_is_declared_or_nut_is_not_installed(
    parts: dict[str, str],
) -> None:
    made = setup(parts)
    assert made.supplies == {}
    a1 = made.machines["a1"]
    assert (a1.supply, a1.monitor, a1.unread) == (None, None, "")


@pytest.mark.parametrize("inventory", ["{}", "ups: {host: a2, name: ups}"])
def test_host_is_assumed_to_be_fed_by_the_ups_that_it_monitors(inventory: str) -> None:
    made = setup(PAIR | {"inventory": inventory})
    assert [(label, it.host) for label, it in made.supplies.items()] == [("ups", "a2")]
    assert (made.machines["a1"].supply, made.machines["a2"].supply) == ("ups", "ups")
    assert "assumed to feed a1, a2" in made.supplies["ups"].runtime_s.source


def test_ups_values_are_read_through_a_nut_secondary_when_the_server_is_not_declared() -> None:
    line = f"MONITOR ups@192.0.2.99 1 monuser {PASSWORD} slave"
    made = setup({"nut secondary": "", "file /etc/nut/upsmon.conf -MONITOR": line})
    assert (made.supplies["ups"].host, made.supplies["ups"].low_s.value) == ("192.0.2.99", 180)


def test_unreachable_host_has_unknown_ups_monitoring_rather_than_none() -> None:
    gone = unknown_record(HostBootFacts, "ssh a1", "No route to host")
    made = build_power_setup(site(ups={"host": "a2", "name": "ups"}), {"a1": gone}, {})
    assert "No route to host" in made.machines["a1"].unread
    assert made.machines["a2"].unread
    assert not made.supplies["ups"].runtime_s.known


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("wrong", ["65535", "3932100", "-1", "0", "", "none", "nan", "inf"])
def test_implausible_ups_value_is_treated_as_unknown(wrong: str) -> None:
    said = f" {wrong}".rstrip()
    delays = f"ups.delay.shutdown:{said}\nups.delay.start:{said}"
    supply = alone({"upsc": f"battery.runtime:{said}\n{delays}"}).supplies["ups"]
    for fact in (supply.runtime_s, supply.low_s, supply.off_delay_s, supply.on_delay_s):
        assert (fact.known, fact.value) == (False, None), fact
    low = f"battery.runtime.low:{said}\nbattery.charge.low:{said}"
    assert alone({"upsc": low}).supplies["ups"].low_s.value is None


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("upsc", "conf", "low_s"),
    [
        ("battery.runtime.low: 900", "", None),
        ("battery.runtime.low:", "", 60),
        ("battery.runtime.low:\nbattery.charge: 0", "", None),
        ("battery.runtime.low:\nbattery.charge: 255", "", None),
        ("battery.runtime.low: 300", "override.battery.runtime.low = 300", None),
        ("battery.runtime.low: 300", "ignorelb\noverride.battery.runtime.low = 300", 300),
        ("battery.runtime.low: -1", "ignorelb\noverride.battery.runtime.low = -1", 60),
        ("!", "", None),
    ],
)
def test_low_battery_duration_is_derived_from_the_ups_thresholds(
    upsc: str, conf: str, low_s: float | None
) -> None:
    made = alone({"upsc": upsc, "file /etc/nut/ups.conf +": conf})
    assert made.supplies["ups"].low_s.value == low_s


def test_declared_low_battery_duration_overrides_the_ups_estimate() -> None:
    made = setup(PAIR | declared("low_battery_lasts: 2m") | {"a2: upsc": "battery.runtime: 65535"})
    assert (made.supplies["cellar"].low_s.value, made.supplies["cellar"].runtime_s.value) == (
        120,
        None,
    )


@pytest.mark.parametrize(("commands", "cycles"), [("load.off", False), ("shutdown.return", None)])
def test_ups_is_known_not_to_power_cycle_on_mains_only_if_it_lacks_shutdown_return(
    commands: str, cycles: bool | None
) -> None:
    assert alone({"upscmd": commands}).supplies["ups"].cycles_on_mains.value is cycles


def test_cyberpower_delays_are_rounded_down_to_whole_minutes() -> None:
    parts = {"upsc": "ups.vendorid: 0764", "file /etc/nut/ups.conf +": "ondelay = 150"}
    supply = alone(parts).supplies["ups"]
    assert (supply.off_delay_s.value, supply.on_delay_s.value) == (0, 120)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("parts", "runs"),
    [
        ({"file /etc/nut/upsmon.conf -POWERDOWNFLAG": ""}, False),
        ({f"no file {HOOK}": ""}, False),
        ({"file /etc/nut/ups.conf +": "sdorder = -1"}, False),
        ({"mounted +": "boot-pool/ROOT/etc /etc zfs rw 0 0"}, False),
        ({UPSMON: "POWERDOWNFLAG /run/nut/killpower"}, True),
    ],
)
def test_nut_shutdown_hook_counts_as_active_only_if_installed_and_enabled(
    parts: dict[str, str], runs: bool
) -> None:
    assert alone(parts).machines["a1"].monitor.runs_hook.value is runs


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("command", "stops"),
    [
        ("/bin/true", False),
        ("echo 'shutdown -h now'", False),
        ("logger going down; systemctl poweroff", True),
        (f"curl -u admin:{PASSWORD} https://192.0.2.9/off", None),
        (f"upscmd -u admin -p {PASSWORD} ups load.off && sudo /sbin/poweroff", True),
        ("/usr/local/bin/down", True),
        ("/usr/local/bin/missing", None),
    ],
)
def test_nut_shutdowncmd_counts_as_stopping_the_host_only_if_it_really_powers_off(
    command: str, stops: bool | None
) -> None:
    script = f"#!/bin/bash\nTOKEN={PASSWORD}\nqm shutdown 100\nshutdown -h now"
    made = alone({UPSMON: f'SHUTDOWNCMD "{command}"', "file /usr/local/bin/down": script})
    assert made.machines["a1"].monitor.stops.value is stops


@pytest.mark.extended
def test_upssched_timer_without_pipe_settings_is_ignored() -> None:
    parts = timed("upsmon -c fsd")
    assert alone(parts).machines["a1"].monitor.timers
    broken = {title: text.replace(PIPES, "") for title, text in parts.items()}
    assert alone(broken).machines["a1"].monitor.timers == ()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("change", "starts"),
    [({}, False), ({NUT_CONF: 'UPSMON_OPTIONS="-p"'}, True)],
    ids=["unprivileged", "upsmon -p"],
)
@pytest.mark.skipif(os.geteuid() == 65534, reason="the files must not belong to nobody")
def test_upssched_timer_counts_only_if_upsmon_may_create_its_pipe(
    change: dict[str, str], starts: bool
) -> None:
    parts = {
        key: it.replace("/run/nut/", "/etc/nut/") for key, it in timed("upsmon -c fsd").items()
    }
    parts[UPSMON] += "\nRUN_AS_USER nobody"
    assert bool(alone(parts | change).machines["a1"].monitor.timers) == starts


def test_nut_minsupplies_zero_and_the_distro_shutdown_hook_timeout_are_read() -> None:
    made = alone({UPSMON: "MINSUPPLIES 0", "file /etc/os-release": "ID=fedora\nVERSION_ID=42"})
    monitor = made.machines["a1"].monitor
    assert (monitor.ignores_ups, monitor.hook_timeout_s) == (True, 45)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(("written", "seconds"), [("20", 20), ('"1m"', 60), ("soon", 0)])
def test_nut_poweroff_wait_setting_is_parsed_into_seconds(
    written: str, seconds: float | None
) -> None:
    made = alone({NUT_CONF: f"POWEROFF_WAIT={written}"})
    assert made.machines["a1"].monitor.reboots_after_s == seconds


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("script", "action"),
    [
        ('case "$1" in\n  early) shutdown -h now ;;\nesac', "stop"),
        ("case $1 in early) /sbin/upsmon -c fsd;; *) logger other;; esac", "force"),
        ('case $1 in\nlate) poweroff ;;\n"early"|x)\n logger "shutdown soon" 2>&1;;\nesac', None),
        ("case ${1} in\n late) logger x ;;\n *) systemctl poweroff ;;\nesac", "stop"),
        ("case $1 in\n ear*) poweroff ;;\nesac", "unknown"),
        (
            'if [ "$1" = late ]; then poweroff\nelif [ "$1" = early ]; then upsmon -c fsd\nfi',
            "force",
        ),
        ('[ "$1" = late ] && poweroff\nlogger "$1" # poweroff', None),
        ("down() {\n poweroff\n}\ncase $1 in early) down ;; esac", "unknown"),
        (f"case $1 in early) sshpass -p {PASSWORD} ssh nas poweroff ;; esac", "unknown"),
        (f'case $1 in early) curl -d "on battery" https://u:{PASSWORD}@ntfy.test ;; esac', None),
    ],
)
def test_upssched_timer_script_is_parsed_to_tell_if_it_shuts_down_the_host(
    script: str, action: str | None
) -> None:
    timers = alone(timed(script)).machines["a1"].monitor.timers
    expected = [(30, action, True)] if action else []
    assert [(it.after_s.value, it.action, it.cancelled) for it in timers] == expected


def test_upssched_timer_is_ignored_when_upsmon_is_not_configured_to_trigger_it() -> None:
    assert not alone(timed("poweroff", "")).machines["a1"].monitor.timers[0].cancelled
    silent = timed("poweroff") | {UPSMON: "NOTIFYCMD /sbin/upssched"}
    assert alone(silent).machines["a1"].monitor.timers == ()


def test_ups_timings_and_shutdown_timer_are_read_from_apcupsd_configuration() -> None:
    made = setup({"apcupsd": "", "file /etc/apcupsd/apcupsd.conf +": "TIMEOUT 60"})
    supply, monitor = made.supplies["ups"], made.machines["a1"].monitor
    assert (supply.runtime_s.value, supply.low_s.value, supply.off_delay_s.value) == (1200, 180, 90)
    assert (monitor.program, monitor.version, monitor.primary) == ("apcupsd", "3.14.14", True)
    assert (monitor.stops.value, monitor.runs_hook.value) == (True, True)
    assert [(it.after_s.value, it.action) for it in monitor.timers] == [(60, "force")]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("journal", "drilled", "budget", "seconds"),
    [
        ((40.0, 70.0), 50.0, "4m", 70),
        ((40.0,), 50.0, "4m", 50),
        ((), None, "4m", 240),
        ((), None, None, None),
    ],
)
def test_host_shutdown_time_is_the_longest_measured_or_else_the_declared_limit(
    journal: tuple[float, ...], drilled: float | None, budget: str | None, seconds: float | None
) -> None:
    nodes = document()["nodes"]
    nodes = nodes | {"a1": nodes["a1"] | ({"stop_budget": budget} if budget else {})}
    stops = {} if drilled is None else {"a1": Observed[float](source="drill", value=drilled)}
    made = build_power_setup(
        site(nodes=nodes), {"a1": but(shutdown_durations_s=journal)}, {}, stops
    )
    assert made.machines["a1"].stop_s.value == seconds


def test_host_shutdown_time_is_unknown_after_a_hung_shutdown_in_a_drill() -> None:
    hung = Observed[float](source="drill", error="a1 was not off after 10m00s")
    made = build_power_setup(site(), {"a1": but(shutdown_durations_s=(40.0,))}, {}, {"a1": hung})
    assert made.machines["a1"].stop_s == hung


def test_shutdown_duration_parser_skips_boots_whose_journal_lacks_the_shutdown_start_or_end() -> (
    None
):
    begun = {"MESSAGE_ID": "98268866d1d54a499c4e98921d93bc40"}
    stopped = {"MESSAGE_ID": "d93fb3c9c24d451a97cea615ce59c00b"}
    entries = [
        *(("a", 5, stopped), ("a", 100, begun), ("a", 160, {"UNIT": "final.target"})),
        *(("a", 162, stopped), ("b", 50, begun), ("c", 900, stopped)),
    ]
    lines = tuple(
        json.dumps({"_BOOT_ID": boot, "__MONOTONIC_TIMESTAMP": f"{at_s}000000", **fields})
        for boot, at_s, fields in entries
    )
    assert read_shutdowns(lines) == (62.0,)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("wrong", ["65535", "-1", "0", "none"])
def test_implausible_battery_runtime_makes_the_battery_margin_unproven(wrong: str) -> None:
    nodes = {name: body | {"stop_budget": "10s"} for name, body in document()["nodes"].items()}
    supply = {"host": "a1", "name": "ups", "feeds": ["a1"], "cycles_on_mains": True}
    inventory = site(nodes=nodes, power={"supplies": {"ups": supply}})

    def gives(runtime: str) -> float | None:
        hosts = powered({"nut primary": "", "upsc": f"battery.runtime: {runtime}"})[
            "host_boot_facts"
        ]
        policies = dict.fromkeys(nodes, seen("AlwaysOn"))
        (need,) = calculate_outlook(build_power_setup(inventory, hosts, policies)).needs
        assert bool(need.unproven) == (need.gives_s is None)
        return need.gives_s

    assert (gives(wrong), gives("600")) == (None, 180)


def test_sleep_commands_in_ups_shutdown_scripts_are_added_to_the_modelled_delays() -> None:
    assert (
        alone(timed("sleep 1m; upsmon -c fsd")).machines["a1"].monitor.timers[0].after_s.value == 90
    )
    reboot = "test -f /etc/apcupsd/powerfail && sleep 60 && systemctl reboot --force --force"
    parts = {
        "file /etc/apcupsd/doshutdown": "#!/bin/sh\nsleep 120",
        "file /usr/lib/systemd/system-shutdown/again": f"#!/bin/sh\n{reboot}",
    }
    monitor = setup({"apcupsd": "", **parts}).machines["a1"].monitor
    assert (monitor.final_delay_s.value, monitor.reboots_after_s) == (120, 60)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("check", checks_in("test_ups"))
def test_ups_checks_pass_on_a_healthy_nut_primary_and_secondary(check: str) -> None:
    """With a repeater for a driver, which lists no command that cycles the outlets."""
    supply = (
        "{host: a2, name: ups, feeds: [a1, a2, switch], secondaries: [a1], cycles_on_mains: true}"
    )
    parts = {
        **{f"{host}upscmd": "load.off" for host in ("", "a2: ")},
        "a2: file /etc/nut/ups.conf -driver": "driver = dummy-ups",
        "inventory": f"power: {{supplies: {{cellar: {supply}}}, network: [switch]}}",
    }
    given = powered(PAIR | parts)
    for host in ("a1", "a2"):
        assert verdict(EVERY[check], given | {"host": host}) in ("pass", "n/a")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("check", checks_in("test_ups"))
def test_ups_checks_are_skipped_without_root_when_nut_is_not_in_use(check: str) -> None:
    closed = Observed[object](source="ssh a1", error="no right", because=needs_root_cause("a1"))
    assert ask(check, well().model_copy(update={"ups_and_wake_on_lan": closed})).verdict == "n/a"
