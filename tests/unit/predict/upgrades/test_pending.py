"""What is due, read from a real apt and dpkg in a root of the test's own."""

import hashlib
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from blackstart.cli import look
from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.errors import Unreachable
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.applicability import DUE_CHECKS, apply_not_applicable
from blackstart.model.results.finding import FINDINGS
from blackstart.model.values.observed import unknown_record
from blackstart.predict.upgrades import collect as due
from blackstart.predict.upgrades.pending import PackageChange, PendingUpgrade, UpgradePlan
from tests.support.checks import look_upgrades as healthy
from tests.support.checks.check_cases import EVERY, verdict
from tests.support.checks.check_runner import CHECKS, checks_in
from tests.support.checks.host_boots import answers, saying, well
from tests.support.checks.look_files import Look
from tests.support.common import inline_pytest
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner, tool
from tests.support.invariants.drill_evidence import site

NOW, NEXT = os.uname().release, "99.1.0-2-amd64"
LAB = {"site": "lab", "domain": "lab.test", "nodes": {"a1": {"address": "192.0.2.11"}}}
DUE = checks_in("test_due_packages")
PLACES = ("/var/lib/", "/var/cache/", "/etc/apt/", "/etc/os-release", "/sys/module", "/lib/modules")
needs_apt = pytest.mark.skipif(
    not all(map(shutil.which, ("apt-get", "dpkg-deb"))), reason="no apt-get and dpkg-deb"
)


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


class Debian:
    """A package database, and a repository for each release."""

    def __init__(self, top: Path) -> None:
        self.root, self._top = top / "root", top
        self._status = ""
        self._offered: dict[str, str] = {}
        for name in ("var/lib/apt/lists/partial", "var/cache/apt/archives/partial", "var/log/apt"):
            (self.root / name).mkdir(parents=True)
        write(self.root / "etc/os-release", 'VERSION_ID="12"\nVERSION_CODENAME=bookworm\n')
        write(self.root / "var/lib/dpkg/info/format", "1\n")
        hook = f'AptCli::Hooks::Upgrade:: "touch {self.root}/hooked";\n'
        for event in ("APT::Install::Pre-Invoke", "Binary::apt-get::APT::Install::Pre-Invoke"):
            hook += f'{event}:: "touch {self.root}/hooked";\n'
        hook += f'APT::Machine-ID "{"0123" * 8}";\n'
        write(self.root / "etc/apt/apt.conf.d/hook", hook)
        write(top / "apt.conf", f'Dir "{self.root}/"; APT::Sandbox::User "root";\n')
        self._environment = {
            "APT_CONFIG": str(top / "apt.conf"),
            "DPKG_ADMINDIR": str(self.root / "var/lib/dpkg"),
        }

    @staticmethod
    def _control(name: str, version: str, more: str) -> str:
        fields = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: test\n"
        return f"{fields}Description: test\n{more}".rstrip("\n") + "\n"

    def has(self, name: str, version: str = "1", more: str = "", files: str = "", **how: str):
        status = how.get("status", "install ok installed")
        self._status += f"{self._control(name, version, more)}Status: {status}\n\n"
        write(self.root / f"var/lib/dpkg/info/{name}.list", f"{files or '/.'}\n")

    def offers(self, name: str, version: str = "2", more: str = "", suite: str = "bookworm"):
        entry = f"{self._control(name, version, more)}Filename: {name}.deb\nSize: 1000\n\n"
        self._offered[suite] = self._offered.get(suite, "") + entry

    def downloaded(self, name: str, version: str, files: Mapping[str, str]) -> None:
        tree = self._top / name
        write(tree / "DEBIAN/control", self._control(name, version, ""))
        write(tree / "DEBIAN/conffiles", "".join(f"{it}\n" for it in files if it.endswith(".conf")))
        (tree / "DEBIAN").chmod(0o755)
        for path, text in files.items():
            write(tree / path.lstrip("/"), text)
        deb = self.root / f"var/cache/apt/archives/{name}_{version.replace(':', '%3a')}_all.deb"
        subprocess.run(["dpkg-deb", "-Znone", "-b", tree, deb], check=True, capture_output=True)

    def update(self) -> None:
        write(self.root / "var/lib/dpkg/status", self._status)
        for suite, entries in self._offered.items():
            place, index = self._top / "repo/dists" / suite, "main/binary-all/Packages"
            write(place / index, entries)
            write(
                place / "Release",
                f"Origin: Debian\nLabel: Debian\nSuite: {suite}\nCodename: {suite}\nSHA256:\n"
                f" {hashlib.sha256(entries.encode()).hexdigest()} {len(entries)} {index}\n",
            )
        line = f"deb [trusted=yes arch=all] copy:{self._top}/repo {{}} main\n"
        write(self.root / "etc/apt/sources.list", "".join(map(line.format, self._offered)))
        environment = {**os.environ, **self._environment}
        subprocess.run(["apt-get", "update"], env=environment, check=True, capture_output=True)
        for cache in self.root.glob("var/cache/apt/*.bin"):
            cache.unlink()

    def read(self) -> PendingUpgrade:
        sections = []
        for section in due.SECTIONS[:2]:
            line = section.line
            for place in PLACES:
                line = line.replace(place, f"{self.root}{place}")
            # dpkg knows the modules by their real paths.
            line = line.replace("${place#/lib}", f"${{place#{self.root}/lib}}")
            sections.append(replace(section, line=line))
        answers = run(LocalRunner(None, self._environment), "a1", sections, timeout_s=300)
        return due.parse_pending_upgrade(
            "a1",
            {**answers, "due_checker": ScriptSectionOutput(), "due_rules": ScriptSectionOutput()},
        )

    def state(self) -> dict[Path, tuple[int, int]]:
        return {it: (it.lstat().st_ctime_ns, it.lstat().st_size) for it in self.root.rglob("*")}


def _edit_configuration(debian: Debian) -> None:
    shipped = hashlib.md5(b"old").hexdigest()
    files = {name: f"{debian.root}/etc/{name}.conf" for name in ("asks", "same", "alike", "plain")}
    for name, path in files.items():
        write(Path(path), "old" if name == "plain" else "password")
    debian.has(
        "web", "1:1", "Conffiles:\n" + "".join(f" {it} {shipped}\n" for it in files.values())
    )
    debian.offers("web", "1:2")
    texts = ("new", "old", "password", "new")
    debian.downloaded("web", "1:2", dict(zip(files.values(), texts, strict=True)))
    write(debian.root / "etc/far.conf", "mine")
    unit = "/lib/systemd/system/ssh.service"
    debian.has("far", more=f"Conffiles:\n {debian.root}/etc/far.conf {shipped}", files=unit)
    write(debian.root / "var/lib/dpkg/info/far.postinst", "_dh_action=restart\n")
    debian.offers("far", more="Installed-Size: 300")
    write(debian.root / "etc/made", "mine")
    write(debian.root / "var/lib/ucf/registry", f"far \t {debian.root}/etc/made\n")
    write(debian.root / "var/lib/ucf/hashfile", f"{shipped}  {debian.root}/etc/made\n")


def _offer_kernel(debian: Debian) -> None:
    own = ("kernel/net/veth.ko", "kernel/net/vxlan.ko", "kernel/net/dm-crypt.ko")
    files = (*own, "updates/dkms/zfs.ko")
    write(debian.root / f"lib/modules/{NOW}/modules.dep", "".join(f"{it}:\n" for it in files))
    for name in ("veth", "vxlan", "dm_crypt", "zfs"):
        (debian.root / "sys/module" / name).mkdir(parents=True)
    paths = "\n".join(f"/lib/modules/{NOW}/{it}" for it in own)
    debian.has("linux-image-1.0.0-1-amd64", files=paths)
    debian.has("linux-image-amd64")
    debian.offers("linux-image-amd64", more=f"Depends: linux-image-{NEXT}")
    debian.offers(f"linux-image-{NEXT}")
    place = f"/lib/modules/{NEXT}"
    built = {f"{place}/{own[0]}.xz": "", f"{place}/modules.builtin": f"{own[2]}\n"}
    debian.downloaded(f"linux-image-{NEXT}", "2", built)


@pytest.fixture(scope="module")
def troubled(tmp_path_factory: pytest.TempPathFactory) -> PendingUpgrade:
    """A host with one of each trouble, which is read without any change to it."""
    debian = Debian(tmp_path_factory.mktemp("apt"))
    debian.has("proxmox-ve")
    debian.has("base-files")
    debian.offers("base-files", more="Conflicts: proxmox-ve\nEssential: yes", suite="trixie")
    debian.has("held", status="hold ok installed")
    debian.offers("held")
    debian.has("stuck", status="install ok half-configured")
    debian.has("pinned", "3")
    debian.offers("pinned")
    pin = "Package: pinned\nPin: version 2\nPin-Priority: 1001\n"
    write(debian.root / "etc/apt/preferences", pin)
    _edit_configuration(debian)
    _offer_kernel(debian)
    debian.update()
    before = debian.state()
    host = debian.read()
    assert debian.state() == before
    assert host.plan.error is None
    return host


@pytest.mark.integration
@needs_apt
class TestRealApt:
    def test_apt_plan_lists_changes_held_packages_and_sizes(self, troubled: PendingUpgrade) -> None:
        plan = troubled.plan.value
        assert {it.name: it.action for it in plan.changes} == {
            **dict.fromkeys(("base-files", "web", "far", "linux-image-amd64"), "upgrade"),
            "proxmox-ve": "remove",
            "pinned": "downgrade",
            f"linux-image-{NEXT}": "install",
        }
        assert (plan.held, plan.unfinished, plan.unlisted) == (("held",), ("stuck",), ())
        assert {it.name: it.release for it in plan.changes if it.release} == {
            "base-files": "trixie"
        }
        assert (plan.growth, plan.download) == (300 * 1024, 4000)
        assert due.summarise_pending_upgrades({"a1": troubled}, {"a1": well()})["a1"] == (
            "6 packages to upgrade or install; 1 to remove; 1 held back; "
            f"new kernel {NEXT}; restarts ssh"
        )

    def test_conffile_conflict_is_certain_only_if_both_admin_and_package_changed_the_file(
        self, troubled: PendingUpgrade
    ) -> None:
        edited = {Path(it.path).name: it.certain for it in troubled.plan.value.edited}
        assert edited == {"asks.conf": True, "far.conf": False, "made": False}

    def test_kernel_modules_in_use_are_looked_up_in_the_downloaded_kernel_package(
        self, troubled: PendingUpgrade
    ) -> None:
        shipped = {it.name: it.shipped for it in troubled.plan.value.modules}
        assert shipped == {"veth": True, "dm_crypt": True, "vxlan": False, "zfs": False}

    def test_upgrade_checks_fail_when_apt_would_remove_downgrade_or_hold_back_packages(
        self, troubled: PendingUpgrade
    ) -> None:
        red = {name for name, it in DUE.items() if verdict(it, _given(troubled)) == "fail"}
        assert red >= {
            *("no_package_is_half_installed", "upgrade_removes_nothing_vital"),
            *("upgrade_holds_nothing_back", "upgrade_downgrades_nothing"),
            *("due_packages_are_of_one_release", "due_kernel_has_the_modules_in_use"),
            "upgrade_keeps_changed_configuration",
        }

    def test_pending_apt_update_passes_pre_upgrade_checks_and_stale_apt_lists_give_an_error(
        self, tmp_path: Path
    ) -> None:
        debian = Debian(tmp_path)
        debian.has("libc6")
        debian.offers("libc6", suite="bookworm-security")
        debian.update()
        given = _given(debian.read())
        assert (
            given["pending_upgrades"]["a1"].plan.value.summary(())
            == "1 package to upgrade or install"
        )
        assert {verdict(it, given) for it in DUE.values()} <= {"pass", verdict(_skips, {})}
        lists = debian.root / "var/lib/apt/lists"
        os.utime(lists, (0, 0))
        assert "days old" in debian.read().plan.error
        shutil.rmtree(lists)
        lists.mkdir()
        assert debian.read().plan.error == "there are no package lists"

    def test_deleted_conffile_is_reported_as_a_conflict_when_the_new_package_changes_it(
        self, tmp_path: Path
    ) -> None:
        debian = Debian(tmp_path)
        shipped = hashlib.md5(b"old").hexdigest()
        files = {it: f"{debian.root}/etc/{it}.conf" for it in ("asks", "same", "diverted")}
        debian.has(
            "web", more="Conffiles:\n" + "".join(f" {it} {shipped}\n" for it in files.values())
        )
        debian.offers("web")
        debian.downloaded("web", "2", dict(zip(files.values(), ("new", "old", "new"), strict=True)))
        diverted = files["diverted"]
        write(debian.root / "var/lib/dpkg/diversions", f"{diverted}\n{diverted}.distrib\n:\n")
        debian.update()
        edited = debian.read().plan.value.edited
        assert [(Path(it.path).name, it.certain) for it in edited] == [("asks.conf", True)]

    def test_phased_updates_are_not_reported_as_held_back(self, tmp_path: Path) -> None:
        debian = Debian(tmp_path)
        phased = "Phased-Update-Percentage: 0"
        for name, more in {"phased": phased, "waits": "Depends: phased (>= 2)"}.items():
            debian.has(name)
            debian.offers(name, more=more)
        debian.has("stuck")
        debian.offers("stuck", more="Depends: gone")
        debian.update()
        assert debian.read().plan.value.held == ("stuck",)

    @pytest.mark.parametrize(
        ("release", "kernels", "result"),
        [(NEXT, (NEXT,), "fail"), ("", ("board-linux 2",), "fail"), (NOW, (), "pass")],
    )
    def test_kernel_upgraded_under_the_same_package_name_fails_if_it_lacks_a_module_in_use(
        self, release, kernels, result, tmp_path
    ) -> None:
        debian = Debian(tmp_path)
        write(debian.root / f"lib/modules/{NOW}/modules.dep", "updates/dkms/zfs.ko:\n")
        (debian.root / "sys/module/zfs").mkdir(parents=True)
        debian.has("board-linux", files=f"{debian.root}/lib/modules/{NOW}/modules.builtin")
        debian.has("board-linux-headers")
        debian.offers("board-linux", more=release and f"Armbian-Kernel-Version-Family: {release}")
        debian.update()
        host = debian.read()
        assert host.plan.value.kernels == kernels
        assert "board-linux-headers=1" in host.plan.value.for_kernels
        found = verdict(DUE["due_kernel_has_the_modules_in_use"], _given(host))
        assert (found == "fail") == (result == "fail")

    def test_broken_apt_dependencies_are_reported_as_an_error(self, tmp_path: Path) -> None:
        debian = Debian(tmp_path)
        debian.has("web", more="Depends: gone")
        debian.offers("other")
        debian.update()
        assert "Depends: gone" in debian.read().plan.value.error


def _skips() -> None:
    pytest.skip("does not apply")


def _given(host: PendingUpgrade) -> dict[str, object]:
    boot = saying("kernels", *(f"{it} 1.0.0-1-amd64" for it in ("running", "image", "initrd")))
    return {
        "host": "a1",
        "pending_upgrades": {"a1": host},
        "host_boot_facts": {"a1": boot},
        "inventory": site(),
    }


def test_pve8to9_is_run_without_write_access_when_apt_sources_name_the_next_release() -> None:
    probe = ["unshare", "--mount", "mount", "-n", "--rbind", "/etc", "/etc"]
    if not shutil.which("unshare") or subprocess.run(probe, check=False).returncode:
        pytest.skip("a mount namespace needs root")
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        top = Path(name)
        tool(top, "dpkg-query", "echo 8.4.1")
        said = r"\033[0mFAIL: no quorum\n\033[0mWARN: guests run\nFAILURES: 1\n"
        tool(top, "pve8to9", f"echo >{top}/written; printf '{said}'")
        section = due.SECTIONS[2]
        section = replace(section, line=section.line.replace("/etc/apt/", f"{top}/"))
        for suite, expected in (("bookworm", ("", ())), ("trixie", ("pve8to9", ("no quorum",)))):
            write(top / "sources.list.d/pve.sources", f"Suites: {suite}\n")
            answer = run(LocalRunner(top), "a1", [section], timeout_s=300)[section.name]
            assert due.parse_release_checker(answer.output()) == expected
        assert not (top / "written").exists()


def test_systemd_upgrade_does_not_list_user_sessions_as_restarting() -> None:
    plan = UpgradePlan(
        manager="apt",
        changes=(PackageChange(name="systemd", action="upgrade"),),
        services={"systemd": ("user@.service", "systemd-journald.service")},
        restarting=("systemd",),
    )
    running = ("user@0.service", "systemd-journald.service")
    assert plan.summary(running) == "1 package to upgrade or install; restarts systemd-journald"


def test_pending_upgrades_are_not_queried_on_an_unreachable_host() -> None:
    away = unknown_record(HostBootFacts, "ssh a1", Unreachable("no route"))
    dues = due.read_pending_upgrades(ScriptedRunner({}), {"a1": away})
    assert due.summarise_pending_upgrades(dues, {"a1": away}) == {
        "a1": "pending upgrades unknown: no route"
    }


def test_exemption_for_an_upgrade_check_is_not_flagged_unused_when_the_check_did_not_run() -> None:
    assert {name for name in EVERY if DUE_CHECKS.fullmatch(name)} == {*DUE}
    entry = {"check": "upgrade_has_room", "targets": ["a1"], "reason": "the disk grows by itself"}
    assert apply_not_applicable((), site(not_applicable=[entry])) == ()


CONFTEST = """
import pytest
from tests.support.checks.look_upgrades import answers
from tests.support.checks.host_boots import well
from blackstart.predict.upgrades import collect as due

@pytest.fixture(scope="session")
def host_boot_facts():
    return {"a1": well()}

@pytest.fixture(scope="session")
def site():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(due, "run_with_retry", lambda *_, **__: answers())
        yield type("Site", (), {"runner": None})
"""


def test_pending_upgrade_checks_run_only_when_enabled_by_their_pytest_option(
    pytester: pytest.Pytester,
) -> None:
    pytester.makefile(".yaml", lab=json.dumps(LAB))
    pytester.makeconftest(CONFTEST)
    shutil.copy(CHECKS / "test_due_packages.py", pytester.path)
    words = ("--inventory", "lab.yaml", "--findings", "found.json", "--assert=plain")
    for more, expected in (((), set()), (("--due", "--due-lines=due.json"), {*DUE})):
        inline_pytest.run(pytester, *words, *more)
        findings = FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
        assert {(it.check, it.verdict) for it in findings} == {(it, "pass") for it in expected}
    assert json.loads((pytester.path / "due.json").read_text()) == {"a1": "no pending upgrades"}


@pytest.mark.extended
@pytest.mark.parametrize("check", ["upgrade_has_room", "boot_has_room"])
def test_capture_command_records_pending_upgrades_only_for_an_upgrade_check(
    check: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    said = answers() | healthy.answers()
    monkeypatch.setattr(look, "connect", lambda *_, **__: nullcontext(SimpleNamespace(runner=None)))
    monkeypatch.setattr(
        look, "run", lambda _, __, sections, **___: {it.name: said[it.name] for it in sections}
    )
    write(tmp_path / "lab.yaml", json.dumps(LAB))
    file = tmp_path / "a1.look"
    words = ["a1", "--inventory", str(tmp_path / "lab.yaml"), "--check", check, "-o", str(file)]
    assert CliRunner().invoke(look.look, words, catch_exceptions=False).exit_code == 0
    recorded = Look.read(file)
    assert ("due" in recorded.parts) == (check in DUE)
    assert recorded.answer() == ("pass", "")
