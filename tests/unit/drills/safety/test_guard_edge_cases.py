"""Each guard at its limits, and with each fact that it needs missing."""

from contextlib import closing
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from ipaddress import ip_address
from types import SimpleNamespace

import pytest

from blackstart.drills.faults.base import ONLY_BY_NAME, SWITCHES
from blackstart.drills.safety.guard import NOT_FOR_TWINS, ON_TWINS, guard_names, run_guards
from blackstart.drills.safety.guards.base import (
    PermissionRefusalMessage,
    SafetyGuardApproval,
    SafetyGuardResult,
)
from blackstart.drills.safety.guards.consent import TOLERATED_S, clock_is_behind
from blackstart.drills.safety.guards.etc_pve import CLOCKS_APART_S
from blackstart.drills.safety.guards.practised import count_watched_passes, journals_of_scenario
from blackstart.drills.safety.guards.switches import is_switch_proven
from blackstart.drills.safety.journal import IN_MEMORY, DrillJournal
from blackstart.drills.safety.options import GateResult
from blackstart.drivers.base import CommandResult
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.site.census import (
    ActiveUndeclaredGuest,
    UndeclaredHostWorkloads,
    UndeclaredSiteWorkloads,
)
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.facts import AVAILABLE, Mount
from blackstart.model.snapshots.precondition_facts import (
    ClusterMemory,
    HaManagedGuest,
    LocalRoute,
    MemoryCapacity,
    NewestFile,
    StorageHealth,
)
from blackstart.practice.simulation.snapshot import DAY_S, GIB, observed, unavailable
from tests.support.common.matchers import Ending
from tests.support.drills.guard_inputs import (
    answer,
    at,
    cluster,
    drifted,
    managing,
    planned,
    request_for,
    under,
)
from tests.support.guards.network_path import HERE, machine
from tests.support.sites.inventories import small_site

UNREAD = unavailable("no answer")
BARE = {"guests": {}, "dns": None, "compose": {}, "backups": {}, "services": {}, "proxmox": None}


@pytest.fixture(scope="module")
def power_cut(tmp_path_factory):
    """A power cut of a1, which runs the guests dns1 and box."""
    return request_for(tmp_path_factory.mktemp("drills"))


def changed(record, path, value):
    """Return a copy with another value at a dotted path; ``...`` deletes a dictionary's key."""
    name, _, rest = path.partition(".")
    is_dict = isinstance(record, dict)
    if rest:
        value = changed(record[name] if is_dict else getattr(record, name), rest, value)
    if is_dict:
        return {key: it for key, it in (record | {name: value}).items() if it is not ...}
    if hasattr(record, "model_copy"):
        return record.model_copy(update={name: value})
    return replace(record, **{name: value})


def result_of(guard, request, changes):
    for path, value in changes.items():
        if callable(value):
            request = value(request)
        else:
            request = changed(request, path.replace("inventory.", "site.inventory.", 1), value)
    found = answer(guard, request)
    return f"passed: {found.because}" if found.refusal is None else f"refused: {found.refusal}"


def passes(because=""):
    return Ending(f"^passed...{because}...")


def refuses(text):
    return Ending(f"^refused...{text}...")


def consent(days):
    def change(request):
        today = datetime.fromtimestamp(request.site.clock.wall(), UTC).date()
        given = Consent(until=today + timedelta(days=days))
        return changed(request, "site.inventory.nodes.a1.may_break.power-cut", given)

    return {"": change}


def backup(age_s):
    found = observed(NewestFile(path="a", age_s=age_s))
    return {
        "inventory.backups.etc_pve.max_age": 2 * DAY_S,
        "": lambda it: under(it, backup=found),
    }


def window(left_s):
    opening = datetime.min.time()
    declared = {"days": ["mon"], "opens": opening, "closes": opening, "timezone": "UTC"}
    return {"inventory.window": SimpleNamespace(**declared, open_for_s=lambda _: left_s)}


BY_NAME = {"plan.parameters": {ONLY_BY_NAME: "it is slow"}, "terms.scenario": "test_a[b]"}
SWITCHED = {"plan.parameters": {SWITCHES: {"a1": "plug", "a2": "plug"}}}
UPS_DRILL = {"plan.fault": "ups-shutdown"}


def cold_start(a1, a2, **more):
    parameters = {"unwitnessed": {}, "back_on_by": {"a1": a1, "a2": a2}} | more
    down = {"plan.nodes_down": ("a1", "a2"), "plan.parameters": parameters}
    return {"plan.fault": "cold-start", **down}


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize(
    ("guard", "changes", "expected"),
    [
        ("armed", {"terms.armed": None, "terms.plan_only": True}, passes("add --arm lab")),
        ("armed", {"terms.armed": "other", "terms.plan_only": True}, refuses("names 'other'")),
        ("armed", {"terms.armed": None}, refuses("is not armed")),
        ("consent", consent(0), passes()),
        ("consent", consent(-1), refuses("expired")),
        ("consent", {"plan.consent_required_from": ("a1", "box")}, refuses("box has not opted in")),
        ("consent", BY_NAME, passes()),
        ("consent", {"terms.named": False}, passes()),
        ("consent", BY_NAME | {"terms.named": False}, Ending("it is slow...: -k test_a")),
        ("window", window(300), passes("open for another 5m00s")),
        ("window", window(299), refuses("closes in 4m59s")),
        ("blockers", {"gate": GateResult(passed_checks=2)}, passes("2 critical checks passed")),
        ("blockers", {"gate": GateResult(gaps=["no root"])}, passes("not checked...no root")),
        ("blockers", {"gate": GateResult(["a", "b", "c"])}, Ending("c\nto accept the risk...")),
        ("blockers", {"gate": GateResult([*"abcd"], ["gap"])}, Ending("c\nand 1 more...\n...")),
        ("etc-pve-backup", backup(2 * DAY_S), passes()),
        ("etc-pve-backup", backup(3 * DAY_S), refuses("3.0 days old (limit: 2.0)")),
        ("etc-pve-backup", backup(-CLOCKS_APART_S), passes("is 0.0s old")),
        ("etc-pve-backup", backup(-CLOCKS_APART_S - 1), refuses("in the future")),
        ("practised", SWITCHED, refuses("switch of a1, a2 cuts...test_power_cut[a1]")),
        ("practised", SWITCHED | {"terms.attended": True}, passes()),
        ("witness", UPS_DRILL, refuses("a1 might stay off")),
        ("witness", UPS_DRILL | {"terms.attended": True}, passes("can switch on a1")),
        ("witness", UPS_DRILL | {"inventory.rack": "pve"}, passes("practice machine")),
        ("witness", cold_start("timer", "timer"), passes("own timer")),
        ("witness", cold_start("timer", "command"), refuses(": a2 cannot be switched on")),
        ("witness", cold_start("timer", "command") | {"terms.attended": True}, passes("on a2")),
        ("witness", cold_start("timer", "timer", unwitnessed={"a1": "no way"}), "refused: no way"),
        (
            "witness",
            cold_start("timer", "timer", unwitnessed={"a1": "no way"}, **{SWITCHES: {"a2": "x"}}),
            "refused: no way",
        ),
    ],
)
def test_permission_guard_refuses_just_beyond_what_the_owner_allowed(
    power_cut, guard, changes, expected
):
    assert result_of(guard, power_cut, changes) == expected


def high_availability(*sids, free=None, guests=None, **fields):
    nodes = {name: MemoryCapacity(total=gib * GIB, used=0) for name, gib in (free or {}).items()}
    sizes = {sid: gib * GIB for sid, gib in (guests or {}).items()}
    told = {"memory": observed(ClusterMemory(nodes=nodes, guests=sizes))}
    return {"": lambda it: cluster(it, high_availability=managing(*sids, **fields), **told)}


def failover(free, **guests):
    return high_availability(*guests, free=free, guests=guests)


STOPPED = (
    HaManagedGuest(sid="a", node="a1", state="stopped"),
    HaManagedGuest(sid="b", node="a2", state="started"),
)


@pytest.mark.parametrize(
    ("guard", "changes", "expected"),
    [
        ("quorum", {"facts.proxmox_cluster": None}, refuses("whether the cluster has quorum")),
        ("quorum", {"facts.proxmox_cluster.quorate": UNREAD}, refuses("has quorum (...no answer)")),
        ("quorum", {"facts.proxmox_cluster.online": UNREAD}, refuses("has quorum (...no answer)")),
        ("quorum", {"facts.proxmox_cluster.quorate": observed(False)}, refuses("no quorum now")),
        (
            "quorum",
            {"facts.proxmox_cluster.online": observed(("a1",))},
            "refused: a2 is already offline",
        ),
        ("quorum", {"facts.proxmox_cluster.votes": UNREAD}, refuses("the cluster's votes")),
        ("quorum", {"facts.proxmox_cluster.quorum": UNREAD}, refuses("the cluster's votes")),
        ("quorum", {"facts.proxmox_cluster.votes": observed(1)}, passes("no other voting node")),
        ("quorum", {"facts.proxmox_cluster.votes": observed(2)}, refuses("1 of 3 members left")),
        ("quorum", {"facts.proxmox_cluster.votes": observed(4)}, passes("3 of 4 votes left")),
        ("survivor-memory", failover({"a2": 4}, a=4), passes()),
        ("survivor-memory", failover({"a2": 4, "a3": 2}, a=2, b=4), passes()),
        ("survivor-memory", failover({"a1": 9}, a=1), refuses("no node remains")),
        ("survivor-memory", high_availability(managed=STOPPED), passes("no guest fails over")),
        ("survivor-memory", failover({}, a=1) | cold_start("", ""), passes("no node is left")),
    ],
)
def test_cluster_guard_refuses_when_votes_or_memory_are_short_or_unknown(
    power_cut, guard, changes, expected
):
    assert result_of(guard, power_cut, changes) == expected


SHARE = {"host": "box", "path": "/mnt", "server": "a2", "export": "/a"}
MOUNTS = small_site(mounts={"m": SHARE}).mounts


def mounted(*answers):
    found = (Mount(source="a2:/a", target="/mnt", fstype="nfs4", answers=it) for it in answers)
    return {"inventory.mounts": MOUNTS, "facts.mounts": {"m": observed(tuple(found))}}


def maas(administrator):
    return {"facts.maas": SimpleNamespace(is_admin_key=administrator, racks=UNREAD)}


def never_down(*members):
    groups = {"g": {"any_of": members}}
    return {
        "inventory.mounts": MOUNTS,
        "inventory.never_down": small_site(mounts={"m": SHARE}, never_down=groups).never_down,
    }


def only_down(*names):
    return {"plan.nodes_down": (), "plan.blast_radius": names}


BOX_STOPPED = {"facts.guests.box.status": observed("stopped")}
NO_MARKER = {"": lambda request: drifted(request, CommandResult(0, "", ""))}
THIRD_NODE = {"inventory.nodes.a3": small_site().nodes["a2"]}
LEFT = {"site.deadmen": SimpleNamespace(traces=lambda host: ("old",) * (host == "box"))}


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize(
    ("guard", "changes", "expected"),
    [
        ("healthy", {"facts.hosts.a2": ...}, Ending("healthy: a2 was not inspected")),
        ("healthy", mounted(True), passes()),
        ("healthy", mounted(), refuses("is not mounted")),
        ("healthy", mounted(True, False), refuses("does not respond")),
        ("healthy", mounted() | {"facts.mounts": {}}, refuses("read (no data)")),
        ("healthy", mounted() | {"facts.mounts": {"m": UNREAD}}, refuses("read (no answer)")),
        ("healthy", maas(observed(True)), passes()),
        ("healthy", maas(UNREAD), refuses("the API of MAAS could not be read")),
        ("healthy", maas(UNREAD) | {"site.twin": True}, passes()),
        ("healthy", BOX_STOPPED | {"inventory.guests.box.running": False}, passes()),
        (
            "healthy",
            BOX_STOPPED | {"inventory.guests.dns1.running": False},
            Ending("box is stopped; ...(qm start 102 on a1...every healthy guest"),
        ),
        ("healthy", {"facts.guests.box": ...}, Ending("(no data)...(qm terminal...healthy guest")),
        ("healthy", {"facts.guests.box.status": UNREAD}, refuses("read (no answer)...terminal")),
        ("healthy", {"facts.guests.box.booted": UNREAD}, Ending("(no answer)...healthy guest")),
        ("healthy", {"facts.guests.box.booted": observed(False)}, refuses("healthy guest...agent")),
        ("guest-locks", {"facts.guests.box": ...}, refuses("box is locked (no data)")),
        ("guest-locks", {"facts.guests.box.config": UNREAD}, refuses("is locked (no answer)")),
        ("guest-identity", {"facts.guests.box": ...}, passes("2 checked")),
        ("guest-identity", {"facts.guests.box": ..., "plan.target": "box"}, refuses("(no data)")),
        ("leftovers", LEFT, Ending("^passed...timer on a1")),
        ("leftovers", LEFT | {"plan.undo_host": "box"}, refuses("on box: old; ...recover")),
        ("leftovers", LEFT | {"plan.undo_host": "box", "site.twin": True}, refuses("twin of box")),
        ("drift", NO_MARKER, passes("on a2")),
        ("drift", THIRD_NODE | NO_MARKER, passes("on a3")),
        ("never-down", never_down("mount/m") | only_down("a2"), refuses("every member")),
        ("never-down", never_down("mount/m") | only_down("box"), refuses("every member")),
        ("never-down", never_down("mount/m") | only_down("k1"), passes("1 declared")),
        ("never-down", never_down("dns/dns2") | only_down("dns/dns2"), refuses("every member")),
        (
            "storage",
            {
                "": lambda it: under(
                    it, arrays={"a1": observed(StorageHealth(damage=(), seen=("md0",)))}
                )
            },
            passes("a1: md0"),
        ),
    ],
)
def test_site_guard_refuses_when_something_is_unhealthy_or_unread(
    power_cut, guard, changes, expected
):
    assert result_of(guard, power_cut, changes) == expected


def fixed(name, result):
    return SimpleNamespace(name=name, refuse=lambda _: result)


def test_twin_drill_skips_the_guards_of_the_real_site_and_marks_its_refusals(power_cut):
    on_twins = at(power_cut, twin=True)
    assert {it.guard for it in run_guards(on_twins)} == {*guard_names()} - NOT_FOR_TWINS
    found = run_guards(on_twins, [fixed("healthy", "no"), fixed("drift", None)])
    assert [it.refusal for it in found] == [f"no{ON_TWINS}", None]


@pytest.mark.parametrize(
    ("name", "result", "simulated", "waived"),
    [
        ("armed", "no", True, IN_MEMORY),
        ("witness", PermissionRefusalMessage("no"), True, IN_MEMORY),
        ("armed", "no", False, None),
        ("armed", SafetyGuardApproval("yes"), True, None),
        ("healthy", "no", True, None),
    ],
)
def test_simulated_drill_ignores_only_refusals_that_ask_for_permission(
    power_cut, name, result, simulated, waived
):
    (found,) = run_guards(at(power_cut, simulated=simulated), [fixed(name, result)])
    assert found.waived == waived


@pytest.mark.parametrize(
    ("waived", "text"),
    [(None, "no"), ("known", "no (waived: known)"), (IN_MEMORY, Ending("a simulated drill)"))],
)
def test_refusal_is_shown_with_its_waiver(waived, text):
    assert SafetyGuardResult("a", "no", waived).display_text == text


def write_journals(drills, *journals):
    """Write one journal for each list of steps, oldest first; ``None`` is a damaged one."""
    clock = SimpleNamespace(wall=lambda: 10 * DAY_S, monotonic=lambda: 0)
    for number, steps in enumerate(journals):
        with closing(DrillJournal(drills / str(number), clock)) as journal:
            for step, data in steps or ():
                journal.write(step, **data)
        if steps is None:
            journal.path.write_text("damaged\n")


def drill(
    *more, site="lab", verdict="pass", fault="power-cut", switches=(("a1", "plug"),), **begin
):
    plan = {"fault": fault, "parameters": {SWITCHES: dict(switches)}}
    start = ("drill.begin", {"site": site, "scenario": "test", **begin})
    return [start, ("fault.planned", {"plan": plan}), *more, ("drill.end", {"verdict": verdict})]


@pytest.mark.parametrize(
    ("behind_s", "is_refused"), [(TOLERATED_S, False), (TOLERATED_S + 1, True)]
)
def test_clock_may_be_behind_the_newest_journal_by_one_day(tmp_path, behind_s, is_refused):
    write_journals(tmp_path, drill(), None)
    refusal = clock_is_behind(tmp_path, 10 * DAY_S - behind_s)
    assert (f"{tmp_path}/0/journal.jsonl" in (refusal or "")) is is_refused


@pytest.mark.parametrize(
    ("journals", "count"),
    [
        ([drill()] * 4, 3),
        ([drill(), None, drill()[:1], drill(verdict="fail"), drill()], 2),
        ([drill(site="other"), drill(scenario="other"), drill(unattended=True)], 0),
        ([drill(unwatched=True), drill()], 1),
        ([drill(("drill.end", {"verdict": "fail"}))], 1),
    ],
)
def test_only_watched_passes_of_the_same_scenario_count_as_practice(tmp_path, journals, count):
    write_journals(tmp_path, *journals)
    assert count_watched_passes(tmp_path, "lab", "test") == count


def test_scenario_with_any_parameters_is_still_the_same_function(tmp_path):
    write_journals(tmp_path, drill(scenario="test[web]"), drill(scenario="other[db]"))
    journals = journals_of_scenario(tmp_path, "lab", "test[db]", any_parameters=True)
    assert [begin.scenario for _, begin in journals] == ["test[web]"]


def test_follow_up_that_renews_no_lease_needs_only_its_own_consent(tmp_path):
    request = request_for(tmp_path)
    assert not answer("consent", request.for_follow_up(request.plan)).refusal


OTHER_PLUG = [("a1", "other")]
FOLLOW_UP = ("fault.planned", {"plan": {"fault": "reboot"}})


@pytest.mark.parametrize(
    ("journals", "is_proven"),
    [
        ([drill(), None, drill(site="other", switches=OTHER_PLUG), drill(switches=())], True),
        ([drill(), drill(verdict="fail"), drill(fault="cold-start")], True),
        ([drill(verdict="fail")], False),
        ([drill(FOLLOW_UP)], False),
        ([drill(), drill(switches=OTHER_PLUG)], False),
        ([drill(), drill(("fault.inactive", {}))], False),
        ([drill(), drill(("judgement", {"name": EngineVerdictReason.NOT_REVERTED}))], False),
        ([drill(), [drill()[0], FOLLOW_UP, drill(switches=OTHER_PLUG)[1]]], False),
    ],
)
def test_switch_is_proven_by_a_passed_power_cut_until_a_later_drill_casts_doubt(
    tmp_path, journals, is_proven
):
    write_journals(tmp_path, *journals)
    assert is_switch_proven(tmp_path, "lab", "a1", "plug") is is_proven


def test_affected_nodes_include_the_node_of_the_undo_host(power_cut):
    assert planned(power_cut, undo_host="k1").affected_nodes == ("a1", "a2")


def route(network, gateway):
    return LocalRoute(network=network, gateway=gateway, metric=0)


def this_machine(*routes, **changes):
    return {"": lambda it: under(it, **machine(routes=(*routes, *HERE.routes), **changes))}


def switch(host, timer="command", **declared):
    """Put a1 behind a switch at ``host``, after a2 behind one with a timer."""
    device = SimpleNamespace(**{"hosts": (host,), "reached_through": None} | declared)
    back_on_by = {"a2": "timer", "a1": timer}
    return {
        **{f"inventory.nodes.{it}.power_switch": device for it in back_on_by},
        "plan.parameters": {SWITCHES: back_on_by, "back_on_by": back_on_by},
    }


def floating(*holders):
    address = SimpleNamespace(address=ip_address("10.0.0.50"), held_by=holders)
    return {"inventory.virtual_addresses": {"v": address}}


def jump(*addresses):
    return {"inventory.ssh": small_site(ssh={"jump": [{"address": it} for it in addresses]}).ssh}


BOX, HOME = "10.0.0.102", this_machine()
ALIAS = {"inventory.guests.box.names": ("plug.example",)}
RECORD = {"inventory.dns.names": {"plug.example": SimpleNamespace(addresses=[ip_address(BOX)])}}


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        (this_machine(route("10.0.0.104/32", BOX)), refuses("route to k1 leads through box")),
        (this_machine(route("10.0.0.212/32", BOX)), refuses("route to the BMC of a2")),
        (
            this_machine(route("10.9.0.1/32", BOX)) | jump("10.9.0.1", "10.9.0.2"),
            refuses("jump host of a1"),
        ),
        (this_machine(route("10.9.0.2/32", BOX)) | jump("10.9.0.1", "10.9.0.2"), passes()),
        (HOME | switch("10.0.0.40"), passes()),
        (HOME | switch(BOX, "timer"), passes()),
        (HOME | switch(BOX), refuses("switch of a1 has no timer and is reached through box,")),
        (HOME | switch(BOX, reached_through=("k1", "dns1")), refuses("through dns1,")),
        (HOME | switch("Box.local."), refuses("through box,")),
        (HOME | switch("plug.example"), passes()),
        (HOME | switch("plug.example") | ALIAS, refuses("through box,")),
        (HOME | switch("plug.example") | RECORD, refuses("through box,")),
        (HOME | switch("10.0.0.50") | floating("box", "dns1"), refuses("through box, dns1,")),
        (HOME | switch("10.0.0.50") | floating("a1", "box", "dns1"), refuses("through a1, box")),
        (HOME | switch("10.0.0.50") | floating("box", "k1"), passes()),
        (HOME | switch("10.0.0.40") | floating("box"), passes()),
        (this_machine(route("10.9.0.0/24", BOX)) | switch("10.9.0.1"), refuses("the gateway box")),
        (this_machine(resolvers=[BOX]) | switch("plug"), refuses("the name server that resolves")),
        (this_machine(resolvers=["fe80::1", "::1", "x"]) | switch("plug"), refuses("name server")),
        (this_machine(resolvers=["169.254.0.1"]) | switch("plug"), passes()),
        (this_machine(resolvers=["2001:db8::1"]) | switch("plug"), passes()),
        (this_machine(resolvers=[]) | switch("localhost"), passes()),
        (this_machine(resolvers=[]) | switch("10.0.0.40"), passes()),
    ],
)
def test_drill_is_refused_when_a_host_or_untimed_switch_is_reached_through_what_goes_down(
    power_cut, changes, expected
):
    assert result_of("own-path", power_cut, changes) == expected


def undeclared(node="a1", **changes):
    """Add the guest 900 to a node, with the facts of a healthy one except for ``changes``."""
    guest = ActiveUndeclaredGuest(id=900, name="extra", kind="qemu", address="10.0.0.90")
    usual = {"node": observed(node), "config": observed({"net0": "virtio=BC:24:11:00:00:90"})}

    def add(request):
        facts = request.facts.guests["box"].model_copy(update=usual | changes)
        return changed(request, "facts.undeclared_guests", {f"{node}/900": facts})

    return {
        "facts.undeclared_at_start": UndeclaredSiteWorkloads(
            hosts={node: UndeclaredHostWorkloads(guests=(guest,))}
        ),
        "": add,
    }


def census_gap(host, fix=""):
    return {
        "facts.undeclared_at_start": UndeclaredSiteWorkloads(
            hosts={host: UndeclaredHostWorkloads(gaps=(FindingRootCause(host, "no list", fix),))}
        )
    }


def undeclared_mount(seen):
    return {
        "facts.undeclared_at_start": UndeclaredSiteWorkloads(),
        "facts.undeclared_mounts": {"a1": seen},
    }


LOCKED = observed({"lock": "backup"})
TOLERATED = {"inventory.tolerate": [Tolerance(path="undeclared/a1", reason="a", until=date.max)]}


@pytest.mark.parametrize(
    ("guard", "changes", "expected"),
    [
        ("healthy", undeclared(), passes()),
        ("healthy", undeclared(status=UNREAD), refuses("guest 900 on a1 could not be read")),
        ("healthy", undeclared(status=observed("paused")), refuses("paused...undeclared/a1/900")),
        ("healthy", undeclared(status=observed("paused")) | TOLERATED, passes()),
        ("healthy", undeclared(booted=observed(False)), refuses("has not booted")),
        ("healthy", undeclared(booted=observed(False), config=UNREAD), passes()),
        ("healthy", undeclared(booted=UNREAD), passes()),
        ("healthy", undeclared_mount(observed({"/a": AVAILABLE})), passes()),
        ("healthy", undeclared_mount(observed({"/a": "stale"})), refuses("/a on a1 is stale")),
        ("healthy", undeclared_mount(UNREAD), passes()),
        ("healthy", census_gap("a1"), Ending("^refused...no list")),
        ("healthy", census_gap("box", "log in"), refuses("no list (log in)")),
        ("healthy", census_gap("a2"), passes()),
        ("guest-locks", undeclared(), passes("3 checked")),
        ("guest-locks", undeclared(config=LOCKED), refuses("extra is locked...unlock 900")),
        ("guest-locks", undeclared("a2", config=LOCKED), passes("2 checked")),
        (
            "guest-locks",
            undeclared(config=LOCKED) | {"facts.undeclared_at_start": None},
            passes("2 checked"),
        ),
        (
            "own-path",
            undeclared("a2") | {"x": this_machine(route("10.0.0.90/32", BOX))[""]},
            passes(),
        ),
    ],
)
def test_guards_see_the_guests_and_mounts_that_the_inventory_omits(
    power_cut, guard, changes, expected
):
    assert result_of(guard, power_cut, changes) == expected


BOX_WITHOUT_LOGIN = {"inventory.guests.box.ssh": False}
FROM_NAS = {"inventory.mounts.m.server": "nas"}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, refuses("mounts on box could not be read")),
        ({"inventory.guests.box.running": False}, passes("/mnt on a1")),
        (BOX_WITHOUT_LOGIN, passes("/mnt on a1")),
        ({"inventory.guests.box.running": False} | mounted(True), passes("respond: /mnt on a1;")),
        (BOX_WITHOUT_LOGIN | mounted(True), passes("respond: /mnt on a1;")),
        (BOX_WITHOUT_LOGIN | mounted(True) | FROM_NAS, passes("/mnt on a1, /mnt on box;")),
        (
            BOX_WITHOUT_LOGIN | mounted(True, False) | FROM_NAS,
            refuses("nas do not respond: /mnt on box"),
        ),
        (BOX_WITHOUT_LOGIN | mounted() | FROM_NAS | {"facts.mounts": {}}, refuses("(no data)")),
    ],
)
def test_nas_without_a_login_is_judged_only_from_running_clients_with_a_login(
    power_cut, changes, expected
):
    nas = small_site(nodes={"nas": {"address": "10.0.0.9", "role": "nas", "ssh": "none"}}, **BARE)
    share = Mount(source="10.0.0.9:/a", target="/mnt", fstype="nfs4", answers=True)
    served = {
        "inventory.nodes.nas": nas.nodes["nas"],
        "facts.hosts.nas": power_cut.facts.hosts["a2"],
        "facts.hosts.a1.mounts": observed((share,)),
        "": lambda it: under(it, mounted={"box": UNREAD}),
    }
    assert result_of("healthy", power_cut, served | changes) == expected


def behind(address, carried_by=None):
    """Reach every host through a jump host, which a node may run as an undeclared guest."""

    def hosted_addresses(hosts, addresses):
        return {it: observed(tuple(addresses) * (it == carried_by)) for it in hosts}

    circumstances = SimpleNamespace(
        describe_local_machine=lambda: observed(HERE),
        login_sources=lambda _: {},
        hosted_addresses=hosted_addresses,
    )
    return jump(address) | {"site.circumstances": circumstances}


NETWORK_FAULT = only_down() | {"plan.target": "a2"}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        (behind("10.0.0.12"), passes()),
        (behind("10.0.0.12") | NETWORK_FAULT, refuses("a2 goes down, and is the jump host")),
        (behind("10.0.0.12") | NETWORK_FAULT | {"plan.needs_out_of_band": False}, passes()),
        (behind("10.0.0.77", "a1"), refuses("is or runs the jump host (10.0.0.77)")),
        (behind("10.0.0.77", "a2"), passes()),
        (behind("127.0.0.1", "a1"), passes()),
        (behind("home.example.net", "a1"), passes()),
        (
            jump("10.0.0.77")
            | only_down()
            | {"plan.needs_out_of_band": False, "": lambda it: under(it, sources={"a1": UNREAD})},
            passes(),
        ),
    ],
)
def test_jump_host_matters_only_if_the_fault_takes_it_down_or_cuts_it_off(
    power_cut, changes, expected
):
    assert result_of("own-path", power_cut, changes) == expected


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"inventory.nodes.a1.out_of_band": None}, passes()),
        ({"inventory.nodes.a1.power_switch": "plug"}, passes()),
        (
            {"inventory.nodes.a1.power_switch": "plug", "inventory.nodes.a1.out_of_band": None},
            refuses("declares no BMC"),
        ),
    ],
)
def test_power_switch_alone_does_not_count_as_a_bmc(power_cut, changes, expected):
    power = SimpleNamespace(supports=lambda _: True, state=lambda _: "on")
    assert result_of("out-of-band", power_cut, changes | {"site.power": power}) == expected


@pytest.mark.parametrize(
    ("host", "name"),
    [("a2", "ups@10.0.0.12"), ("k1", "ups@10.0.0.104"), ("fd00::1", "ups@[fd00::1]")],
)
def test_ups_without_a_login_is_queried_from_a_secondary_by_address(power_cut, host, name):
    supply = SimpleNamespace(host=host, name="ups", feeds=(), secondaries=("a1",))
    inventory = SimpleNamespace(
        supplies={"rack": supply},
        nodes=power_cut.site.inventory.nodes,
        guests=power_cut.site.inventory.guests,
        ssh_of=lambda it: "login" if it == "a1" else None,
    )
    circumstances = SimpleNamespace(ups_status=lambda *it: observed(f"OL {' '.join(it)}"))
    request = at(power_cut, inventory=inventory, circumstances=circumstances)
    assert answer("ups", request).because == Ending(f"OL a1 {name}")
