"""A service held away: what falls with it, what would start it, what proves that it was away."""

from collections.abc import Iterator

import pytest

from blackstart.drills.faults.base import FaultReversibility, SupportsActiveFaultCheck
from blackstart.drills.faults.service_stop import stop_service
from blackstart.drills.faults.unit_hold import AllowUnitStartStep
from blackstart.drills.faults.units import find_dependent_units
from blackstart.errors import Rejected, Unreachable
from blackstart.model.faults.undo import StartUnitStep
from blackstart.model.hosts.service_units import DNS_SERVER_UNITS, MAAS_UNITS
from tests.support.hosts.scripted_runner import Answer, Rule, scripted

PEBBLE, DHCPD, NAMED = MAAS_UNITS[0], "maas-dhcpd.service", DNS_SERVER_UNITS[0]


def unit(name: str, state: str = "active", **dependencies: str) -> str:
    """A block as ``systemctl show`` prints it, its properties in an order of its own."""
    lines = [f"Id={name}", *(f"{kind}={names}" for kind, names in dependencies.items())]
    return "\n".join([*lines, f"ActiveState={state}"])


def blocks(*units: str) -> str:
    return "\n\n".join(units) + "\n"


def rules(shown: dict[str, Rule], active: str = PEBBLE, *, others: int = 0) -> dict[str, Rule]:
    """``shown`` by the units asked for, as they stand in the command."""
    asked = {f"-- {names}": answer for names, answer in shown.items()}
    return {
        f"is-active --quiet '{active}'": 0,
        "is-active": others,
        "NeedDaemonReload": "",
        "[ ! -e": 0,
        **asked,
    }


MAAS_SHOWN: dict[str, Rule] = {
    f"'{PEBBLE}'": blocks(unit(PEBBLE, ConsistsOf=f"{DHCPD} {NAMED}")),
    f"'{DHCPD}' '{NAMED}'": blocks(unit(DHCPD), unit(NAMED, RequiredBy="x.service")),
    "'x.service'": blocks(unit("x.service", "inactive", BoundBy="y.service")),
    "'y.service'": blocks(unit("y.service")),
}


class TestPlan:
    """What is stopped, and in which order it comes back."""

    def test_service_stop_undo_also_restarts_dependent_units(self) -> None:
        site, _ = scripted(rules(MAAS_SHOWN))
        plan = stop_service("dns1", *MAAS_UNITS).plan(site)
        *stopped, held = [change["unit"] for change in plan.parameters["changes"]]
        assert (held, plan.undo[0]) == (PEBBLE, AllowUnitStartStep(unit=PEBBLE))
        assert stopped == [DHCPD, NAMED, "y.service", PEBBLE]
        assert plan.undo[1:] == tuple(StartUnitStep(unit=name) for name in reversed(stopped))
        assert plan.reversibility is FaultReversibility.REVERSIBLE
        assert (plan.blast_radius, len(plan.manual_undo_commands)) == (("dns1",), 5)

    def test_service_stop_undo_starts_the_socket_before_its_service(self) -> None:
        shown: dict[str, Rule] = {
            "'docker.service'": blocks(unit("docker.service", TriggeredBy="docker.socket t.timer")),
            "'docker.socket' 't.timer'": blocks(
                unit("docker.socket", RequiredBy="docker.service"), unit("t.timer", "inactive")
            ),
        }
        site, _ = scripted(rules(shown, "docker.service"))
        plan = stop_service("box", "docker.service").plan(site)
        assert [it.unit for it in plan.undo if isinstance(it, StartUnitStep)] == [
            *("docker.socket", "docker.service")
        ]

    def test_dependent_unit_search_terminates_on_a_cycle(self) -> None:
        one = unit("one.service", ConsistsOf="two.service")
        two = unit("two.service", ConsistsOf="one.service")
        site, _ = scripted(rules({"'one.service'": blocks(one), "'two.service'": blocks(two)}))
        assert find_dependent_units(site, "box", "one.service").along == ("two.service",)

    @pytest.mark.parametrize(
        ("shown", "said"),
        [
            (
                {
                    f"'{PEBBLE}'": blocks(unit(PEBBLE, RequiredBy="site.target")),
                    "'site.target'": blocks(unit("site.target")),
                },
                "site.target would",
            ),
            ({f"'{PEBBLE}'": "Id=x\n"}, "reports no state for"),
            ({f"'{PEBBLE}'": ""}, "could not be read: systemctl described 0 of"),
            ({f"'{PEBBLE}'": 1}, "could not be read"),
            (
                {
                    f"'{PEBBLE}'": blocks(
                        unit(PEBBLE, BoundBy=" ".join(f"u{n}.service" for n in range(41)))
                    ),
                    "'u0.service'": blocks(*(unit(f"u{n}.service") for n in range(41))),
                },
                "more than 40 units",
            ),
        ],
    )
    def test_service_stop_rejects_dependents_that_could_not_be_restarted(
        self, shown: dict[str, Rule], said: str
    ) -> None:
        site, _ = scripted(rules(shown))
        with pytest.raises(Rejected, match=said):
            stop_service("dns1", *MAAS_UNITS).plan(site)

    def test_service_stop_is_rejected_while_a_dependent_systemd_unit_is_still_starting(
        self,
    ) -> None:
        site, _ = scripted(rules(MAAS_SHOWN, others=3))
        with pytest.raises(Rejected, match=r"cannot be injected on .* in its current state"):
            stop_service("dns1", *MAAS_UNITS).plan(site)

    def test_service_stop_rejects_a_host_without_the_service(self) -> None:
        site, _ = scripted({"is-active": 3})
        with pytest.raises(Rejected, match="none of these units is active"):
            stop_service("dns1", *DNS_SERVER_UNITS).plan(site)

    def test_service_stop_requires_at_least_one_unit(self) -> None:
        with pytest.raises(ValueError, match="name at least one unit"):
            stop_service("a1")


ALONE: dict[str, Rule] = {f"'{NAMED}'": blocks(unit(NAMED))}


class TestProof:
    """Every unit stopped, at the beginning and at the end."""

    fault = stop_service("dns1", NAMED)

    def prove(self, answer: Rule) -> tuple[bool, str]:
        site, shell = scripted(rules(ALONE, NAMED))
        plan = self.fault.plan(site)
        shell.rules[f"-- '{NAMED}'"] = answer
        proof = self.fault.prove_active(site, plan)
        return proof.holds, proof.detail

    @pytest.mark.parametrize("state", ["inactive", "failed"])
    def test_service_stop_is_confirmed_by_an_inactive_or_failed_unit(self, state: str) -> None:
        assert self.prove(blocks(unit(NAMED, state))) == (True, f"dns1: {NAMED} is {state}")

    def test_service_stop_confirmation_waits_for_a_slow_shutdown(self) -> None:
        slow = [blocks(unit(NAMED, state)) for state in ("deactivating", "inactive")]
        answers: Iterator[Answer] = iter([Unreachable("dns1: busy"), *slow])
        assert self.prove(lambda: next(answers))[0]

    @pytest.mark.parametrize("state", ["active", "activating", "deactivating", "reloading"])
    def test_service_stop_is_not_confirmed_while_the_unit_runs(self, state: str) -> None:
        holds, detail = self.prove(blocks(unit(NAMED, state)))
        assert not holds
        assert f"within 90 s: still running: {NAMED}" in detail

    @pytest.mark.parametrize("answer", ["", 1, Unreachable("dns1: gone")])
    def test_service_stop_is_not_confirmed_when_the_unit_state_is_unreadable(
        self, answer: Rule
    ) -> None:
        assert not self.prove(answer)[0]

    def test_service_stop_no_longer_counts_as_active_when_something_else_restarts_the_unit(
        self,
    ) -> None:
        site, shell = scripted(rules(ALONE, NAMED))
        plan = self.fault.plan(site)
        assert isinstance(self.fault, SupportsActiveFaultCheck)
        shell.rules[f"-- '{NAMED}'"] = blocks(unit(NAMED))
        proof = self.fault.prove_lasting(site, plan)
        assert not proof.holds
        assert f"something else restarted {NAMED}" in proof.detail
        shell.rules[f"-- '{NAMED}'"] = blocks(unit(NAMED, "inactive"))
        assert self.fault.prove_lasting(site, plan).holds
