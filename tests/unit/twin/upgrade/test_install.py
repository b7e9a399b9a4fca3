"""Planning, downloading and installing packages, with a real apt and dpkg."""

from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unproven, Unreachable
from blackstart.twin.upgrade import session
from blackstart.twin.upgrade.install import install, plan


def upgrade(system):
    return install(system.session(), plan(system.session()), 600)


def test_packages_are_installed_and_removed_and_changed_configuration_is_kept(system):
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


def test_a_failed_script_names_its_package_and_cause(system):
    system.install(system.package("app", "1"), system.package("zoo", "1"))
    script = "echo building; echo sudo: unable to resolve host; echo E: hook failed >&2; exit 1"
    system.offer(system.package("app", "2", postinst=script), system.package("zoo", "2"))
    result = upgrade(system)
    assert (result.failed, result.log.package) == (True, "app")
    assert result.output == ("building", "E: hook failed")
    assert "E: hook failed | " in result.log.words


def test_a_download_with_another_digest_is_not_installed(system):
    system.install(system.package("app", "1"))
    system.offer(package := system.package("app", "2"))
    package[0].write_bytes(bytes(package[0].stat().st_size))
    with pytest.raises(Unproven, match="does not match nas's package lists"):
        upgrade(system)
    assert system.versions == ["app=1"]


def test_an_error_of_apt_itself_is_unproven(system):
    system.install(system.package("app", "1"))
    system.offer(system.package("app", "2"))
    system.write("etc/apt/apt.conf.d/hook", 'DPkg::Pre-Invoke { "false"; };')
    with pytest.raises(Unproven, match="apt failed before upgrading any package"):
        upgrade(system)


def test_a_package_that_apt_skips_is_unproven(system):
    system.install(system.package("app", "1"))
    system.offer(system.package("app", "2"))
    planned = plan(system.session())
    system.write("etc/apt/preferences", "Package: app\nPin: version 2\nPin-Priority: -1\n")
    with pytest.raises(Unproven, match="not upgraded as planned: app is 1, not 2"):
        install(system.session(), planned, 600)


def test_files_that_the_twin_cannot_store_are_unproven(system):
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

    return session.Session(SimpleNamespace(run=run), "nas", "", print, lambda: stopped)


def test_a_job_outlasts_a_restart_of_sshd(monkeypatch):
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
def test_a_job_that_does_not_end_is_unproven(monkeypatch, twin, timeout_s, message):
    for name in ("POLL_S", "PROMPT_S", "SILENCE_S"):
        monkeypatch.setattr(session, name, 0)
    with pytest.raises(Unproven, match=message):
        twin.run_job("packages", "/job", timeout_s)
