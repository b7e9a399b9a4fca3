"""Power histories with the real NUT: what is foretold happens, and the printed fix prevents it."""

import re
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cache

import pytest
import requests

from blackstart import battery_low_event, mains_failure_event, mains_return_event, play_power_events
from blackstart.connect.wiring import connect
from blackstart.drills.safety.open_faults import open_faults
from blackstart.loader.inventory import load
from blackstart.model.values.observed import Observed
from blackstart.practice.rack import client
from blackstart.practice.rack.topology import PVE
from blackstart.practice.replay.rack_control import READY, inventory_with_changes
from blackstart.predict.power.outlook import calculate_outlook
from blackstart.predict.power.setup import build_power_setup
from tests.support.paths import ROOT
from tests.support.rack.command import eventually, on, rack, slowness
from tests.support.rack.drills import BOUND_S, INVENTORY, DrillRoom

FILE = "test_power_history.py"
RESET_S = 120.0
ALL = {"nas1", "pve1", "pve2"}
LONG = (
    mains_failure_event(),
    battery_low_event(after_s=2),
    mains_return_event(after_outlets_off=True, after_s=2),
)
EARLY = (
    mains_failure_event(),
    battery_low_event(after_s=2),
    mains_return_event(while_stopping="pve1"),
)
SHORT = (mains_failure_event(), mains_return_event(after_s=30))
NEVER_CYCLES = {"power/supplies/rack/cycles_on_mains": False}
UPSMON = "/etc/nut/upsmon.conf"
RESTART = "systemctl restart nut-monitor"
TIMER = f"""\
printf '#!/bin/sh\\ncase $1 in\\n  early) shutdown -h now ;;\\nesac\\n' >/etc/nut/on-battery
chmod 755 /etc/nut/on-battery
printf '%s\\n' 'CMDSCRIPT /etc/nut/on-battery' 'PIPEFN /run/nut/upssched.pipe' \\
  'LOCKFN /run/nut/upssched.lock' 'AT ONBATT * START-TIMER early 5' \\
  'AT ONLINE * CANCEL-TIMER early' >/etc/nut/upssched.conf
printf '%s\\n' 'RUN_AS_USER root' 'NOTIFYCMD /usr/sbin/upssched' \\
  'NOTIFYFLAG ONBATT SYSLOG+EXEC' 'NOTIFYFLAG ONLINE SYSLOG+EXEC' >>{UPSMON}
{RESTART}"""
FIXES = {
    r"on ([\w, ]+?) set (POWEROFF_WAIT=\d+) in (/etc/nut/nut.conf)": "echo {0} >>{1}",
    rf"on (\w+) set (\w+) (.+?) in {UPSMON}": (
        f"sed -i /^{{0}}/d {UPSMON}; echo '{{0}} {{1}}' >>{UPSMON}; {RESTART}"
    ),
    r"on (\w+) remove the (\S+) line from (\S+\.conf)": "sed -i /{0}/d {1}",
    r"in the firmware of (\w+) set .* PowerRestorePolicy (\w+)": None,
}
"""How a person carries out each sentence of a fix."""

pytestmark = [pytest.mark.timeout(3 * BOUND_S), pytest.mark.sweep(2)]


@dataclass(frozen=True)
class Flaw:
    history: tuple
    lost: set
    scripts: dict = field(default_factory=dict)
    policies: dict = field(default_factory=dict)
    declares: dict = field(default_factory=dict)


FLAWS = {
    "ups-ignores-the-cut": Flaw(EARLY, ALL, declares=NEVER_CYCLES),
    "no-cut-order": Flaw(EARLY, ALL, {"nas1": f"sed -i /^POWERDOWNFLAG/d {UPSMON}; {RESTART}"}),
    "firmware-remembers-off": Flaw(LONG, {"pve2"}, policies={"pve2": "LastState"}),
    "timer-stops-alone": Flaw(SHORT, {"pve2"}, {"pve2": TIMER}),
    "primary-stays-up": Flaw(
        EARLY,
        {"pve1", "pve2"},
        {"nas1": f"sed -i 's|^SHUTDOWNCMD.*|SHUTDOWNCMD /bin/true|' {UPSMON}; {RESTART}"},
    ),
}


def set_policy(secrets, name, policy):
    with requests.Session() as session:
        session.trust_env = False
        session.patch(
            f"https://{PVE.machine(name).bmc_address}/redfish/v1/Systems/{name}",
            json={"PowerRestorePolicy": policy},
            auth=("blackstart", (secrets / "bmc-password").read_text()),
            verify=str(secrets / "ca.crt"),
            timeout=30,
        ).raise_for_status()


@pytest.fixture
def flawed(pristine_again, inside, secrets, tmp_path):
    """Gives the rack as new, with a flaw and perhaps a fix; its hosts' files are read once."""

    @contextmanager
    def site_with(flaw, fixes=()):
        rack("reset", timeout=RESET_S)
        for host, script in flaw.scripts.items():
            on(host, script)
        for host, policy in flaw.policies.items():
            set_policy(secrets, host, policy)
        for sentence in (it for fix in fixes for it in re.split(r"; (?=on |in )", fix)):
            carry_out(secrets, sentence)
        inventory = load(inventory_with_changes(INVENTORY, flaw.declares, tmp_path))
        with connect(inventory, rack_secrets=secrets) as site:
            yield replace(site, host_power=cache(site.host_power))

    return site_with


def carry_out(secrets, sentence):
    ((match, script),) = ((m, it) for form, it in FIXES.items() if (m := re.match(form, sentence)))
    hosts, *words = match.groups()
    for host in re.split(r", | and ", hosts):
        if script is None:
            set_policy(secrets, host, *words)
        else:
            on(host, script.format(*words))


def played(site, history, lost):
    """Play it; what stays off was foretold before. Returns the printed fixes."""
    fault = play_power_events(PVE.site, *history)
    plan = fault.plan(site)
    print(*plan.parameters["foretold"], sep="\n")
    assert (set(plan.parameters["lost"]), plan.parameters["unproven"]) == (lost, [])
    fault.inject(site, plan)
    proof = fault.prove_active(site, plan)
    print(proof.detail)
    assert proof.holds
    assert set(site.ups.outage_progress().lost) == lost
    assert fault.prove_healed(site, plan).holds == (not lost)
    lines = plan.parameters["foretold"]
    return [line.removeprefix("inspect: ") for line in lines if line.startswith("inspect: ")]


@pytest.mark.parametrize("name", FLAWS)
def test_power_forecast_predicts_which_hosts_stay_off_and_its_fix_works(flawed, name):
    flaw = FLAWS[name]
    with flawed(flaw) as site:
        fixes = played(site, flaw.history, flaw.lost)
    with flawed(flaw, fixes) as site:
        played(site, flaw.history, set())


SMALL_BATTERY = Flaw(
    (),
    set(),
    {
        "nas1": "echo '    override.battery.runtime = 320' >>/etc/nut/ups.conf; "
        "systemctl restart nut-driver@rackups; "
        "timeout 50 sh -c 'until [ \"$(upsc rackups battery.runtime)\" = 320 ]; do sleep 1; done'"
    },
    declares=NEVER_CYCLES,
)


@pytest.mark.parametrize("moment", ["early", "before", "start", "middle", "end", "after"])
def test_hosts_fail_to_power_on_only_if_the_outage_length_is_in_the_predicted_unsafe_range(
    flawed, moment
):
    with flawed(SMALL_BATTERY) as site:
        hosts = site.host_power()
    policies = dict.fromkeys(ALL, Observed(source="as the rack starts", value="AlwaysOn"))
    (dead,) = (
        it
        for it in calculate_outlook(build_power_setup(site.inventory, hosts, policies)).windows
        if it.lost
    )
    print(dead)
    first, last = dead.start.at_s + dead.start.margin_s, dead.end.at_s - dead.end.margin_s
    before = dead.start.at_s - dead.start.margin_s
    after = dead.end.at_s + dead.end.margin_s + 5 * slowness()
    unsafe = {"start": first + 3, "middle": (first + last) / 2, "end": last - 5}
    outage_s = ({"early": before / 2, "before": before - 3, "after": after} | unsafe)[moment]
    with flawed(SMALL_BATTERY) as site:
        history = (mains_failure_event(), mains_return_event(after_s=round(outage_s)))
        lost = set(dead.lost) if moment in unsafe else set()
        played(replace(site, host_power=lambda: hosts), history, lost)


@pytest.fixture
def room(pristine_again, tmp_path):
    rack("reset", timeout=RESET_S)
    return DrillRoom(tmp_path)


def test_site_recovers_by_itself_from_a_clean_ups_power_cycle(room):
    told = room.run("test_clean_power_cycle", PVE.site, file=FILE)
    assert (told.exit_code, told.summary["verdict"]) == (0, "pass")
    assert "came back by itself (as predicted" in told.terminal


def test_all_machines_are_powered_on_again_after_a_ups_drill_is_killed(room):
    """The worst case: the secondaries stay off, and would stop again at the primary's order."""
    on("nas1", FLAWS["primary-stays-up"].scripts["nas1"])
    site = ["--inventory", str(INVENTORY), "--drills", str(room.drills)]
    with room.under_way(f"scenarios/{FILE}", "-k", "too_early") as harness:
        eventually(lambda: harness.poll() is not None or power_of("pve2") == "Off", 400)
        assert harness.poll() is None, (room.directory / "terminal").read_text()
    (fault,) = open_faults(room.drills, PVE.site)
    assert fault.plan.fault == "power-history"
    eventually(lambda: power_of("pve2") == "On", 400)
    # `recover` looks for leftovers in every guest, and one that still boots is unproven.
    for name in ("pve1", "pve2"):
        eventually(lambda name=name: is_ready(name), 400)
    recovered = subprocess.run(
        [sys.executable, "-m", "blackstart", "recover", *site],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=BOUND_S * slowness(),
        check=False,
    )
    print(recovered.stdout)
    assert recovered.returncode == 0, recovered.stdout + recovered.stderr
    assert "had to be switched on afterwards: pve1, pve2" in recovered.stdout
    assert open_faults(room.drills, PVE.site) == ()
    assert on("pve2", "upsc rackups@10.77.0.20 ups.status 2>/dev/null") == "OL"


def is_ready(name):
    return rack("ssh", name, "--", READY, timeout=120, check=False).returncode == 0


def power_of(name):
    return client.call("GET", "/")["machines"][name]["power"]
