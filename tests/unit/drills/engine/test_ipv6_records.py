"""Tests that a drill compares the AAAA records of names declared only with IPv4 addresses."""

from pathlib import Path

import pytest

from blackstart.model.values.observed import Observed
from blackstart.practice.simulation.drivers import NullDnsResolver
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness

GLOBAL, LOCAL = "2001:db8:1::5", "fd00::5"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("after", "verdict", "reason"),
    [
        ([(GLOBAL, LOCAL)], "pass", "names resolve"),
        ([(), (GLOBAL, LOCAL)], "pass", "names resolve"),
        ([(GLOBAL, LOCAL, "2001:db8:1::9")], "pass", "names resolve"),
        ([("2001:db8:2::7", LOCAL)], "pass", "warning: box.lab.test has a new IPv6 prefix"),
        ([(LOCAL,)], "fail", f"no longer resolves box.lab.test to {GLOBAL}"),
        ([("2001:db8:1::6", LOCAL)], "fail", f"no longer resolves box.lab.test to {GLOBAL}"),
        ([(GLOBAL, "fd01::5")], "fail", f"no longer resolves box.lab.test to {LOCAL}"),
        ([None], "unproven", "the AAAA records of box.lab.test on dns1 could not be read"),
    ],
    ids=["same", "late", "added", "new-prefix", "lost", "moved", "local-prefix", "timeout"],
)
def test_drill_fails_when_aaaa_records_from_before_the_fault_do_not_come_back(
    after: list[tuple[str, ...] | None],
    verdict: str,
    reason: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    answers = iter([(GLOBAL, LOCAL), *after])

    def ask(_: object, server: str, name: str, kind: str) -> Observed[tuple[str, ...]]:
        is_wanted = (server, name, kind) == ("10.0.0.102", "box.lab.test", "AAAA")
        value = next(answers, after[-1]) if is_wanted else ()
        return Observed(source="dns", value=value, error="timeout" if value is None else None)

    monkeypatch.setattr(NullDnsResolver, "ask", ask)
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    assert harness.run(fault_of("service-restart")) == verdict
    assert any(reason in it.data["reason"] for it in harness.journal().of("judgement"))
