"""Past boots as a real systemd and journald write them, in a container that is started again."""

from collections.abc import Iterator
from dataclasses import dataclass, field

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.pace import paced
from blackstart.predict.forecast.past_boots import PastBoots
from blackstart.predict.forecast.read_boots import FINISHED_IN_CONTAINER
from tests.support.hosts.past_boots import observed
from tests.support.machines.machine import Machine, machine

pytestmark = pytest.mark.integration

BOUND_S = paced(60.0)
SECRET = "hunter2"
# As container managers do, it gets a boot id of its own.
BEFORE_BOOT = """\
cat /proc/sys/kernel/random/uuid >"$top/boot_id"
mount --bind "$top/boot_id" ./proc/sys/kernel/random/boot_id
echo 0123456789abcdef0123456789abcdef >"$top/machine-id"
mount --bind "$top/machine-id" ./etc/machine-id
mkdir -p ./var/log/journal
printf '[Manager]\\nLogTarget=journal\\n' >./etc/systemd/system.conf
printf '[Journal]\\nReadKMsg=no\\nAudit=\\n' >./etc/systemd/journald.conf
"""
ALONE = "[Unit]\nDefaultDependencies=no\n"
STOPS = f"{ALONE}Conflicts=shutdown.target\nBefore=shutdown.target\nAfter=flush.service\n"
UNITS = {
    "all.target": f"{ALONE}Wants=systemd-journald.service flush.service app.service ssh.service\n"
    "Wants=pve-container@120.service multi-user.target",
    "multi-user.target": f"{STOPS}After=pve-container@120.service",
    "systemd-journald.socket": f"{ALONE}[Socket]\nListenDatagram=/run/systemd/journal/socket\n"
    "PassCredentials=yes\nTimestamping=us",
    "systemd-journald.service": f"{ALONE}Requires=systemd-journald.socket\n"
    "After=systemd-journald.socket\n[Service]\nType=notify\n"
    "ExecStart=/lib/systemd/systemd-journald",
    "flush.service": f"{ALONE}After=systemd-journald.service\n[Service]\nType=oneshot\n"
    "RemainAfterExit=yes\nExecStart=journalctl --flush",
    "ssh.service": f"{STOPS}[Service]\nExecStart=sleep infinity",
    "app.service": f"{STOPS}Description={SECRET}\nAfter=ssh.service\n[Service]\n"
    "ExecStartPre=sleep 0.3\nExecStart=sleep infinity\nExecStop=sleep 0.2",
    "pve-container@.service": f"{STOPS}After=app.service\n[Service]\nExecStart=sleep infinity",
    # Neither does more than to stop the others.
    "reboot.target": f"{ALONE}Requires=shutdown.target\nAfter=shutdown.target",
    "poweroff.target": f"{ALONE}Requires=shutdown.target\nAfter=shutdown.target",
}


def did(host: Machine, line: str) -> None:
    done = host.run("pve1", line, timeout_s=BOUND_S)
    assert done.ok, done.stdout + done.stderr


def written(host: Machine, matches: str) -> None:
    """Wait until the journal of this boot has such an entry on its disk."""
    did(host, f'until [ "$(journalctl -b -q {matches})" ]; do sleep 0.1; done; journalctl --sync')


def start_again(host: Machine, target: str | None) -> None:
    written(host, f"MESSAGE_ID={FINISHED_IN_CONTAINER}")
    if target:
        did(host, f"systemctl start {target}")
        written(host, f"UNIT={target}")
    host.power_cut()
    host.boot()


@dataclass
class Through:
    """Runs each command behind ``prefix``, and keeps what left the host."""

    host: Machine
    prefix: str = ""
    output: list[str] = field(default_factory=list)

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        line = command.replace("exec ", f"{self.prefix} ", 1)
        done = self.host.run(host, line, timeout_s=timeout_s, stdin=stdin)
        self.output.append(done.stdout + done.stderr)
        return done

    def forget(self, host: str) -> None:
        """There is no connection."""


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """After a reboot, a poweroff and a power cut."""
    disk = tmp_path_factory.mktemp("boots") / "disk"
    (disk / "units").mkdir(parents=True)
    (disk / "before-boot").write_text(BEFORE_BOOT)
    for name, text in UNITS.items():
        (disk / "units" / name).write_text(f"{text}\n")
    with machine(disk) as booted:
        did(booted, "systemctl restart app.service")
        for target in ("reboot.target", "poweroff.target", None):
            start_again(booted, target)
        written(booted, f"MESSAGE_ID={FINISHED_IN_CONTAINER}")
        yield booted


@pytest.fixture(scope="module")
def past(host: Machine) -> PastBoots:
    through = Through(host)
    fact = observed(through)
    assert fact.value, fact.error
    assert SECRET not in "".join(through.output)
    return fact.value


def test_time_between_boots_is_measured_only_for_a_reboot(past: PastBoots) -> None:
    assert [boot.after for boot in past.boots] == ["unknown", "reboot", "poweroff", "abrupt"]
    assert [boot.gap_s is not None for boot in past.boots] == [False, True, False, False]
    assert (past.container, past.persistent) == (True, True)


def test_boot_timings_are_relative_to_the_start_of_the_container(past: PastBoots) -> None:
    assert len(past.typical_boots) == 4
    for boot in past.boots:
        app = boot.units["app.service"]
        assert boot.ssh_ready_s is not None
        assert boot.finished_s is not None
        assert boot.ssh_ready_s <= app.begun_s <= app.done_s - 0.25
        assert app.done_s <= boot.guests["app"].done_s <= boot.finished_s < BOUND_S


def test_shutdown_history_records_when_each_unit_and_guest_stopped(past: PastBoots) -> None:
    assert [boot.shutdown is not None for boot in past.boots] == [True, True, False, False]
    for shutdown in past.shutdowns:
        app = shutdown.units["app.service"]
        assert shutdown.guests["app"].done_s <= app.begun_s <= app.done_s - 0.15
        assert app.done_s <= shutdown.units["ssh.service"].done_s <= shutdown.took_s


def test_service_restart_is_distinguished_from_boots_and_shutdowns(past: PastBoots) -> None:
    assert list(past.restarts) == ["app.service"]
    (restart,) = past.restarts["app.service"]
    assert restart.stop_s >= 0.15
    assert restart.start_s >= 0.25


def test_user_without_journal_access_gets_an_error_with_the_usermod_fix(host: Machine) -> None:
    fact = observed(Through(host, "setpriv --reuid=65534 --regid=65534 --clear-groups"))
    assert not fact.known
    assert "to the group systemd-journal" in str(fact.error)


def test_current_boot_is_read_from_systemd_when_the_journal_is_missing(
    host: Machine, past: PastBoots
) -> None:
    hidden = "mount -t tmpfs none /var/log/journal && mount -t tmpfs none /run/log && exec sh -s"
    fact = observed(Through(host, f"unshare --mount sh -c '{hidden}'"))
    assert fact.value, fact.error
    (boot,) = fact.value.typical_boots
    assert not fact.value.persistent
    app = boot.units["app.service"]
    assert app.begun_s <= app.done_s - 0.25
    assert app.done_s <= boot.guests["app"].done_s <= past.boots[-1].guests["app"].done_s + 1
