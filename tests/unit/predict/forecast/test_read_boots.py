"""Past boots from recorded journals, and from journals that are written here entry by entry."""

import gzip
import json
import re
from collections.abc import Mapping
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.predict.forecast.past_boots import (
    BootTimings,
    PastBoots,
    TimeSpan,
    UnitRestartTiming,
    boots_with_host,
)
from blackstart.predict.forecast.read_boots import (
    EXITED,
    FINISHED,
    FINISHED_IN_CONTAINER,
    JOURNAL_STARTED,
    JOURNAL_STOPPED,
    SECTIONS,
    SHUTDOWN,
    STARTED,
    STARTING,
    STOPPED,
    STOPPING,
)
from tests.support.hosts.local_runner import ScriptedRunner
from tests.support.hosts.past_boots import observed, read

DAY = 1_790_000_000.0
HOUR = 3600.0


def answering(sections: Mapping[str, str]) -> ScriptedRunner:
    def answer(script: str) -> CommandResult:
        (mark,) = re.findall(r"^mark='?(@@\w+)", script, re.MULTILINE)
        parts = (
            f"{mark} begin {it.name}\n{sections.get(it.name, '')}\n{mark} end {it.name} 0\n"
            for it in SECTIONS
        )
        return CommandResult(0, "".join(parts), "")

    return ScriptedRunner(dict.fromkeys(("pve1", "kvm1", "box", "dns"), answer))


class Journal:
    """One boot whose kernel started at ``began_at`` by its own clock."""

    def __init__(self, began_at: float = DAY, *, early_s: float = 4.0, usual: bool = True) -> None:
        self.offset_s, self.lines = began_at, list[str]()
        if usual:
            self.say(early_s + 1, JOURNAL_STARTED).start("ssh.service", early_s + 5, early_s + 6)
            self.say(
                early_s + 36, FINISHED, KERNEL_USEC=int(early_s * 1e6), USERSPACE_USEC=36000000
            )

    def say(self, at_s: float, message: str, unit: str = "", **more: object) -> Journal:
        fields = {
            "__REALTIME_TIMESTAMP": round((self.offset_s + at_s) * 1e6),
            "__MONOTONIC_TIMESTAMP": round(at_s * 1e6),
            "MESSAGE_ID": message,
            "UNIT": unit,
        }
        self.lines += [f"{key}={value}" for key, value in (fields | more).items() if value]
        return self

    def start(self, unit: str, begun_s: float, done_s: float) -> Journal:
        return self.say(begun_s, STARTING, unit).say(done_s, STARTED, unit)

    def stop(self, unit: str, begun_s: float, done_s: float) -> Journal:
        return self.say(begun_s, STOPPING, unit).say(done_s, STOPPED, unit)

    def step(self, by_s: float) -> Journal:
        self.offset_s += by_s
        return self

    def end(self, at_s: float = HOUR, action: str = "reboot") -> Journal:
        """A shutdown of 20 s."""
        return self.say(at_s, SHUTDOWN, SHUTDOWN=action).say(at_s + 20, JOURNAL_STOPPED)


def gaps_s(boots):
    return tuple(boot.gap_s for boot in boots.boots if boot.gap_s is not None)


def past(*journals: Journal, host: str = "pve1", head: str = "", **sections: str) -> PastBoots:
    boots = [f"boot={at}\n" + "\n".join(it.lines) for at, it in enumerate(reversed(journals))]
    fact = observed(answering({"boots": "\n".join([head, *boots, "part=index"]), **sections}), host)
    assert fact.value, fact.error
    return fact.value


def span(begun_s: float, done_s: float) -> TimeSpan:
    return TimeSpan(begun_s=begun_s, done_s=done_s)


NEXT = DAY + HOUR + 20 + 45
"""When the kernel starts after a gap of 45 s."""


@pytest.mark.parametrize(
    ("before", "after", "ending", "gap_s"),
    [
        (Journal().end(), Journal(NEXT), "reboot", 45),
        (Journal().end(action="kexec"), Journal(NEXT), "reboot", 45),
        (Journal().end(action="power-off"), Journal(NEXT), "poweroff", None),
        (Journal().say(HOUR, ""), Journal(NEXT), "abrupt", None),
        (Journal().say(HOUR, JOURNAL_STOPPED), Journal(NEXT), "abrupt", None),
        (Journal().say(HOUR, SHUTDOWN, SHUTDOWN="reboot"), Journal(NEXT), "abrupt", None),
        (Journal().end(), Journal(NEXT + 8 * HOUR), "reboot", None),
        (Journal().end(), Journal(NEXT - 50), "reboot", None),
        (Journal().end(), Journal(NEXT + 70).step(-70).say(50, ""), "reboot", 45),
        (Journal().end(), Journal(10.0).step(NEXT - 10).say(50, ""), "reboot", 45),
        (Journal().end(), Journal(NEXT + 70).step(-70).say(HOUR, ""), "reboot", None),
        (Journal(DAY + 3500).end(100), Journal(NEXT).step(70).say(50, ""), "reboot", None),
    ],
    ids=[
        *("reboot", "kexec", "switched off", "crash", "journald died", "shutdown hung"),
        *("stuck overnight", "clock behind", "clock corrected", "no battery"),
        *("corrected late", "never corrected before"),
    ],
)
def test_shutdown_type_and_gap_between_boots_are_read_from_the_systemd_journal(
    before: Journal, after: Journal, ending: str, gap_s: float | None
) -> None:
    first, second = past(before, after).boots
    assert (second.after, second.gap_s) == (ending, gap_s)
    assert (first.shutdown and first.shutdown.took_s) == (None if ending == "abrupt" else 20)
    assert second.units["ssh.service"] == span(9, 10)


@pytest.mark.parametrize(
    ("journal", "reason"),
    [
        (Journal().say(39, STARTED, "emergency.target"), "emergency mode"),
        (Journal(early_s=70).start("systemd-cryptsetup@root.service", 2, 65), "passphrase"),
        (Journal().start("systemd-fsck@dev-sdb1.service", 5, 38), "file system check"),
        (Journal(early_s=300), "slow start"),
        (Journal(usual=False).say(3, JOURNAL_STARTED), "unfinished"),
    ],
)
def test_delayed_boot_is_marked_unusual_and_excluded_from_typical_boots(
    journal: Journal, reason: str
) -> None:
    quick = Journal(NEXT, early_s=20).start("systemd-fsck@dev-sdb1.service", 21, 23)
    quick.start("systemd-cryptsetup@root.service", 2, 7)
    boots = past(journal, quick)
    assert reason in boots.boots[0].unusual
    assert boots.typical_boots == boots.boots[1:]


def test_shutdown_duration_is_measured_even_if_the_journal_lost_the_start_of_that_boot() -> None:
    old = Journal(usual=False).say(HOUR - 60, JOURNAL_STARTED).end()
    boots = past(old, Journal(NEXT))
    assert [it.took_s for it in boots.shutdowns] == [20]
    assert (gaps_s(boots), len(boots.typical_boots)) == ((45,), 1)


def test_ready_times_of_network_ssh_docker_and_mounts_are_read_from_the_boot_journal() -> None:
    journal = Journal().say(2, STARTED, "network.target").say(12, STARTED, "network.target")
    journal.say(13, STARTING, "mnt-nas.mount").start("mnt-nas.mount", 25, 26)
    journal.start("docker.service", 14, 22).start("docker.service", 100, 101)
    journal.start("late.service", HOUR, HOUR + 1).start("user@0.service", 30, 31)
    lagging = round((DAY + 15) * 1e6)
    journal.say(19, STARTED, "network-online.target", _SOURCE_REALTIME_TIMESTAMP=lagging)
    (boot,) = past(journal).boots
    assert (
        boot.network_ready_s,
        boot.ssh_ready_s,
        boot.ready_s("docker.service"),
        boot.finished_s,
    ) == (
        15,
        12,
        22,
        40,
    )
    assert boot.units["mnt-nas.mount"] == span(13, 26)
    assert not {"late.service", "user@0.service"} & {*boot.units}


def test_shutdown_duration_starts_at_the_first_unit_stop_when_logind_logged_no_shutdown() -> None:
    journal = Journal().say(3, STOPPED, "timers.target").stop("other.service", 900, 901)
    journal.stop("upgraded.service", 998, 999).start("upgraded.service", 999, 999.5)
    journal.stop("last.service", 1000, 1030).say(1030, STOPPED, "multi-user.target")
    journal.say(1035, STARTED, "shutdown.target").say(1036, STARTED, "reboot.target")
    (shutdown,) = past(journal, Journal(DAY + 1050)).shutdowns
    assert shutdown.took_s == 36
    assert "other.service" not in shutdown.units


def test_time_between_boots_is_measured_when_the_journal_ends_before_shutdown_finishes() -> None:
    journal = Journal().say(HOUR, SHUTDOWN, SHUTDOWN="reboot")
    journal.say(HOUR + 20, STOPPING, "systemd-journal-flush.service")
    assert gaps_s(past(journal, Journal(NEXT))) == (45,)


def task(kind: str, vmid: int, begun_s: float, done_s: float) -> str:
    return f"{int(DAY + begun_s):08X}:{kind}:{vmid}: {int(DAY + done_s):08X}"


def test_boot_of_a_container_without_a_marker_file_does_not_count_from_the_outer_boot() -> None:
    journal = Journal(usual=False).say(5 * HOUR + 1, JOURNAL_STARTED)
    journal.say(5 * HOUR + 9, FINISHED_IN_CONTAINER, USERSPACE_USEC=9_000_000)
    boots = past(journal)
    assert (boots.container, boots.boots[0].finished_s) == (True, 9)


def test_guest_start_and_stop_times_are_read_from_the_systemd_journal_and_proxmox_task_log() -> (
    None
):
    journal = Journal().say(22, STARTED, "100.scope").say(30, STARTED, "pve-container@120.service")
    journal.say(35, STARTED, "777.scope").say(HOUR - 100, STARTED, "778.scope")
    journal.end().say(HOUR + 12, EXITED, "100.scope")
    tasks = [
        task("qmstart", 100, 20, 23),
        task("qmshutdown", 100, 500, 510),
        task("qmstart", 100, 520, 523),
        task("vzshutdown", 120, HOUR + 1, HOUR + 4),
        task("qmshutdown", 100, HOUR + 5, HOUR + 13),
    ]
    boots = past(journal, Journal(NEXT), tasks="\n".join(tasks))
    assert boots.boots[0].guests == {
        "dns": span(20.5, 22),
        "app": span(30, 30),
        "777": span(35, 35),
    }
    assert boots.shutdowns[0].guests == {"app": span(1.5, 4.5), "dns": span(5.5, 12)}


def test_libvirt_and_incus_guest_start_times_are_read_from_the_journal_and_run_files() -> None:
    journal = Journal().say(22, STARTED, r"machine-qemu\x2d1\x2dwebshop\x2d1.scope")
    assert past(journal, host="kvm1").boots[0].guests == {"web": span(22, 22)}
    files = (
        f"{DAY + 25:.0f} /run/incus/media_db/lxc.conf\n{DAY + HOUR:.0f} /run/incus/vm/qemu.pid\n"
        f"{DAY + 9:.0f} /run/libvirt/qemu/driver.pid"
    )
    assert past(Journal(), host="box", started=files).boots[0].guests == {"db": span(25.5, 25.5)}


def test_unit_stop_counts_as_a_restart_only_when_directly_followed_by_a_start() -> None:
    journal = Journal(usual=False).stop("app.service", 100, 103).start("app.service", 103, 110)
    journal.stop("app.service", 200, 201).start("app.service", 300, 301)
    journal.say(400, STOPPED, "app.service").start("app.service", 400, 401)
    journal.stop("app.service", 500, 501).say(501, STARTING, "app.service")
    journal.stop("app.service", 600, 602).say(602, STARTED, "app.service")
    entries = re.split(r"\n(?=__REALTIME)", "\n".join(journal.lines))
    assert past(Journal(), restarts="\n".join(reversed(entries))).restarts == {
        "app.service": (
            UnitRestartTiming(stop_s=3, start_s=7),
            UnitRestartTiming(stop_s=2, start_s=0),
        )
    }


def test_current_boot_is_read_from_systemd_when_the_journal_lacks_it() -> None:
    journal = Journal(usual=False).say(50 * HOUR, "")
    journal.lines += [
        *("FirmwareTimestampMonotonic=31000000", "UserspaceTimestampMonotonic=4000000"),
        *("FinishTimestampMonotonic=40000000", "part=shown"),
        *("Id=ssh.service", "InactiveExitTimestampMonotonic=9000000"),
        *("ActiveEnterTimestampMonotonic=10000000", ""),
        *("ActiveEnterTimestampMonotonic=9000000000", "Id=restarted.service", ""),
        *("Id=off.service", "ActiveEnterTimestampMonotonic=0"),
    ]
    expected = BootTimings(
        began_at=DAY, firmware_s=31, finished_s=40, units={"ssh.service": span(9, 10)}
    )
    assert past(journal) == PastBoots(boots=(expected,), persistent=False)


def test_guest_boot_is_paired_with_the_host_boot_that_shortly_preceded_it() -> None:
    def boots(*began_s: float, **guests: TimeSpan) -> PastBoots:
        made = (BootTimings(began_at=DAY + it, finished_s=40, guests=guests) for it in began_s)
        return PastBoots(boots=tuple(made))

    def ties(host: PastBoots, guest: PastBoots) -> list[tuple[float, float]]:
        return [(it.host.began_at - DAY, it.after_s) for it in boots_with_host(host, "dns", guest)]

    guest = boots(26, 90, HOUR + 900, 2 * HOUR + 19)
    assert ties(boots(0, HOUR, 2 * HOUR, dns=span(20, 22)), guest) == [(0, 26), (2 * HOUR, 20)]
    assert ties(boots(0, HOUR), guest) == [(0, 26)]
    assert ties(boots(0, 60), boots(90)) == [(60, 30)]
    host, slow = boots(0, dns=span(20, 22)), boots(100)
    assert ties(host, slow) == [(0, 100)]
    assert ties(host, slow.model_copy(update={"container": True})) == [], "it was restarted"


@pytest.mark.parametrize(
    "text", ["", "part=index", "boot=a\npart=index", "boot=a\nclock=x y\npart=index"]
)
def test_unparsable_boot_history_is_reported_as_an_error(text: str) -> None:
    assert "could not parse" in str(observed(answering({"boots": text})).error)


def test_boot_history_reports_an_unreachable_host_and_skips_one_without_ssh() -> None:
    def away(script: str) -> CommandResult:
        raise Unreachable("no route to host")

    facts = read(ScriptedRunner({"dns": away}), "dns", "app")
    assert list(facts) == ["dns"]
    assert "no route to host" in str(facts["dns"].error)


def recorded(name: str) -> PastBoots:
    path = Path(__file__).with_name("journals") / f"{name}.json.gz"
    fact = observed(answering(json.loads(gzip.decompress(path.read_bytes()))))
    assert fact.value, fact.error
    return fact.value


def test_boot_and_shutdown_times_are_parsed_from_a_recorded_journal_of_a_slow_vm() -> None:
    """Debian 13; the ends of the boots are those that ``systemd-analyze`` printed."""
    boots = recorded("systemd-257")
    first, second = boots.boots
    assert (first.finished_s, second.finished_s) == (69.27, 398.09)
    assert (first.network_ready_s, first.ssh_ready_s, first.ready_s("mnt-data.mount")) == (
        58.38,
        69.17,
        54.66,
    )
    assert first.guests == {"dns": span(63.44, 63.44)}
    assert ([it.took_s for it in boots.shutdowns], gaps_s(boots)) == ([244.51], (89.71,))
    assert (first.unusual, second.unusual) == ((), ("slow start",))
    assert boots.restarts == {"ssh.service": (UnitRestartTiming(stop_s=0.06, start_s=0.65),)}
