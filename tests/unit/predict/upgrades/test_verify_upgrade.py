"""Around an upgrade of nodes: which state is kept, the way back, the order, the verdict."""

import json
import os
import re
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from blackstart.drivers import sections
from blackstart.model.results.finding import Finding, decide
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.predict.upgrades import read_rollback as way_back
from blackstart.predict.upgrades.collect_states import unreadable_host_reading
from blackstart.predict.upgrades.order import upgrade_order
from blackstart.predict.upgrades.report import GUEST_RUNS, UpgradeVerifier
from blackstart.predict.upgrades.rollback import (
    HostUpgradeFacts,
    kernel_rollback,
    snapshot_rollback,
)
from blackstart.predict.upgrades.store import STATES, PreUpgradeState, load_state
from tests.support.checks.check_runner import checks_in
from tests.support.sites.guests_without_ssh import site as site_with_guest
from tests.support.states.upgrade_states import (
    FAILED,
    WEB,
    container,
    loaded,
    port,
    state,
    system,
    units,
)
from tests.support.vendors.pve_recorded_cluster import typed

RUNNING, NEW = "6.1.0-27-amd64", "6.1.0-28-amd64"
EVENING = datetime(2027, 1, 15, 20, tzinfo=UTC)
SITE = Inventory.model_validate(
    {
        "site": "home",
        "domain": "home.test",
        "nodes": {
            "a-nas": {"address": "192.0.2.20", "role": "nas"},
            "box": {"address": "192.0.2.11", "role": "host"},
            "pi": {"address": "192.0.2.12", "role": "host"},
            "spare": {"address": "192.0.2.13", "role": "host"},
        },
        "dns": {"servers": {"pi": {"address": "192.0.2.12"}}, "names": {}},
        "mounts": {"media": {"host": "box", "path": "/m", "server": "a-nas", "export": "/m"}},
    }
)
FILE = STATES / "home/box.json"
UPGRADED = {"packages": ["installed web 2"]}


@pytest.fixture(autouse=True)
def _elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def reading(**parts) -> HostUpgradeFacts:
    return unreadable_host_reading("not asked").model_copy(
        update={"state": state(**units(WEB) | parts)}
    )


def before(host: HostUpgradeFacts, hours: int = 0) -> UpgradeVerifier:
    run = UpgradeVerifier(SITE, None, EVENING + timedelta(hours=hours))
    run.before({"box": host}, {})
    return run


def after(host: HostUpgradeFacts, hours: int = 1) -> UpgradeVerifier:
    run = UpgradeVerifier(SITE, None, EVENING + timedelta(hours=hours))
    run.after({"box": host})
    return run


def wrong(run: UpgradeVerifier) -> list[tuple[str, str, str]]:
    return [
        (it.check, it.verdict, it.severity) for it in run.findings if it.verdict != Verdict.PASS
    ]


def text(run: UpgradeVerifier) -> str:
    return "\n".join(line for _, line in run.lines)


def test_verify_after_upgrade_is_unproven_when_no_host_has_an_ssh_login() -> None:
    run = UpgradeVerifier(SITE, None, EVENING)
    run.after({})
    assert wrong(run) == [("state_is_kept", "unproven", "critical")]


def test_verify_after_upgrade_passes_and_says_so_when_nothing_was_upgraded() -> None:
    before(reading())
    run = after(reading())
    assert wrong(run) == []
    assert "box: nothing has been upgraded since 2027-01-15 20:00 UTC" in text(run)


def test_unit_that_fails_after_an_upgrade_is_reported_with_a_fix_and_rollback_advice() -> None:
    before(reading())
    run = after(reading(**UPGRADED, **units(FAILED)))
    assert wrong(run) == [("units_survive_the_upgrade", "fail", "critical")]
    (loss,) = (it for it in run.findings if it.problem)
    assert loss.fix == "on box: journalctl -b -n 50 -u web.service"
    assert "rollback: reinstall the earlier package" in loss.evidence[-1]


def test_pre_upgrade_state_saved_by_an_older_release_still_detects_lost_services() -> None:
    FILE.parent.mkdir(parents=True)
    FILE.write_bytes(Path(__file__).with_name("state-befa9636.json").read_bytes())
    same = reading(**port("443/tcp", program="nginx"), **container(), **loaded("igb"))
    assert wrong(after(same)) == []
    lost = {check for check, _, _ in wrong(after(reading(**units(FAILED))))}
    parts = ("units", "ports", "containers", "modules")
    assert lost == {f"{part}_survive_the_upgrade" for part in parts}


def test_old_pre_upgrade_state_file_is_migrated_and_data_that_it_lacks_is_not_compared() -> None:
    released = json.loads(Path(__file__).with_name("state-befa9636.json").read_text())
    FILE.parent.mkdir(parents=True)
    FILE.write_text(json.dumps(released))
    parts = port("443/tcp", program="nginx") | container() | loaded("igb") | UPGRADED
    run = after(with_database(reading(**parts), filled=0))
    assert wrong(run) == []
    assert "databases_survive_the_upgrade" not in {it.check for it in run.findings}
    assert "not compared: answers, data and network" in text(run)
    old, migrated = PreUpgradeState.model_validate(released), load_state(FILE)
    assert old.model_dump(mode="json", exclude_unset=True) == released
    assert (old.format, migrated.format) == (1, 9)
    assert (migrated.state, migrated.taken_at) == (old.state, old.taken_at)


def with_database(host: HostUpgradeFacts, filled: int) -> HostUpgradeFacts:
    databases = {"shop": {"tables": 9, "filled": filled}}
    server = {"owner": "web.service", "engine": "PostgreSQL", "databases": databases}
    fields = host.model_dump()
    fields["state"]["databases"] = {"source": "test", "value": {"pg": server}}
    return HostUpgradeFacts.model_validate(fields)


def test_verify_after_upgrade_fails_when_a_database_was_emptied() -> None:
    before(with_database(reading(), filled=9))
    assert "1 database came back" in text(after(with_database(reading(), filled=9)))
    run = after(with_database(reading(), filled=0))
    assert wrong(run) == [("databases_survive_the_upgrade", "fail", "critical")]


def test_failed_unit_and_its_closed_port_are_one_finding_that_quotes_the_log() -> None:
    before(reading(**port("80/tcp", program="web", group="/system.slice/web.service")))
    logs = {"web.service": ["web: unknown option tls"]}
    run = after(reading(**units(FAILED)).model_copy(update={"logs": logs}))
    (loss,) = (it for it in run.findings if it.problem)
    assert "unknown option tls”; as a result, port 80/tcp" in loss.problem
    assert "ports_survive_the_upgrade" not in {it.check for it in run.findings}


def test_unreadable_guest_is_unproven_after_an_upgrade_only_if_it_was_readable_before() -> None:
    inventory, closed = site_with_guest(), unreadable_host_reading("no guest agent")

    def verdicts(guest_before: HostUpgradeFacts) -> list[tuple[str, str, str]]:
        UpgradeVerifier(inventory, None, EVENING).before({"a": reading(), "web": guest_before}, {})
        run = UpgradeVerifier(inventory, None, EVENING)
        run.after({"a": reading(), "web": closed})
        return wrong(run)

    assert verdicts(closed) == []
    assert verdicts(reading()) == [("state_is_kept", "unproven", "critical")]


def test_verify_after_upgrade_warns_when_a_new_kernel_is_installed_but_not_running() -> None:
    before(reading())
    run = after(reading(**UPGRADED, system=system(RUNNING, "a", NEW)))
    assert wrong(run) == [("new_kernel_runs", "fail", "warning")]


def test_verify_after_upgrade_is_unproven_when_the_state_before_or_after_is_missing() -> None:
    unproven = [("state_is_kept", "unproven", "critical")]
    run = after(reading())
    assert wrong(run) == unproven
    assert run.findings[0].because.fix.endswith("verify --before upgrade")
    before(reading())
    assert wrong(after(unreadable_host_reading("no route to host"))) == unproven
    assert wrong(after(reading(units=[]))) == [("units_survive_the_upgrade", *unproven[0][1:])]


@pytest.mark.parametrize("content", ['{"format": 2}', '{"format": 1}', "[", "[]"])
def test_damaged_pre_upgrade_state_is_neither_used_nor_overwritten(content: str) -> None:
    before(reading())
    FILE.write_text(content)
    assert ("state_is_kept", "fail", "warning") in wrong(before(reading()))
    assert wrong(after(reading())) == [("state_is_kept", "unproven", "critical")]
    assert FILE.read_text() == content


@pytest.mark.parametrize(
    "later",
    [
        reading(**UPGRADED),
        reading(packages=[]),
        reading(**units(state="starting")),
        unreadable_host_reading("no route to host"),
    ],
    ids=["upgraded", "read in part", "booting", "away"],
)
def test_pre_upgrade_baseline_is_not_overwritten_if_the_host_has_changed_or_is_unreadable(
    later: HostUpgradeFacts,
) -> None:
    before(reading())
    kept = FILE.read_text()
    assert "is kept" in text(before(later, hours=48))
    assert FILE.read_text() == kept


def test_pre_upgrade_baseline_is_kept_just_after_a_passed_upgrade_and_replaced_a_day_later() -> (
    None
):
    def taken() -> datetime:
        return datetime.fromisoformat(json.loads(FILE.read_text())["taken_at"])

    before(reading(), hours=-5)
    before(reading())
    after(reading(**UPGRADED))
    before(reading(**UPGRADED), hours=2)  # before the next node
    assert taken() == EVENING
    assert f"was moved to {FILE}.previous" in text(before(reading(**UPGRADED), hours=24))
    assert taken() == EVENING + timedelta(hours=24)
    assert "was moved" in text(before(reading(), hours=24 * 9))


def test_upgrade_order_puts_nodes_that_others_depend_on_last() -> None:
    assert [(it.node, it.carries) for it in upgrade_order(SITE)] == [
        ("box", ()),
        ("spare", ()),
        ("pi", ("the only DNS",)),
        ("a-nas", ("the mounts of box",)),
    ]
    assert upgrade_order(SITE, here=["box"])[-1].node == "box"


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("--before upgrade --after upgrade", "not both"),
        ("--after lunch", "write upgrade, reboot, reboot:NODE or cold-start"),
        ("--after upgrade --engine dask://127.0.0.1:1", "leave out --engine"),
    ],
)
def test_verify_rejects_invalid_before_and_after_options_with_a_usage_error(
    words: str, said: str
) -> None:
    done = typed("verify", *words.split())
    assert done.code == 2
    assert said in done.stderr


# --- The way back: the script runs on a directory that stands for the host's root.


def host_with(top: Path, files: dict[str, str], **tools: str) -> HostUpgradeFacts:
    files = {"proc/self/mounts": "/dev/sda1 / ext4 rw 0 0\n", **files}
    files |= {f"bin/{name.replace('_', '-')}": f"#!/bin/sh\n{it}\n" for name, it in tools.items()}
    for name, content in files.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(content)
        (top / name).chmod(0o755)
    script = sections.build_script(way_back.SECTIONS, "t")
    script = re.sub(r"(?<=[ <])/(boot|efi|etc|sys|proc)\b(?!\))", rf"{top}/\1", script)
    script = script.replace("command -v $tool", f"test -e {top}/bin/$tool")
    environment = {"PATH": f"{top}/bin:{os.environ['PATH']}"}
    done = subprocess.run(
        ["sh", "-c", script], env=environment, capture_output=True, text=True, check=True
    )
    menu, root = way_back.parse_rollback_options(
        sections.split_output(way_back.SECTIONS, "t", done.stdout, done.stderr)
    )
    return HostUpgradeFacts(state=state(), menu=menu, root=root)


def grub(release: str) -> dict[str, str]:
    option = "--class os $menuentry_id_option"
    lines = (
        f"menuentry 'Debian' {option} 'gnulinux-simple-1f' {{\n}}",
        f"submenu 'Advanced options' {option} 'gnulinux-advanced-1f' {{",
        f"\tmenuentry 'Debian, {release}' {option} 'gnulinux-{release}-advanced-1f' {{\n\t}}",
        f"\tmenuentry 'Debian (recovery)' {option} 'gnulinux-{release}-recovery-1f' {{\n\t}}\n}}\n",
    )
    return {"boot/grub/grub.cfg": "\n".join(lines)}


ENTRY = f"title Linux\nversion {RUNNING}\n"
SD_BOOT = {"sys/firmware/efi/efivars/LoaderInfo-4a": "\6\0\0\0" + "\0".join("systemd-boot 257")}
GRUB_ENTRY = f"gnulinux-advanced-1f>gnulinux-{RUNNING}-advanced-1f"


@pytest.mark.parametrize(
    ("files", "tool", "end"),
    [
        (grub(RUNNING), "grub_reboot", GRUB_ENTRY),
        (
            {"boot/grub2/grub.cfg": "insmod blscfg\nblscfg\n", "boot/loader/entries/a.conf": ENTRY},
            "grub2_reboot",
            "GRUB's entry a",
        ),
        (
            SD_BOOT | grub(RUNNING) | {"efi/loader/entries/a+2-1.conf": ENTRY},
            "bootctl",
            "systemd-boot's entry a.conf",
        ),
        (
            {"etc/kernel/proxmox-boot-uuids": "AB12-CD34\n"},
            "proxmox_boot_tool",
            "pinning it for the next boot",
        ),
        ({}, "apt_get", "offers an earlier kernel"),
    ],
)
def test_kernel_rollback_says_how_to_boot_the_running_kernel(tmp_path, files, tool, end) -> None:
    host = host_with(tmp_path, files, lvs="", **{tool: ""})
    assert kernel_rollback(host, RUNNING).text.endswith(end)
    assert wrong(before(host)) == []


@pytest.mark.parametrize(("user", "sudo"), [("root", ""), ("admin", "sudo ")])
def test_upgrade_steps_have_sudo_unless_the_login_is_root(tmp_path, user, sudo) -> None:
    nodes = {"box": {"address": "192.0.2.11", "role": "host"}}
    login = {"user": user, "key": "file:/key"}
    site = Inventory.model_validate({"site": "a", "domain": "a.test", "ssh": login, "nodes": nodes})
    run = UpgradeVerifier(site, None, EVENING)
    run.before({"box": host_with(tmp_path, grub(RUNNING), apt_get="", grub_reboot="")}, {})
    assert f"on box: {sudo}apt-get dist-upgrade && {sudo}systemctl reboot" in text(run)


def test_pre_upgrade_rollback_check_warns_if_the_running_kernel_is_not_in_the_boot_menu(
    tmp_path: Path,
) -> None:
    host = host_with(tmp_path, grub(NEW))
    assert wrong(before(host)) == [("way_back_is_open", "fail", "warning")]
    assert kernel_rollback(host, RUNNING).repair == "regenerate GRUB's configuration"
    assert "no longer installed" in kernel_rollback(host, NEW).text


@pytest.mark.parametrize(
    ("root", "answer", "end"),
    [
        ("/dev/sda1 / ext4", "", "is not on ZFS, btrfs or LVM"),
        ("p/os / zfs", "p/os@a\np/os@b", "newest snapshot is p/os@b"),
        (
            "/dev/sda2 / btrfs",
            "@\n\tSnapshot(s):\n\t\t\t\t@snaps/1\n\tQuota group:\t\tn/a",
            "is @snaps/1",
        ),
        (
            "/dev/mapper/v-r / xfs",
            "  /dev/mapper/v-r|v|r|||16380.00\n  /dev/mapper/v-s|v|s||r|16380.00",
            "is v/s",
        ),
        ("/dev/mapper/v-r / xfs", "  /dev/mapper/v-r|v|r|pool||0 ", "it has no snapshot"),
        ("/dev/mapper/v-r / xfs", "  /dev/mapper/v-r|v|r|||0 ", "no space for a new one"),
    ],
)
def test_rollback_advice_names_an_existing_root_snapshot_or_suggests_taking_one(
    tmp_path, root, answer, end
) -> None:
    tools = dict.fromkeys(("zfs", "btrfs", "lvs"), f"echo '{answer}'")
    host = host_with(tmp_path, {"proc/self/mounts": f"{root} rw 0 0\n"}, **tools)
    assert snapshot_rollback(host.root).text.endswith(end)


@pytest.mark.parametrize("verdict", list(Verdict))
def test_upgrade_and_reboot_commands_are_printed_only_when_the_verdict_is_go(
    verdict: Verdict,
) -> None:
    run = before(reading())
    run.decided(verdict)
    go = verdict is Verdict.PASS
    assert ("on box: " in text(run), "drill" in text(run)) == (go, go)
    assert ("do not upgrade yet" in text(run)) is not go
    assert [bool(turn["steps"]) for turn in run.document["order"]] == [go] * 4
    assert "rollback: " in text(run)


def test_stopped_guest_makes_verify_after_upgrade_fail_but_other_warnings_do_not() -> None:
    def verdict(check: str) -> Verdict:
        assert check in checks_in("test_guest_boot")
        about = {"target": "box", "claim": "it holds", "problem": "it does not", "fix": "fix it"}
        warning = Finding(check=check, verdict="fail", severity="warning", breaks="boot", **about)
        return decide(
            UpgradeVerifier.escalate_stopped_guests([warning]), None, SITE, EVENING.date()
        ).verdict

    assert verdict(GUEST_RUNS) is Verdict.FAIL
    assert verdict("no_change_waits_for_the_next_start") is not Verdict.FAIL
