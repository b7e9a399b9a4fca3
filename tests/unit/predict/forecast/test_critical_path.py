"""The longest chain, and proposals: each is held against a drill after the change."""

import re
from dataclasses import replace

import pytest

from blackstart.model.site.inventory import Inventory
from blackstart.predict.forecast.critical_path import longest_chain, suggest_speedups
from blackstart.predict.forecast.model import ForecastOperation
from blackstart.predict.forecast.predict import forecast
from tests.support.sites import graph_sites
from tests.support.sites.outages import (
    COLD_START,
    REBOOT,
    SITE,
    at,
    drill,
    journal_of_maas,
    journal_of_pve1,
    sources,
    thin,
    with_startup,
)

DNS_LATE = with_startup(vault="order=1,up=120", maas="order=2,up=30")
LONG_DELAY = with_startup(maas="order=1,up=180")


def drilled(given, **how):
    return sources(given, [drill(REBOOT, given, **how)] * 3)


def proposal(known, kind, occasion=REBOOT):
    return next((it for it in suggest_speedups(known, occasion) if it.kind == kind), None)


def applied(given, command):
    """The site after ``qm set ID --startup TEXT``, one or several."""
    names = {str(guest.vmid): name for name, guest in given.inventory.guests.items()}
    each = [re.fullmatch(r"qm set (\d+) --startup (\S+)", it) for it in command.split(" && ")]
    return with_startup(given, **{names[it[1]]: it[2] for it in each})


def test_critical_path_names_the_start_delay_behind_the_slowest_recovery():
    known = drilled(DNS_LATE)
    chain = longest_chain(known, REBOOT, "dns/maas")
    assert str(chain) == (
        "dns/maas is down for 3m37s, including 2m00s because maas starts after vault "
        "(`startup: order=1,up=120`)"
    )
    assert sum(step.seconds for step in chain.steps) == pytest.approx(chain.away_s, abs=0.5)
    assert chain.steps[0].what == "while pve1 shuts down"
    longest = max(forecast(known, REBOOT).returns, key=lambda it: it.likely_downtime_s)
    assert longest_chain(known, REBOOT).subject == longest.subject == "service/app2"


def test_no_critical_path_or_speedup_is_suggested_without_measured_boot_times():
    assert longest_chain(sources(DNS_LATE), REBOOT) is None
    assert suggest_speedups(sources(DNS_LATE), REBOOT) == ()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "occasion", [REBOOT, COLD_START, ForecastOperation(fault="upgrade")], ids=lambda it: it.fault
)
def test_no_startup_change_is_suggested_for_a_site_that_already_boots_efficiently(occasion):
    known = sources(SITE, [drill(REBOOT), drill(COLD_START)] * 3, pve1=journal_of_pve1())
    assert suggest_speedups(known, occasion) == ()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("kind", "given", "deaf", "command"),
    [
        ("start-delay", LONG_DELAY, "", r"qm set 100 --startup order=1,up=\d\d"),
        ("start-order", DNS_LATE, "", "qm set 100 --startup order=0,up=30"),
        (
            "start-order",
            with_startup(vault="order=0,up=120", maas="order=2,up=30"),
            "",
            "qm set 100 --startup order=0,up=30",
        ),
        ("stop-timeout", SITE, "vault", "qm set 106 --startup order=7,down=30"),
    ],
)
def test_applying_a_suggested_startup_change_shortens_recovery_by_the_predicted_time(
    kind, given, deaf, command
):
    made = proposal(drilled(given, deaf=deaf), kind)
    assert re.fullmatch(command, made.command)
    assert made.host == "pve1"
    changed = applied(given, made.command)
    before, after = (drill(REBOOT, it, deaf=deaf).measured.seen for it in (given, changed))
    assert made.gain_s > 100
    for name in before:
        gain_s = made.helps.get(name, 0) - made.delays.get(name, 0)
        assert gain_s == pytest.approx(
            before[name].recovery_midpoint_s - after[name].recovery_midpoint_s, abs=3
        ), name
    assert applied(changed, made.undo).facts == given.facts
    assert proposal(drilled(changed, deaf=deaf), kind) is None


def test_suggested_shorter_start_delay_is_still_longer_than_the_guest_takes_to_boot():
    up_s = int(proposal(drilled(LONG_DELAY), "start-delay").command.rpartition("=")[2])
    assert up_s > 16 + 6


def test_suggested_startup_change_never_starts_a_guest_before_its_nas_storage():
    def on_the_nas(given, guest):
        return graph_sites.with_guest(given, guest, scsi0="nas-vms:1/disk.raw,size=8G")

    assert proposal(drilled(on_the_nas(LONG_DELAY, "vault")), "start-delay") is None
    assert proposal(drilled(on_the_nas(DNS_LATE, "maas")), "start-order") is None
    assert suggest_speedups(drilled(thin(DNS_LATE)), REBOOT) == (), "its stores are not known"
    awaited = graph_sites.with_fstab(
        on_the_nas(LONG_DELAY, "vault"), pve1=graph_sites.fstab(graph_sites.PLAIN)
    )
    assert proposal(drilled(awaited), "start-delay") is not None


def test_suggested_start_order_never_moves_a_guest_ahead_of_one_that_serves_storage():
    vault = str(SITE.inventory.guests["vault"].address)
    serving = graph_sites.with_fstab(DNS_LATE, pve2=graph_sites.fstab(graph_sites.NOFAIL, vault))
    assert proposal(drilled(serving), "start-order") is None


def test_suggested_startup_changes_for_incus_use_boot_autostart_settings():
    document = graph_sites.document(10, 2)
    del document["proxmox"]
    for node in ("pve1", "pve2"):
        document["nodes"][node]["api"] = "incus"
    for guest in document["guests"].values():
        del guest["vmid"]
    given = replace(SITE, inventory=Inventory.model_validate(document))
    first = {"boot.autostart.priority": "9", "boot.autostart.delay": "120"}
    given = graph_sites.with_guest(given, "docker1", **{"boot.autostart.priority": "-1"})
    given = graph_sites.with_guest(given, "vault", **first)
    given = graph_sites.with_guest(given, "maas", **{"boot.autostart.delay": "200"})
    known = sources(given, pve1=journal_of_pve1(), maas=journal_of_maas())
    order, delay = (proposal(known, kind) for kind in ("start-order", "start-delay"))
    assert order.command == "incus config set maas boot.autostart.priority=10"
    assert order.undo == "incus config unset maas boot.autostart.priority"
    assert re.fullmatch(r"incus config set maas boot.autostart.delay=\d\d", delay.command)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "units",
    [
        {"systemd-networkd-wait-online.service": at(130, 10)},
        {"systemd-networkd.service": at(10), "network-online.target": at(130)},
    ],
    ids=["succeeds late", "times out"],
)
def test_suggested_fix_for_slow_networkd_wait_online_waits_only_for_the_node_ip(units):
    def made(given=SITE, waits_s=120):
        known = sources(given, pve1=journal_of_pve1(4, waits_s, **units), maas=journal_of_maas())
        return proposal(known, "slow-unit")

    assert made().gain_s == pytest.approx(117, abs=1)
    assert made(waits_s=0) is None, "the guests did not wait for it"
    assert (
        made(graph_sites.with_fstab(SITE, pve1=graph_sites.fstab(graph_sites.NOFAIL, "192.0.2.9")))
        is None
    )
    assert "wait only for 10.0.0.11" in made().text
    assert (made().command, made().undo) == ("", "")
