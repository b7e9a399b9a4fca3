"""The present login, judged by what a real sshd makes of a configuration."""

import shlex
import subprocess

import pytest

from blackstart.drills.engine.own_reboot.logins import read_recent_logins
from blackstart.drivers.sections import ShellScriptFile, run, shell_section
from blackstart.observe.collect.host import ssh_login
from blackstart.observe.collect.host.unit_settings import for_each_service
from tests.support.common.privileges import need_namespaces
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.servers.sshd import SSHD

CONNECTION = {"SSH_CONNECTION": "192.0.2.1 50000 192.0.2.10 22", "SUDO_USER": ""}
LOGIN = "root 192.0.2.1 192.0.2.10 22 publickey"


class WithEmptyRun(LocalRunner):
    """Runs scripts in a mount namespace whose /run has only what sshd needs."""

    def run(self, host, command, *, timeout_s, stdin=None):
        prepare = "mount -n -t tmpfs run /run && mkdir -m 755 /run/sshd"
        inside = f"exec unshare --mount --propagation private sh -c '{prepare} && {command}'"
        return super().run(host, inside, timeout_s=timeout_s, stdin=stdin)


def obstacles(top, config, strict="no", logins=(LOGIN,), convert="cat"):
    """Return the settings that would refuse the login under this sshd_config."""
    need_namespaces("mount")
    if SSHD is None:
        pytest.skip("needs sshd: apt install openssh-server")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", top / "key"], check=True)
    (top / "sshd_config").write_text(
        f"StrictModes {strict}\nHostKey {top}/key\n{config.format(top=top)}\nMatch all\n"
        f"AuthorizedKeysFile {top}/key.pub\n"
    )
    (top / "systemd/system").mkdir(parents=True)
    (top / "systemd/system/own.service").write_text(
        f"[Service]\nExecStart={top}/sshd -D -f {top}/sshd_config\n"
    )
    (top / "sshd").write_text(f'#!/bin/sh\nout=$({SSHD} "$@") && echo "$out" | {convert}\n')
    (top / "sshd").chmod(0o755)
    shown = "Id=own.service\\nSubState=running\\nMainPID=7\\n"
    tool(top, "systemctl", f"[ $1 = show ] && printf '{shown}'")
    text = "server=7 logins='{}'\n".format("\n".join(logins))
    text += for_each_service(ShellScriptFile(ssh_login.__file__)("login"))
    section = shell_section("login", 30, text.replace("/etc/systemd/", f"{top}/systemd/"))
    answers = run(WithEmptyRun(top, CONNECTION), "here", [section], timeout_s=60)
    login = ssh_login.read_login(answers["login"].output())
    assert login.state == "checked"
    return [it.setting.split()[0] for it in login.obstacles]


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ("", []),
        ("Port 22\nPort 2222\nListenAddress 192.0.2.10", []),
        ("Port 2222", ["ListenAddress"]),
        ("ListenAddress 192.0.2.99", ["ListenAddress"]),
        ("AddressFamily inet6", ["ListenAddress"]),
        ("PermitRootLogin no", ["PermitRootLogin"]),
        ("PermitRootLogin no\nMatch Address 192.0.2.0/24\nPermitRootLogin yes", []),
        ("AllowUsers ann ro?t@192.0.2.0/24", []),
        ("AllowUsers ann", ["AllowUsers"]),
        ("AllowUsers root@192.0.2.*,!192.0.2.1", ["AllowUsers"]),
        ("DenyUsers root@198.51.100.*", []),
        ("DenyGroups root", ["DenyGroups"]),
        ("AllowGroups ssh-users", ["AllowGroups"]),
        ("PubkeyAuthentication no", ["PubkeyAuthentication"]),
        ("AuthenticationMethods publickey,password", ["AuthenticationMethods"]),
        ("AuthenticationMethods password publickey", []),
        ("Match User root\nForceCommand internal-sftp", ["ForceCommand"]),
        ("Match User ann\nForceCommand internal-sftp\nChrootDirectory /srv", []),
        ("Match all\nAuthorizedKeysFile {top}/keys/%u", ["AuthorizedKeysFile"]),
        ("Match all\nAuthorizedKeysFile {top}/keys/%u {top}/key.pub", []),
    ],
)
def test_configurations(tmp_path, config, expected):
    assert obstacles(tmp_path, config) == expected


def test_settings_for_root_do_not_apply_to_another_user(tmp_path):
    config = "PermitRootLogin no\nDenyUsers nobody\nAuthorizedKeysCommand /bin/true"
    config += "\nAuthorizedKeysCommandUser nobody"
    assert obstacles(tmp_path, config, logins=[LOGIN.replace("root", "nobody")]) == ["DenyUsers"]


def test_strict_modes_reject_a_key_file_that_others_can_replace(tmp_path):
    tmp_path.chmod(0o777)
    assert obstacles(tmp_path, "", strict="yes") == ["AuthorizedKeysFile"]


def test_a_locked_account_is_refused_only_without_pam():
    lines = ("login ann 192.0.2.1 192.0.2.1 192.0.2.10 22", "socket", "locked", "keys usable /k")
    assert not ssh_login.read_login((*lines, "config usepam yes")).obstacles
    assert ssh_login.read_login((*lines, "config usepam no")).obstacles


@pytest.mark.parametrize(
    "convert",
    [
        "grep -vi ^authorizedkeysfile",
        "grep -vi ^permitrootlogin",
        "sed 's/^strictmodes no/strictmodes off/I'",
        "{ case $* in *-T*) exit 1 ;; esac; }",
    ],
)
def test_a_listing_that_is_not_understood_gives_no_verdict(tmp_path, convert):
    with pytest.raises(ValueError, match=r"sshd -T|strictmodes"):
        obstacles(tmp_path, "", convert=convert)


def test_each_login_is_evaluated(tmp_path):
    logins = [LOGIN.replace("root", "nobody").replace("publickey", "password"), LOGIN]
    assert obstacles(tmp_path, "AllowUsers nobody", logins=logins) == ["AllowUsers"]


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ("PermitRootLogin yes\nPubkeyAuthentication no", []),
        ("PermitRootLogin prohibit-password", ["PermitRootLogin"]),
        (
            "PermitRootLogin yes\nPasswordAuthentication no\nKbdInteractiveAuthentication no",
            ["PasswordAuthentication"],
        ),
    ],
)
def test_login_with_a_password(tmp_path, config, expected):
    logins = [LOGIN.replace("publickey", "password")]
    assert obstacles(tmp_path, config, logins=logins) == expected


LISTENS = "100.5 home sshd[7]: Server listening on 0.0.0.0 port 22."
ACCEPTED = "200.5 home sshd[9]: Accepted publickey for {} from 192.0.2.1 port 50000 ssh2: ED25519"
RELOADS = LISTENS.replace("100.5", "300.5")


@pytest.mark.parametrize(
    ("journal", "edited_at", "users"),
    [
        ([LISTENS, *map(ACCEPTED.format, ("root", "ann", "root"))], 50, ["ann", "root"]),
        ([LISTENS, ACCEPTED.format("root"), RELOADS, ACCEPTED.format("ann")], 400, ["ann"]),
        ([LISTENS, ACCEPTED.format("root"), RELOADS], 300, []),
        ([LISTENS, ACCEPTED.format("root"), RELOADS], 400, ["root"]),
        ([LISTENS, ACCEPTED.format("$(reboot)")], 50, []),
    ],
)
def test_recent_logins_are_those_that_the_loaded_settings_admit(
    tmp_path, journal, edited_at, users
):
    tool(tmp_path, "journalctl", shlex.join(["printf", r"%s\n", *journal]))
    tool(tmp_path, "stat", f"echo {edited_at}")
    tool(tmp_path, "ip", "echo 192.0.2.1 dev eth0 src 192.0.2.10 uid 0")
    logins = read_recent_logins(LocalRunner(tmp_path, {}), "here")
    assert logins == [LOGIN.replace("root", user) for user in users]


@pytest.mark.parametrize(("config", "expected"), [("", []), ("AllowUsers Root", ["AllowUsers"])])
def test_keywords_may_have_any_case_but_values_keep_theirs(tmp_path, config, expected):
    assert obstacles(tmp_path, config, convert="awk '{ $1 = toupper($1) } 1'") == expected


def test_output_that_is_not_understood_is_no_verdict(tmp_path):
    with pytest.raises(ValueError, match="sshd -T printed no"):
        obstacles(tmp_path, "", convert="tr ' ' =")
