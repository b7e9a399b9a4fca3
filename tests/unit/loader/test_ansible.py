"""Ansible inventories as people have them: read as text within bounds, each problem by its line."""

from pathlib import Path

import pytest

from blackstart.errors import DocumentError
from blackstart.loader.ansible import AnsibleHost, read_ansible

INI = """\
# the whole site
mail ansible_host=192.0.2.9   # the oldest
[web]
web[01:03].lan ansible_port=2222 # behind the proxy
[db]
db-[a:b] ansible_user='x y'
2001:db8::4
[2001:db8::5]:2022
[site:children]
web
db
[site:vars]
ansible_user=deploy
ansible_password=never-taken
[all:vars]
ansible_user=low
ansible_ssh_private_key_file="~/.ssh/site"
"""
YAML = """\
all:
  vars: {ansible_user: pi}
  hosts:
    nas: {ansible_host: 192.0.2.20, ansible_port: 2222}
    windows: {ansible_connection: winrm}
    here: {ansible_connection: local}
    later: {ansible_host: "{{ lookup('env', 'LATER') }}"}
  children:
    web:
      hosts:
        web[1:2]:
      vars:
        ansible_user: web
        ansible_password: !vault |
          $ANSIBLE_VAULT;1.1;AES256
"""


def read(directory: Path, text: str | bytes, name: str = "hosts") -> dict[str, AnsibleHost]:
    """Its hosts by name."""
    file = directory / name
    file.write_bytes(text if isinstance(text, bytes) else text.encode())
    return {host.name: host for host in read_ansible(file)}


def test_ansible_ini_groups_ranges_and_variables_are_parsed(tmp_path: Path) -> None:
    found = read(tmp_path, INI)
    assert [*found] == [
        *("mail", "web01.lan", "web02.lan", "web03.lan", "db-a", "db-b"),
        *("2001:db8::4", "2001:db8::5"),
    ]
    mail, web, db = found["mail"], found["web02.lan"], found["db-a"]
    assert (mail.address, mail.user, mail.port, mail.key) == (
        *("192.0.2.9", "low"),
        *(None, "~/.ssh/site"),
    )
    assert (web.address, web.user, web.port, web.line) == ("web02.lan", "deploy", 2222, 4)
    assert db.user == "x y", "a host counts more than its groups"
    assert (found["2001:db8::5"].port, found["2001:db8::4"].port) == (2022, None)
    assert "never-taken" not in str(found)


def test_ansible_inventory_with_bom_and_crlf_parses_the_same(tmp_path: Path) -> None:
    saved = b"\xef\xbb\xbf" + INI.replace("\n", "\r\n").encode()
    assert read(tmp_path, saved) == read(tmp_path, INI)
    saved = b"\xef\xbb\xbf" + YAML.replace("\n", "\r\n").encode()
    assert read(tmp_path, saved, "hosts.yml") == read(tmp_path, YAML, "hosts.yml")


@pytest.mark.parametrize("name", ["hosts.yaml", "hosts"])
def test_ansible_yaml_inventory_is_parsed_and_non_ssh_hosts_are_skipped(
    tmp_path: Path, name: str
) -> None:
    found = read(tmp_path, YAML, name)
    assert [*found] == ["nas", "windows", "here", "later", "web1", "web2"]
    assert (found["nas"].address, found["nas"].port, found["nas"].user) == (
        "192.0.2.20",
        2222,
        "pi",
    )
    assert found["web2"].user == "web"
    apart = {name: host.apart for name, host in found.items() if host.apart}
    assert apart == {
        "windows": "it is not reached by ssh (ansible_connection is winrm)",
        "here": "it is the local machine (ansible_connection is local)",
        "later": "its ansible_host is a Jinja template, which is not evaluated",
    }


@pytest.mark.parametrize(
    ("name", "text", "told"),
    [
        ("a", "", "a:1: the file lists no hosts; pass an Ansible inventory"),
        ("a", "#!/bin/sh\ntouch ran\n", "a:1: the file is a script, which blackstart does not run"),
        (
            "a",
            "web1 ansible_user\n",
            "a:1: the variable 'ansible_user' has no value; write NAME=VALUE",
        ),
        ("a", "\nweb1 ansible_user='x\n", "a:2: cannot parse this line: no closing quotation"),
        ("a", "[web:wars]\n", "a:1: [web:wars] is not a valid section header; write :children"),
        ("a", "[my web]\nweb1\n", "a:1: invalid section header; write [NAME], without spaces"),
        ("a", "web[5:1]\n", "a:1: the range [5:1] is empty; write it as [01:20] or [a:f]"),
        ("a", "web[1:999999999]\n", "a:1: more than 256 hosts; pass a smaller inventory"),
        ("a", "w[1:99]-[1:99]-[1:99]\n", "a:1: more than 256 hosts"),
        (
            "a",
            "w1 ansible_port=ssh\n",
            "a:1: the ansible_port of w1 is not a port; write 1 to 65535",
        ),
        ("a", "w1\n[a:children]\nb\n[b:children]\na\n", "contain each other; remove the cycle"),
        (
            "a.yaml",
            "plugin: community.general.proxmox\n",
            "a.yaml:1: the file uses an Ansible inventory plugin",
        ),
        ("a.yaml", "all:\n  hosts: [web1]\n", "a.yaml:2: 'hosts' is not a mapping"),
        ("a.yaml", "all:\n  hosts:\n    a:\n    a:\n", "a.yaml:4: key 'a' is already on line 3"),
        ("a.yaml", "all:\n\thosts:\n", "a.yaml:2: YAML does not allow a tab here"),
        ("a", b"web1\nw\xff2\n", "a:2: byte 6 is not valid UTF-8; save the file as UTF-8"),
        ("a", "#" * (1 << 18) + "\n", "a:1: the file exceeds the size limit of 256 KiB"),
    ],
)
def test_invalid_ansible_inventory_is_reported_with_line_and_remedy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, text: str | bytes, told: str
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(DocumentError) as failure:
        read(Path(), text, name)
    assert told in str(failure.value)
    assert not Path("ran").exists()


def test_ansible_inventory_path_that_is_a_directory_or_missing_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(DocumentError, match="this path is a directory; pass an Ansible inventory"):
        read_ansible(tmp_path)
    with pytest.raises(DocumentError, match="there is no such file"):
        read_ansible(tmp_path / "none")
