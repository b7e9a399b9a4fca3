"""A lease renewed: what the guest shows, what its hypervisor sees, and what proves nothing."""

import json
import re
import subprocess
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.lease_renewal import (
    FOR_EVER,
    LOOK,
    DhcpRenewalFault,
    HostDhcpLease,
    read_current_lease,
    renew_all_leases,
    renew_lease,
)
from blackstart.drills.faults.registry import reverter_of
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected, Unreachable
from blackstart.model.snapshots.facts import GuestFacts, Observed
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.hosts.scripted_runner import Rule, Scripted
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

MAC, HOME, AWAY = "bc:24:11:00:00:02", "10.0.0.102", "10.0.0.222"
CLIENT = "systemd-networkd.service"
VIRTUAL = (
    f'"addr_info": [{{"family": "inet", "local": "10.0.0.9", "valid_life_time": {FOR_EVER}}}, '
    '{"family": "inet6"'
)
"""What keepalived adds to a card, before its other addresses."""
GONE = Unreachable("box: no route to host")
Interfaces = Observed[dict[str, tuple[str, ...]]]


def shown(left_s: int, uptime_s: float, address: str | None = HOME, mac: str = MAC) -> str:
    """As ``ip -j address show`` has it, and the uptime."""
    held = {"family": "inet", "local": address, "valid_life_time": left_s}
    link = {"family": "inet6", "local": "fe80::1", "valid_life_time": FOR_EVER}
    card = {"ifname": "eth0", "address": mac, "addr_info": [link, *([held] if address else [])]}
    return json.dumps([{"ifname": "lo", "addr_info": []}, card]) + f"\n{uptime_s:.2f}\n"


class Outside:
    """A hypervisor's API that shows box with these interfaces."""

    def __init__(self) -> None:
        self.interfaces: Interfaces = lost(error="agent silent")

    def observe(self) -> Mapping[str, GuestFacts]:
        nothing = lost()
        return {
            "box": GuestFacts(
                node=nothing,
                status=nothing,
                onboot=nothing,
                config=nothing,
                booted=nothing,
                interfaces=self.interfaces,
            )
        }


def rules(**changes: Rule) -> dict[str, Rule]:
    known: dict[str, Rule] = {
        "networkctl renew eth0": shown(90, 1000),
        "restart --no-block": shown(90, 1000),
        "networkctl --no-legend list eth0": 0,
        "ip -j address": shown(100, 990),
        f"is-active --quiet '{CLIENT}'": 0,
        "is-active": 3,
        "InvocationID": "aaa\n",
    }
    names = {"renew": "networkctl renew eth0", "lease": "ip -j address", "id": "InvocationID"}
    return known | {names[name]: rule for name, rule in changes.items()}


def site_with(**changes: Rule) -> tuple[SiteDrivers, Scripted, Outside]:
    shell, outside = Scripted(rules(**changes)), Outside()
    site = replace(site_of(SimulatedSiteState(small_site())), runner=shell, guests=outside)  # type: ignore[arg-type]
    return site, shell, outside


def injected(**changes: Rule) -> tuple[SiteDrivers, Scripted, Outside, FaultPlan, DhcpRenewalFault]:
    site, shell, outside = site_with(**changes)
    fault = renew_lease("box")
    plan = fault.plan(site)
    fault.inject(site, plan)
    return site, shell, outside, plan, fault


class TestPlan:
    """What is remembered, and what refuses."""

    def test_dhcp_renewal_plan_records_the_client_unit_the_address_and_the_lease_expiry(
        self,
    ) -> None:
        site, _, _ = site_with()
        plan = renew_lease("box").plan(site)
        assert plan.state_before == {"invocation": "aaa", "address": HOME, "ends_at": 1090.0}
        assert plan.parameters["unit"] == CLIENT
        assert plan.waits_for_subjects == ()
        assert plan.undo == ()

    def test_dhcp_renewal_plan_depends_on_the_declared_dhcp_server_and_uses_its_time_limit(
        self,
    ) -> None:
        site, _, _ = site_with()
        dhcp = {"lan": {"address": "10.0.0.9", "interface": "eno1", "budget": "90s"}}
        plan = renew_lease("box").plan(replace(site, inventory=small_site(dhcp=dhcp)))
        assert (plan.waits_for_subjects, plan.parameters["bound_s"]) == (("dhcp/lan",), 90.0)

    @pytest.mark.parametrize(
        ("lease", "said"),
        [
            (shown(FOR_EVER, 990), "has no DHCP lease to renew"),
            (shown(100, 990, None), "has no DHCP lease to renew"),
            (shown(100, 990, mac="bc:24:11:ff:ff:ff"), "has no DHCP lease to renew"),
            ("command not found", "could not be read"),
            ("[]\n", "could not be read"),
            (f'[{{"address": "{MAC}"}}]\n990.0\n', "could not be read"),
        ],
    )
    def test_dhcp_renewal_fault_rejects_a_guest_without_a_dhcp_lease(
        self, lease: str, said: str
    ) -> None:
        site, _, _ = site_with(lease=lease)
        with pytest.raises(Rejected, match=said):
            renew_lease("box").plan(site)

    def test_dhcp_renewal_fault_rejects_a_guest_without_ssh(self) -> None:
        site, _, _ = site_with()
        with pytest.raises(Rejected, match="set `ssh: true`"):
            renew_lease("dns1").plan(site)

    def test_site_wide_dhcp_renewal_selects_only_running_guests_that_opted_in(self) -> None:
        guests = small_site().guests
        willing = guests["box"].model_copy(
            update={"may_break": {"lease-renewal": {"until": "2099-12-31"}}}
        )
        off = willing.model_copy(update={"running": False})
        inventory = small_site().model_copy(
            update={"guests": {**guests, "box": willing, "k1": off}}
        )
        assert renew_all_leases(small_site()) == ()
        assert [fault.target for fault in renew_all_leases(inventory)] == ["box"]


class TestProof:
    """A lease that ends later, of a client that was started anew."""

    def test_dhcp_renewal_is_confirmed_when_ip_address_shows_a_later_lease_expiry(self) -> None:
        site, shell, _, plan, fault = injected()
        shell.rules["ip -j address"] = shown(118, 1003)
        proof = fault.prove_active(site, plan)
        assert proof.holds
        assert proof.detail == f"box renewed its lease: {HOME} for 118 s ({CLIENT})"

    def test_dhcp_renewal_reads_the_old_lease_and_renews_it_in_one_shell_command(self) -> None:
        _, shell, _, _, _ = injected()
        sent = [line for _, line in shell.asked if "renew" in line or "restart" in line]
        assert sent == [f"{LOOK} && networkctl renew eth0"]

    def test_dhcp_renewal_ignores_a_dropped_ssh_connection_but_raises_when_the_command_fails(
        self,
    ) -> None:
        injected(renew=GONE)
        with pytest.raises(Rejected, match="renew the DHCP lease failed: refused"):
            injected(renew=1)

    def test_dhcp_renewal_is_not_confirmed_when_the_lease_predates_the_renew_command(self) -> None:
        """It ends later than in the plan, and not later than when the client was asked."""
        site, shell, _, plan, fault = injected(renew=shown(120, 1000))
        shell.rules["ip -j address"] = shown(115, 1005)
        proof = fault.prove_active(site, plan)
        assert not proof.holds
        assert "still has its old lease" in proof.detail

    @pytest.mark.parametrize(
        ("changes", "said"),
        [
            ({"ip -j address": shown(118, 1003, None)}, "has no lease yet"),
            ({"ip -j address": GONE}, "no route to host"),
        ],
    )
    def test_dhcp_renewal_is_not_confirmed_when_no_new_lease_is_seen_within_120_seconds(
        self, changes: dict[str, Rule], said: str
    ) -> None:
        site, shell, _, plan, fault = injected()
        shell.rules |= {"ip -j address": shown(118, 1003), **changes}
        proof = fault.prove_active(site, plan)
        assert not proof.holds
        assert "no new DHCP lease within 120 s" in proof.detail
        assert said in proof.detail

    @pytest.mark.parametrize(
        ("addresses", "said"),
        [((AWAY,), f"has {AWAY} (read)"), ((), "has no address (read) after 120 s")],
    )
    def test_dhcp_renewal_is_confirmed_when_the_hypervisor_sees_the_guest_address_change(
        self, addresses: tuple[str, ...], said: str
    ) -> None:
        site, shell, outside, plan, fault = injected()
        shell.rules |= {"ip -j address": GONE, "InvocationID": GONE}
        outside.interfaces = seen({MAC.upper(): addresses})
        proof = fault.prove_active(site, plan)
        assert proof.holds
        assert proof.detail == f"box requested a new lease and now {said}"

    @pytest.mark.parametrize("interfaces", [seen({MAC: (HOME,)}), lost(error="agent silent")])
    def test_dhcp_renewal_of_an_unreachable_guest_is_not_confirmed_without_an_address_change(
        self, interfaces: Interfaces
    ) -> None:
        site, shell, outside, plan, fault = injected()
        shell.rules |= {"ip -j address": GONE, "InvocationID": GONE}
        outside.interfaces = interfaces
        assert not fault.prove_active(site, plan).holds


class TestClients:
    """Each is asked in its own way, and none of others' settings is lost."""

    def client(self, unit: str, **rules: Rule) -> tuple[SiteDrivers, Scripted]:
        site, shell, _ = site_with()
        own: dict[str, Rule] = {
            f"is-active --quiet '{unit}'": 0,
            "ip -4 rule": rules.get("foreign", ""),
            "networkctl --no-legend list eth0": rules.get("managed", 1),
            "dhcpcd --renew eth0": shown(90, 1000),
            "ip -j address": rules.get("lease", shown(100, 990)),
        }
        shell.rules = own | shell.rules | own  # the first rule that fits answers
        return site, shell

    @pytest.mark.parametrize(
        ("unit", "command"),
        [
            ("dhcpcd.service", "dhcpcd --renew eth0"),
            ("guest-network.service", "systemctl restart --no-block 'guest-network.service'"),
            ("NetworkManager.service", "systemctl restart --no-block 'NetworkManager.service'"),
            ("networking.service", "systemctl restart --no-block 'networking.service'"),
        ],
    )
    def test_dhcp_renewal_uses_the_renew_command_of_the_active_dhcp_client(
        self, unit: str, command: str
    ) -> None:
        """systemd-networkd is active beside each of them, and does not have the card."""
        site, shell = self.client(unit)
        fault = renew_lease("box")
        plan = fault.plan(site)
        fault.inject(site, plan)
        assert shell.asked[-1] == ("box", f"{LOOK} && {command}")
        assert any(command.partition("'")[0] in line for line in plan.manual_undo_commands)

    def test_dhcp_renewal_by_service_restart_is_confirmed_only_by_a_new_systemd_invocation_id(
        self,
    ) -> None:
        site, shell = self.client("guest-network.service")
        fault = renew_lease("box")
        plan = fault.plan(site)
        fault.inject(site, plan)
        shell.rules["ip -j address"] = shown(118, 1003)
        proof = fault.prove_active(site, plan)
        assert (proof.holds, "invocation id is still aaa" in proof.detail) == (False, True)
        shell.rules["InvocationID"] = "bbb\n"
        assert fault.prove_active(site, plan).holds

    @pytest.mark.parametrize(
        "rules",
        [
            {"foreign": "32000:  from 10.9.0.0/24 lookup 9\n"},
            {"foreign": "10.9.0.0/24 via 10.0.0.7 dev eth0 proto bird metric 32\n"},
            {"foreign": 1},
            {"lease": shown(100, 990).replace('"addr_info": [{"family": "inet6"', VIRTUAL)},
        ],
    )
    def test_dhcp_renewal_is_rejected_when_restarting_ifupdown_would_drop_extra_routes(
        self, rules: dict[str, Rule]
    ) -> None:
        site, _ = self.client("networking.service", **rules)
        with pytest.raises(Rejected, match="would lose these settings"):
            renew_lease("box").plan(site)

    def test_dhcp_renewal_with_networkd_is_allowed_on_an_interface_with_a_virtual_ip(self) -> None:
        lease = shown(100, 990).replace('"addr_info": [{"family": "inet6"', VIRTUAL)
        site, _, _ = site_with(lease=lease)
        assert renew_lease("box").plan(site).parameters["command"] == "networkctl renew eth0"


class TestEnd:
    """It heals by itself, at whatever address."""

    @pytest.mark.parametrize(
        ("changes", "interfaces", "holds"),
        [
            ({}, lost(), True),
            ({"is-active": 3}, seen({MAC: (HOME,)}), False),
            ({"lease": shown(1, 1, None)}, seen({MAC: (HOME,)}), False),
            ({"lease": GONE}, seen({MAC: (AWAY,)}), True),
            ({"lease": GONE}, seen({MAC: ()}), False),
            ({"lease": GONE}, lost(error="agent silent"), False),
        ],
    )
    def test_guest_recovers_from_dhcp_renewal_when_it_has_a_lease_or_its_hypervisor_sees_its_ip(
        self, changes: dict[str, Any], interfaces: Interfaces, holds: bool
    ) -> None:
        site, shell, outside, plan, _ = injected()
        if "is-active" in changes:
            shell.rules[f"is-active --quiet '{CLIENT}'"] = 3
        if "lease" in changes:
            shell.rules["ip -j address"] = changes["lease"]
        outside.interfaces = interfaces
        assert reverter_of(plan).prove_reverted(site, plan).holds is holds


def test_dhcp_lease_parser_accepts_the_output_of_the_real_ip_command() -> None:
    """Through a real shell; a machine without ip(8) has no such guest either."""
    done = subprocess.run(
        ["/bin/sh", "-c", LOOK], capture_output=True, text=True, timeout=10, check=False
    )
    if done.returncode == 127 or "not found" in done.stderr:
        pytest.skip("there is no ip(8) here")
    cards = json.loads(done.stdout.rpartition("\n")[0].rpartition("\n")[0])
    macs = [card["address"] for card in cards if "address" in card and card.get("addr_info")]
    assert re.fullmatch(r"\d+\.\d+", done.stdout.strip().rpartition("\n")[2])
    site, _, _ = site_with(lease=done.stdout)
    for mac in macs:
        guest = site.inventory.guests["box"].model_copy(update={"mac": mac})
        guests = {**site.inventory.guests, "box": guest}
        inventory = site.inventory.model_copy(update={"guests": guests})
        held: HostDhcpLease | None = read_current_lease(replace(site, inventory=inventory), "box")
        assert held is None or isinstance(held, HostDhcpLease)
