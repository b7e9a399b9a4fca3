"""Planning, downloading and installing packages, with a real apt and dpkg."""

from types import SimpleNamespace

import pytest

from blackstart.copies.twin.upgrade import session
from blackstart.copies.twin.upgrade.install import install, plan
from blackstart.drivers.base import CommandResult
from blackstart.errors import Unproven, Unreachable

pytestmark = pytest.mark.integration


def upgrade(system):
    return install(system.session(), plan(system.session()), 600)


def test_twin_upgrade_installs_and_removes_packages_and_keeps_edited_configuration_files(system):
    system.install(
        system.package("app", "1", files={"etc/app.conf": "1"}), system.package("tool", "1")
    )
    system.write("etc/app.conf", "mine")
    relations = "Depends: lib", "Conflicts: tool", "Priority: required", "Essential: yes"
    system.offer(
        system.package("app", "1:2", *relations, files={"etc/app.conf": "2"}),
        system.package("lib", "1"),
    )
    result = upgrade(system)
    assert (result.failed, result.removed_manual) == (False, ("tool",))
    assert system.versions == ["app=1:2", "lib=1"]
    assert system.shell("apt-mark showauto").split() == ["lib"]
    assert (system.root / "etc/app.conf").read_text() == "mine"
    assert [it[:21] for it in result.log.asked] == ["replace /etc/app.conf"]


def test_twin_upgrade_reports_the_package_and_error_when_a_postinst_script_fails(system):
    system.install(system.package("app", "1"), system.package("zoo", "1"))
    script = "echo building; echo sudo: unable to resolve host; echo E: hook failed >&2; exit 1"
    system.offer(system.package("app", "2", postinst=script), system.package("zoo", "2"))
    result = upgrade(system)
    assert (result.failed, result.log.package) == (True, "app")
    assert result.output == ("building", "E: hook failed")
    assert "E: hook failed | " in result.log.words


def test_twin_upgrade_raises_unproven_and_installs_nothing_when_a_package_digest_mismatches(system):
    system.install(system.package("app", "1"))
    system.offer(package := system.package("app", "2"))
    package[0].write_bytes(bytes(package[0].stat().st_size))
    with pytest.raises(Unproven, match="does not match nas's package lists"):
        upgrade(system)
    assert system.versions == ["app=1"]


def test_twin_upgrade_raises_unproven_when_apt_fails_before_upgrading_any_package(system):
    system.install(system.package("app", "1"))
    system.offer(system.package("app", "2"))
    system.write("etc/apt/apt.conf.d/hook", 'DPkg::Pre-Invoke { "false"; };')
    with pytest.raises(Unproven, match="apt failed before upgrading any package"):
        upgrade(system)


def test_twin_upgrade_raises_unproven_when_apt_skips_a_planned_package(system):
    system.install(system.package("app", "1"))
    system.offer(system.package("app", "2"))
    planned = plan(system.session())
    system.write("etc/apt/preferences", "Package: app\nPin: version 2\nPin-Priority: -1\n")
    with pytest.raises(Unproven, match="not upgraded as planned: app is 1, not 2"):
        install(system.session(), planned, 600)


def test_twin_upgrade_raises_unproven_when_the_twin_cannot_store_the_downloaded_packages(system):
    system.install(system.package("app", "1"))
    system.offer(system.package("app", "2"))
    system.write("var/cache/apt/archives/blackstart-upgrade", "")
    with pytest.raises(Unproven, match="cannot store the downloaded files: mkdir"):
        upgrade(system)


def scripted(*polls, stopped=False):
    """Return a session whose job gives these replies, and then repeats the last one."""
    replies = [*polls]

    def run(_host, command, **_):
        if "echo lost" not in command:
            return CommandResult(0, "step Setting up app (2) ...\nlast Go on?\n", "")
        reply = replies.pop(0) if len(replies) > 1 else replies[0]
        if isinstance(reply, Exception):
            raise reply
        return CommandResult(0, reply, "")

    return session.TwinSshSession(SimpleNamespace(run=run), "nas", "", print, lambda: stopped)


def test_upgrade_job_returns_its_exit_code_when_ssh_is_briefly_unreachable(monkeypatch):
    monkeypatch.setattr(session, "POLL_S", 0)
    twin = scripted("running 1", Unreachable("refused"), "ended 100")
    assert twin.run_job("packages", "/job", 600)[0] == 100


@pytest.mark.parametrize(
    ("twin", "timeout_s", "message"),
    [
        (scripted("lost"), 600, "interrupted"),
        (scripted("reading 1"), 600, "app waits for terminal input: Go on"),
        (scripted("running 1"), 0, "app did not finish within 0 s"),
        (scripted(Unreachable("refused")), 600, "stopped responding: refused"),
        (scripted("ended 0", stopped=True), 600, "switched itself off"),
    ],
)
def test_upgrade_job_raises_unproven_when_it_is_interrupted_or_never_finishes(
    monkeypatch, twin, timeout_s, message
):
    for name in ("POLL_S", "PROMPT_S", "SILENCE_S"):
        monkeypatch.setattr(session, name, 0)
    with pytest.raises(Unproven, match=message):
        twin.run_job("packages", "/job", timeout_s)
