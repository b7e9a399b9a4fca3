"""What scripts do at boot, settings in no file, conditions and passwords, by the real script."""

import os
from pathlib import Path

import pytest

from blackstart.model.hosts.boot import BootPasswordPrompt, SystemdUserUnit, UnmetUnitCondition
from blackstart.model.hosts.manual_changes import SETTINGS, UnsavedSetting
from blackstart.observe.collect.host.runtime_settings import parse_runtime_only_settings
from tests.support.checks.host_boots import ask, saying
from tests.support.common.files import write
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool


def unwritten(top: Path, **files: str) -> tuple[UnsavedSetting, ...]:
    """A host with a route, a macvlan interface and two kernel settings."""
    for name, value in {
        "sys/vm/max_map_count": "262144",
        "sys/vm/nr_hugepages": "0",
        "sys/net/ipv4/ip_unprivileged_port_start": "53",
        "cmdline": "root=/dev/sda1 quiet",
    }.items():
        write(top, f"proc/{name}", f"{value}\n")
    for name in ("devices/virtual/net/shim/uevent", "devices/virtual/net/docker0/uevent"):
        write(top, f"sys/{name}", "INTERFACE=x\n")
    write(top, "sys/class/net/eno1/x")
    for place in ("etc", "usr", "run", "var", "root", "opt"):
        write(top, f"{place}/x")
    for name, text in files.items():
        write(top, f"etc/{name}", text)
    tools = top / "tools"
    tools.mkdir(exist_ok=True)
    tool(tools, "ip", "echo '10.20.0.0/16 via 192.0.2.5 dev eno1'")
    names = ("proc", "sys", "etc", "usr", "run", "var", "root", "opt")
    places = {name: top / name for name in names}
    found = asked("unwritten", "hooks", tools=tools, **places).unsaved_settings
    assert found.error is None, found.error
    return found.value or ()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize(
    ("saved", "expected"),
    [
        ("# mtu 9000\ngateway 192.0.2.1\n# dns-nameservers 192.0.2.1", ["mtu", "resolver"]),
        ("mtu 9000\ndns-nameservers 192.0.2.53 192.0.2.1", []),
    ],
)
def test_mtu_and_name_server_are_reported_unless_saved(tmp_path, saved, expected) -> None:
    write(tmp_path, "sys/class/net/eno1/mtu", "9000\n")
    write(tmp_path, "sys/class/net/eno1/master")
    write(tmp_path, "run/resolvconf/resolv.conf", "nameserver 192.0.2.1\n")
    write(tmp_path, "etc/network/interfaces", f"{saved}\n")
    (tmp_path / "etc/resolv.conf").symlink_to("../run/resolvconf/resolv.conf")
    assert [setting.option for setting in unwritten(tmp_path) if setting.option] == expected


def test_what_stands_in_no_file(tmp_path: Path) -> None:
    assert [f"{item.kind} {item.text}" for item in unwritten(tmp_path)] == [
        "sysctl vm.max_map_count=262144",
        "sysctl net.ipv4.ip_unprivileged_port_start=53",
        "route 10.20.0.0/16 via 192.0.2.5",
        "card shim",
    ]


def test_what_a_file_names_is_written(tmp_path: Path) -> None:
    files = {
        "sysctl.d/9.conf": "vm.max_map_count = 262144\nnet.ipv4.ip_unprivileged_port_start=53\n",
        "network/interfaces": "up ip route add 10.20.0.0/16 via 192.0.2.5\n"
        "up ip link add shim link eno1\n",
    }
    assert unwritten(tmp_path, **files) == ()


def test_sysctl_conf_is_read_by_its_link_alone(tmp_path: Path) -> None:
    text = "vm.max_map_count = 262144\nnet.ipv4.ip_unprivileged_port_start=53\n"
    first = unwritten(tmp_path, **{"sysctl.conf": text})
    assert [item.kind for item in first][:2] == ["sysctl", "sysctl"]
    (tmp_path / "etc/sysctl.d").mkdir()
    (tmp_path / "etc/sysctl.d/99-sysctl.conf").symlink_to("../sysctl.conf")
    assert "sysctl" not in {item.kind for item in unwritten(tmp_path)}


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("text", "there", "fails"),
    [
        ("ConditionPathExists={}/app.conf", False, True),
        ("ConditionPathExists={}/app.conf", True, False),
        ("ConditionPathExists=!{}/app.conf", True, True),
        ("ConditionPathExists=|{}/app.conf", False, False),
        ("AssertFileNotEmpty={}/app.conf", True, True),
        ("ConditionPathExists=/run/app", False, False),
        ("ConditionPathExists={}/tmp/app", False, True),
    ],
)
def test_conditions_that_do_not_hold(tmp_path: Path, text: str, there: bool, fails: bool) -> None:
    if there:
        write(tmp_path, "app.conf")
    line = text.format(tmp_path)
    file = write(tmp_path, "etc/systemd/system/app.service", f"[Unit]\n{line}\n")
    places = {name: tmp_path / name for name in ("tmp", "etc", "usr")}
    found = asked("conditions", **places).false_unit_conditions.value
    name, line = (
        it.replace(f"{tmp_path}/{top}", f"/{top}")
        for it, top in ((str(file), "etc"), (line, "tmp"))
    )
    assert found == (
        (UnmetUnitCondition(unit="app.service", file=name, text=line),) if fails else ()
    )


def test_a_condition_that_was_taken_back(tmp_path: Path) -> None:
    write(tmp_path, "usr/lib/systemd/system/app.service", "ConditionPathExists=/gone/app.conf\n")
    places = {name: tmp_path / name for name in ("etc", "usr")}
    write(tmp_path, "etc/x")
    assert len(asked("conditions", **places).false_unit_conditions.value or ()) == 1
    write(tmp_path, "etc/systemd/system/app.service.d/own.conf", "ConditionPathExists=\n")
    assert asked("conditions", **places).false_unit_conditions.value == ()


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("lines", "override", "lacks"),
    [
        ("EnvironmentFile=/gone/app.env", "", "EnvironmentFile=/gone/app.env"),
        ("EnvironmentFile=-/gone/app.env", "", ""),
        ("EnvironmentFile=/gone/*.env", "", ""),
        ("LoadCredential=token:/gone/token", "", "LoadCredential=/gone/token"),
        ("LoadCredential=token", "", ""),
        ("WorkingDirectory=/gone", "", "WorkingDirectory=/gone"),
        ("WorkingDirectory=/gone", "WorkingDirectory=/", ""),
        ("WorkingDirectory=~", "", ""),
        # What a command is given may be secret.
        ("ExecStart=/gone/python -m app --token x", "", "ExecStart=/gone/python"),
        ('ExecStart="/gone/my app" --token x', "", "ExecStart=/gone/my app"),
        ('ExecStart=/gone/app --file "/etc/my file"', "", "ExecStart=/gone/app"),
        ("ExecStart=-/gone/app", "", ""),
        ("ExecStart=!!/bin/sh -c x", "", ""),
        ("ExecStart=/gone/app", "ExecStart=\nExecStart=/bin/sh", ""),
        ("RootImage=/a.raw\nExecStart=/gone/app", "", ""),
    ],
)
def test_what_a_unit_needs_and_is_gone(
    tmp_path: Path, lines: str, override: str, lacks: str
) -> None:
    write(tmp_path, "etc/systemd/system/app.service", f"[Service]\n{lines}\n")
    write(tmp_path, "etc/systemd/system/app.service.d/own.conf", f"[Service]\n{override}\n")
    places = {name: tmp_path / name for name in ("etc", "usr")}
    found = asked("conditions", **places).false_unit_conditions.value
    assert found is not None
    assert [item.text for item in found] == [lacks] * bool(lacks)


def test_passwords_that_a_person_types(tmp_path: Path) -> None:
    write(tmp_path, "etc/openvpn/office.conf", "client\nauth-user-pass\n")
    write(tmp_path, "etc/openvpn/client/home.conf", "auth-user-pass /etc/openvpn/login\n")
    key = write(tmp_path, "site.key", "-----BEGIN ENCRYPTED PRIVATE KEY-----\n")
    write(tmp_path, "etc/nginx/nginx.conf", f"http {{\n  ssl_certificate_key {key};\n}}\n")
    found = asked("typed_keys", etc=tmp_path / "etc").password_prompts.value
    assert found == (
        BootPasswordPrompt(unit="openvpn@office.service", file="/etc/openvpn/office.conf"),
        BootPasswordPrompt(unit="nginx.service", file=str(key)),
    )
    write(tmp_path, "etc/nginx/conf.d/keys.conf", "ssl_password_file /etc/nginx/words;\n")
    assert len(asked("typed_keys", etc=tmp_path / "etc").password_prompts.value or ()) == 1


def test_units_of_users(tmp_path: Path) -> None:
    home = tmp_path / "home/ann"
    write(tmp_path, "etc/passwd", f"root:x:0:0::/root:/bin/sh\nann:x:1000:1000::{home}:/bin/sh\n")
    for name in ("web", "bot", "pipewire"):
        write(
            tmp_path,
            "sys/fs/cgroup/user.slice/user-1000.slice/user@1000.service/app.slice/"
            f"{name}.service/cgroup.procs",
            "812\n",
        )
    for name in ("web", "bot"):
        write(home, f".config/systemd/user/{name}.service")
    wants = home / ".config/systemd/user/default.target.wants"
    wants.mkdir()
    (wants / "web.service").symlink_to("../web.service")
    linger = write(tmp_path, "var/lib/systemd/linger/ann")
    write(tmp_path, "run/systemd/sessions/1", "UID=1000\nTYPE=tty\n")
    places = {name: tmp_path / name for name in ("etc", "sys", "var", "run")}
    bot = SystemdUserUnit(user=1000, name="bot.service", lingers=True, starts=False, quadlet=False)
    web = bot.model_copy(update={"name": "web.service", "starts": True})
    assert asked("user_units", **places).user_units.value == (bot, web)
    linger.unlink()
    tools = tmp_path / "tools"
    tools.mkdir()
    tool(tools, "ss", "echo 'LISTEN 0 9 127.0.0.1:80 *:* users:((\"web\",pid=812,fd=3))'")
    away = bot.model_copy(update={"lingers": False})
    assert asked("user_units", tools=tools, **places).user_units.value == (away,)
    tool(tools, "ss", "echo 'LISTEN 0 9 *:80 *:* users:((\"web\",pid=812,fd=3))'")
    assert len(asked("user_units", tools=tools, **places).user_units.value or ()) == 2
    write(tmp_path, "run/systemd/sessions/2", "UID=1000\nTYPE=wayland\n")
    assert asked("user_units", **places).user_units.value == ()


def test_files_that_mounts_need(tmp_path: Path) -> None:
    key = write(tmp_path, "smb")
    write(
        tmp_path,
        "etc/fstab",
        f"# //nas/x /x cifs credentials=/gone\n//nas/m /m cifs nofail,credentials={key} 0 0\n"
        "//nas/n /n cifs cred=/gone/smb,nofail 0 0\n",
    )
    write(
        tmp_path,
        "etc/pve/storage.cfg",
        "dir: vm\n\tpath /mnt/vm\n\tcontent images\n\ndir: b\n\tpath /mnt/b\n\tcontent backup\n",
    )
    facts = asked("mount_files", etc=tmp_path / "etc")
    assert facts.fstab_option_files_exist.value == {str(key): True, "/gone/smb": False}
    assert facts.proxmox_storage_directories.value == ("/mnt/vm",)


def test_what_firewalld_lets_in_until_it_starts_again(tmp_path: Path) -> None:
    write(tmp_path, "usr/bin/firewall-cmd")
    tools = tmp_path / "tools"
    tools.mkdir()
    tool(
        tools,
        "firewall-cmd",
        "echo public; echo '  services: '\n"
        "[ $1 = --permanent ] && echo '  ports: ' || echo '  ports: 80/tcp'",
    )
    places = {name: tmp_path / name for name in ("usr", "etc", "var")}
    assert asked("firewalld", tools=tools, **places).unsaved_firewalld_openings.value == (
        "--zone=public --add-port=80/tcp",
    )
    write(tmp_path, "etc/wireguard/wg0.conf", "PostUp = firewall-cmd --add-port=80/tcp\n")
    assert asked("firewalld", tools=tools, **places).unsaved_firewalld_openings.value is None
    tool(tools, "firewall-cmd", "exit 252")
    assert asked("firewalld", tools=tools, **places).unsaved_firewalld_openings.value == ()


def test_no_password_of_a_script_leaves_the_host(tmp_path: Path) -> None:
    lines = (
        "sshpass -p secret1 sshfs -o password_stdin u@192.0.2.20:/srv /mnt/far",
        "gocryptfs -extpass 'echo secret2' /srv/cipher /srv/plain",
        "mount -t cifs //192.0.2.20/x /mnt/x -o user=u,password=secret3",
        "echo -n secret4 | cryptsetup open /dev/sdb1 vault -",
        "docker run -d --name db -e PASS=secret5 postgres --password secret6",
        "docker exec db mysql -psecret7",
        "docker compose exec db mysql -psecret8",
        "docker login -u u -p secret9",
    )
    script = write(tmp_path, "etc/rc.local", "\n".join(("#!/bin/sh", *lines)))
    script.chmod(0o755)
    found = asked("acts", etc=tmp_path / "etc", var=tmp_path / "var").boot_commands.value or ()
    assert "secret" not in str(found)
    assert [(act.program, act.words[-1]) for act in found] == [
        ("mount", "/mnt/far"),
        ("mount", "/srv/plain"),
        ("mount", "/mnt/x"),
        ("cryptsetup", "-"),
        ("docker", "db"),
    ]


def test_unsaved_nat_rule_is_in_both_facts_and_is_reported_once() -> None:
    rule = "POSTROUTING -s 10.8.0.0/24 -o eno1 -j MASQUERADE"
    facts = saying("firewall", "current iptables:", "current *nat", f"current -A {rule}")
    assert facts.unsaved_settings.value == (UnsavedSetting(kind="nat", text=rule),)
    assert len(facts.unsaved_firewall_rules.value) == 1
    assert ask("settings_are_written", facts).words.count("-j MASQUERADE") == 1


def test_every_kind_is_known_to_copies_of_the_released_check():
    """``settings_are_written`` of 278e0559 raises ``KeyError`` for any other kind."""
    released = {"sysctl", "route", "rule", "selinux", "nat", "address", "card"}
    command = "ip -4 rule add priority 99 from 10.8.0.0/24 lookup 100"
    (policy,) = parse_runtime_only_settings((f"policy {command}",))
    assert {policy.kind, *SETTINGS} == released
    assert (policy.text, policy.is_policy) == (command, True)
