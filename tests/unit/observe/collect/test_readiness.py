"""Everything that only checks ask, side by side; and each of them silent."""

from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected, TimedOut
from blackstart.model.hypervisors.proxmox_facts import unknown_proxmox_facts
from blackstart.observe.collect.host.paths import collect_path_states
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner
from tests.support.sites import proxmox_site as well
from tests.support.sites.readiness_collector import Controllers, collector


def test_everything_is_asked() -> None:
    found = collector(runner=LocalRunner())()
    assert found.proxmox == well.cluster()
    assert {host: it.accepts_login.value for host, it in found.bmcs.items()} == {
        "a1": True,
        "a2": True,
    }
    assert found.pve_config_backup is not None
    assert "/srv/etc-pve" in found.pve_config_backup.source
    there = found.host_paths_of_guests["a1"].value
    assert there is not None
    assert there.exists == {"/dev/disk/by-id/ata-X": False}
    assert found.host_paths_of_guests["a2"].known


def test_hosts_that_are_away_are_told() -> None:
    found = collector()()
    assert found.host_paths_of_guests["a1"].error == "no route to host"
    assert found.pve_config_backup is not None
    assert found.pve_config_backup.error == "no route to host"


def test_a_controller_that_refuses_answers_and_one_that_is_silent_does_not() -> None:
    power = Controllers(
        raises={"a1": Rejected("a1: its controller refuses user ops"), "a2": TimedOut("a2: silent")}
    )
    found = collector(power)().bmcs
    assert found["a1"].accepts_login.value is False
    assert "refuses user ops" in found["a1"].accepts_login.source
    assert (found["a2"].accepts_login.value, found["a2"].accepts_login.error) == (
        None,
        "a2: silent",
    )
    assert found["a2"].power_restore_policy.error == "a2: silent"


@pytest.mark.parametrize(
    ("redfish", "ipmi", "answers"),
    [
        (None, Rejected("a1: refuses user ops"), False),
        (None, TimedOut("a1: silent"), True),
        (TimedOut("a1: silent"), None, True),
        (TimedOut("a1: silent"), Rejected("a1: refuses user ops"), False),
        (TimedOut("a1: silent"), TimedOut("a1: silent"), None),
    ],
)
def test_a_login_is_proven_in_each_protocol(
    redfish: Exception | None, ipmi: Exception | None, answers: bool | None
) -> None:
    """The second protocol is of use only if it accepts us when the first is silent."""

    def one(raised: Exception | None) -> Controllers:
        return Controllers(raises={"a1": raised} if raised else {})

    class Two(Controllers):
        def by_protocol(self, host: str) -> dict[str, Any]:
            return {"redfish": one(redfish), "ipmi": one(ipmi)}

    found = collector(Two())().bmcs["a1"]
    assert found.accepts_login.value is answers
    assert found.power_restore_policy.known is (answers is not None)


def test_a_controller_that_does_not_tell_its_policy() -> None:
    power = Controllers(policies={"a1": Rejected("a1: its controller does not tell it")})
    found = collector(power)().bmcs["a1"]
    assert found.accepts_login.value is True
    assert found.power_restore_policy.error == "a1: its controller does not tell it"


def test_a_look_that_breaks_its_bound_is_an_error_in_its_facts() -> None:
    def late() -> Any:
        raise TimedOut("no answer within 42 s")

    found = collector(proxmox=late)()
    assert found.proxmox is not None
    assert found.proxmox.guests.error == "no answer within 42 s"
    assert found.host_paths_of_guests == {}


def test_a_site_without_them_asks_nobody() -> None:
    plain = well.inventory(backups={})
    found = collector(inventory=plain, proxmox=None)()
    assert (found.proxmox, found.pve_config_backup, found.host_paths_of_guests) == (None, None, {})


class TestHostFiles:
    """Paths of a host."""

    def test_there_and_not(self, tmp_path: Path) -> None:
        (tmp_path / "it's here").touch()
        paths = [str(tmp_path / "it's here"), str(tmp_path / "gone")]
        seen = collect_path_states(LocalRunner(), "a1", paths)
        assert seen.value is not None, seen.error
        assert seen.value.exists == {paths[0]: True, paths[1]: False}
        assert seen.value.arc_least >= 0

    def test_no_paths_is_one_question_less(self) -> None:
        seen = collect_path_states(LocalRunner(), "a1", [])
        assert seen.value is not None
        assert seen.value.exists == {}

    def test_the_cache_of_zfs_counts_as_what_it_shrinks_to(self, tmp_path: Path) -> None:
        statistics = tmp_path / "arcstats"
        rows = ("size 4 30064771072", "c_min 4 2107199744", "c_max 4 33715195904")
        statistics.write_text("name type data\n" + "\n".join(rows) + "\n")

        def elsewhere(script: str) -> CommandResult:
            moved = script.replace("/proc/spl/kstat/zfs/arcstats", str(statistics))
            return LocalRunner().run("a1", "sh -s", timeout_s=30, stdin=moved)

        seen = collect_path_states(ScriptedRunner({"a1": elsewhere}), "a1", [])
        assert seen.value is not None, seen.error
        assert seen.value.arc_least == 2107199744

    def test_an_answer_that_lacks_a_path(self) -> None:
        def short(script: str) -> CommandResult:
            mark = script.partition("mark=")[2].partition("\n")[0].strip("'")
            out = "".join(
                f"{mark} begin {name}\n{text}\n\n{mark} end {name} 0\n"
                for name, text in (("arc", "0"), ("paths", "yes /other"))
            )
            return CommandResult(0, out, "")

        seen = collect_path_states(ScriptedRunner({"a1": short}), "a1", ["/srv"])
        assert seen.error == "the output could not be parsed: /srv"


def test_nothing_of_a_cluster_is_nothing_known() -> None:
    empty = unknown_proxmox_facts("a@pve!b", 0.0, "api", "no")
    assert (empty.hypervisors, empty.guests.error) == ({}, "no")
