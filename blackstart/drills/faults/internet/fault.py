"""Cut a host and its containers off from the internet, or a guest at its hypervisor.

A cut at the hypervisor needs a Linux bridge. With Open vSwitch, macvtap or a passed-through NIC,
the rules see no packet, and the drill is unproven.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import filterfalse

from blackstart.drills.faults.base import (
    INTERNET_CUT,
    NOTICES,
    FaultConfirmation,
    FaultPlan,
    poll_until_proven,
)
from blackstart.drills.faults.internet.network import (
    RESOLVE,
    ROUTE_TO,
    SURVEY,
    HostNetwork,
    route_to,
)
from blackstart.drills.faults.internet.steps import (
    TABLE,
    CutGuestInternetStep,
    CutHostInternetStep,
    CutInternetStep,
    format_interfaces,
    format_networks,
)
from blackstart.drills.faults.on_host import HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.model.faults.steps import ANY, Answers, FaultStep, SimulatedHostProtocol
from blackstart.model.faults.strength import RealisticFaultCriteria
from blackstart.model.faults.undo import FIND_SAVED_TABLE
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.values.text import join_first
from blackstart.pace import paced
lazy from blackstart.drills.faults.running_guests import running_guests
lazy from blackstart.observe.collect.local_machine import local_nodes

EFFECT_S = paced(20.0)
MAX_LISTED = 8
NOT_COVERED = "the loss of a proxy or mirror on the LAN"
UNUSED_ADDRESSES = ("203.0.113.1", "198.51.100.1", "2001:db8:ffff::1")
"""Addresses that are reserved for documentation (RFC 5737, RFC 3849)."""
_REQUIRE_ACTIVE = f"nft list set {{}} {TABLE} active | grep -q elements || exit"
TEST_HOST_RULES = (
    f"{_REQUIRE_ACTIVE.format('inet')}; "
    "for address in $(echo ADDRESSES | tr , ' '); do "
    'bash -c "echo >/dev/udp/$address/9" || ping -c 1 -W 1 $address; done >/dev/null 2>&1; '
    f"nft list chain inet {TABLE} outbound"
)
"""Sends packets for the rules to drop, because an idle host may send none."""
TEST_GUEST_RULES = f"{_REQUIRE_ACTIVE.format('bridge')}; nft list chain bridge {TABLE} from_guest"
"""The guest's replies to the drill's pings show that its packets pass through the rules."""


@dataclass(frozen=True)
class InternetCutOffFault(HostFault):
    """Cut ``target`` off from the internet; with ``at_hypervisor``, on the guest's node."""

    target: str
    at_hypervisor: bool = False
    name: str = field(default="internet-cut-off", init=False)

    def host(self, site: SiteDrivers) -> str:
        """Return the host that gets the rules. For a guest without a login, that is its node."""
        guest = site.inventory.guests.get(self.target)
        if guest is None and self.at_hypervisor:
            raise Rejected(f"{self.target} is not a guest; remove at_hypervisor=True")
        return guest.node if guest and (self.at_hypervisor or not guest.ssh) else self.target

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the connection, because everything in the site must keep working."""
        return (f"the internet for {self.target}",)

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the step that creates the table. Raises ``DriverError``."""
        return (self._survey(site)[0],)

    def real_event(self, site: SiteDrivers) -> RealisticFaultCriteria:
        """Return what a real outage does, and the cut does not."""
        return RealisticFaultCriteria(untested=(NOT_COVERED,))

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Return the plan with the extent of the cut. Raises ``DriverError``."""
        step, cut, notices = self._survey(site)
        plan = self.plan_changes(site, (step,))
        return replace(
            plan.with_parameters({NOTICES: notices}),
            consent_required_from=tuple(dict.fromkeys((self.target, self.host(site)))),
            state_before={INTERNET_CUT: cut.model_dump(mode="json")},
        )

    def _survey(self, site: SiteDrivers) -> tuple[FaultStep, InternetCut, list[str]]:
        """Return the step, the extent of the cut, and the plan's notices."""
        is_local = self.host(site) in local_nodes(site.inventory)
        host = HostNetwork.read(site.runner, self.host(site), is_local=is_local)
        if host.lines["missing"]:
            raise Rejected(f"{host.host}: the cut needs nft; install the package nftables there")
        machines = (site.inventory.nodes | site.inventory.guests).values()
        declared = [str(machine.address) for machine in machines]
        if host.host != self.target:
            return self._survey_guest(site, host, declared)
        spared = host.addresses_to_spare(declared)
        cut = _inspect(host, host.cut.sparing(spared)).model_copy(
            update={"uncut_containers": host.uncut_containers}
        )
        ipv4, ipv6 = format_networks(cut.networks)
        step = CutHostInternetStep(
            ipv4=ipv4,
            ipv6=ipv6,
            hostname=host.hostname,
            bridges=format_interfaces({"docker0", *host.bridges}),
            spared=format_interfaces({"lo", *host.spared}),
        )
        return step, cut, [*self._notices(cut, spared, host)]

    def _survey_guest(
        self, site: SiteDrivers, node: HostNetwork, declared: Sequence[str]
    ) -> tuple[FaultStep, InternetCut, list[str]]:
        guest = site.inventory.guests[self.target]
        address = str(guest.address)
        inside = HostNetwork.read(site.runner, self.target) if guest.ssh else None
        cut = (inside.cut if inside else InternetCut()).sparing(node.cut.networks)
        if obstacle := self._find_obstacle(site, node, cut):
            raise Rejected(
                f"{self.target} cannot be cut off at {node.host}, because {obstacle}; give it a "
                "login, and run test_internet_outage, which cuts it off from inside"
            )
        spared = [
            *node.addresses_to_spare(declared),
            *(inside.addresses_to_spare(()) if inside else ()),
        ]
        spared = [*filterfalse(cut.allows, spared)]
        cut = _inspect(inside, cut.sparing(spared)) if inside else cut.sparing(spared)
        if node.login == address:
            problem = f"blackstart logs in to {node.host} through {self.target}"
            cut = cut.model_copy(update={"login_problem": problem})
        ipv4, ipv6 = format_networks(cut.networks)
        hostname = (inside or node).hostname
        step = CutGuestInternetStep(ipv4=ipv4, ipv6=ipv6, hostname=hostname, mac=guest.mac)
        return step, cut, [*self._notices(cut, spared, inside)]

    def _find_obstacle(self, site: SiteDrivers, node: HostNetwork, cut: InternetCut) -> str:
        """Return why a cut at the hypervisor would miss the guest, or affect other machines."""
        guest = site.inventory.guests[self.target]
        guest_id = guest_id_and_tool(site.inventory, self.target).id
        running = (other for other in running_guests(site, node.host) if guest_id in other.ids)
        if any(len(other.cards) > 1 for other in running):
            return "it has several NICs, and may route for other machines"
        if any(route.get("gateway") == str(guest.address) for route in node.routes):
            return f"it is a router of {node.host}"
        return "" if cut.allows(str(guest.address)) else "its own network is not known"

    def _notices(
        self, cut: InternetCut, spared: Sequence[str], network: HostNetwork | None
    ) -> Iterator[str]:
        peers = network.public_peers(cut) if network else ()
        routed = network.routed_networks(cut) if network else ()
        for text, names in (
            (f"{self.target} will lose these public peers", peers),
            (f"{self.target} will lose these routed networks, except declared hosts", routed),
            (
                "these containers are directly on the LAN, and keep the internet",
                cut.uncut_containers,
            ),
        ):
            if names:
                yield f"{text}: {join_first(dict.fromkeys(names), MAX_LISTED)}"
        if addresses := ", ".join(dict.fromkeys(spared)):
            yield f"the cut spares these public addresses of hosts or of the login: {addresses}"

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 20 s that the counters of the rules have seen the target's packets."""
        host, target = self.host(site), self.target
        command, effect, need = TEST_GUEST_RULES, "filtered", "a NIC on a Linux bridge"
        if host == target:
            cut = plan.internet_cut or InternetCut()
            addresses = ",".join(filterfalse(cut.allows, UNUSED_ADDRESSES))
            command = TEST_HOST_RULES.replace("ADDRESSES", addresses)
            effect, need = "dropped", "a default route"

        def check_counters() -> FaultConfirmation:
            result = site.runner.run(host, command, timeout_s=EFFECT_S)
            counts = [*map(int, re.findall(r"counter packets (\d+)", result.stdout))]
            if not counts:
                return FaultConfirmation(False, f"{host}: the table {TABLE} is missing or expired")
            if not any(counts):
                return FaultConfirmation(False, f"the rules saw no packet; {target} needs {need}")
            text = f"{target} has no internet: {host} has {effect} {sum(counts)} of its packets"
            return FaultConfirmation(True, text)

        return poll_until_proven(site, check_counters, bound_s=EFFECT_S, host=host)


def _inspect(network: HostNetwork, cut: InternetCut) -> InternetCut:
    """Add the remote mounts of the target, and whether the cut would end its login."""
    route = route_to(network.runner, network.host, network.login)
    interface, problem = route.get("dev", ""), ""
    if interface in cut.tunnels:
        problem = f"blackstart logs in to {network.host} through the tunnel {interface}"
    elif route.get("type") == "local" or network.is_container_link(interface):
        problem = (
            f"blackstart's login comes from {network.host} itself ({network.login}), as through a "
            "reverse tunnel"
        )
    mounts = network.remote_mounts()
    writes = tuple(text for texts in mounts.values() for text in texts)
    update = {"login_problem": problem, "remote_mounts": tuple(mounts), "remote_writes": writes}
    return cut.model_copy(update=update)


def cut_off_internet(host: str, *, at_hypervisor: bool = False) -> InternetCutOffFault:
    """Cut a node or guest and its containers off from the internet. With ``at_hypervisor``, the
    cut is made on a guest's node, and outlasts the guest's reboot.
    """
    return InternetCutOffFault(host, at_hypervisor)


def _simulated_survey(host: SimulatedHostProtocol) -> str:
    machines = (host.inventory.nodes | host.inventory.guests).values()
    routes = [{"dst": str(machine.address), "dev": "eth0"} for machine in machines]
    lines = ['links [{"ifname": "eth0", "link_type": "ether"}]', f"routes {json.dumps(routes)}"]
    return "\n".join([*lines, "login 198.51.100.73"])


def _simulated_counters(host: SimulatedHostProtocol) -> str:
    is_cut = any(isinstance(step, CutInternetStep) for step in host.pending.values())
    return "counter packets 3" if is_cut else ""


CHANGES = (
    CutHostInternetStep(
        ipv4="10.7.3.0/24", ipv6="fd73::/64", hostname="zz", bridges='"aa"', spared='"bb"'
    ),
    CutGuestInternetStep(
        ipv4="10.7.3.0/24", ipv6="fd73::/64", hostname="zz", mac="bc:24:11:73:51:73"
    ),
)
ANSWERS: Answers = {
    SURVEY: _simulated_survey,
    ROUTE_TO.format(ANY): lambda _: '[{"dev": "eth0"}]',
    RESOLVE.format(ANY): lambda _: "",
    TEST_HOST_RULES.replace("ADDRESSES", ANY): _simulated_counters,
    TEST_GUEST_RULES: _simulated_counters,
    FIND_SAVED_TABLE.format(ANY, ANY): lambda _: "",
    **{step.renew_command(): lambda _: "" for step in CHANGES},
    **{step.count_encrypted_command(): lambda _: "" for step in CHANGES},
}
