"""``mask`` finds secrets of many forms, and leaves commands, messages and JSON intact."""

import json
import re
import shlex
import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from blackstart.runtime.redaction import (
    mask,
    mask_log_line,
    mask_record,
    register_secret,
    without_secrets,
)
from tests.support.common.secret_texts import FORMS

ENCODINGS = (
    str,
    repr,
    json.dumps,
    lambda text: repr(text.encode()),
    lambda text: json.dumps({"log": [text, "next"]}, indent=1),
    lambda text: f"sent {json.dumps({'message': repr(text)})} twice",
)
ORDINARY = (
    "pveum acl modify / --tokens blackstart@pve!look --roles PVEAuditor",
    "pveum user token add blackstart@pve look --privsep 1",
    "pveum acl modify /vms --token 'blackstart@pve!look' --role Look",
    "export PVE_TOKEN='blackstart@pve!look=...'",
    'ssh: {user: root, key: "file:/path"}',
    "proxmox: {token: env:PVE_TOKEN}",
    '"password": "file:~/.config/blackstart/bmc"',
    "ssh-keygen -t ed25519 -N '' -f ~/.ssh/key",
    "passed: 3, pass: 3",
    "echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops",
    "//nas/media /mnt cifs credentials=/root/.smb,nofail 0 0",
    "credentials=/root/.smb: No such file or directory",
    ":root { --pass: #0b7445; --fail: #bf2323 }",
    "PASSWORD_FILE=/run/secrets/db",
    "fail mariadb is stopped; fix: mkdir -p /etc/systemd/system/mariadb.service.d",
    "systemctl show mariadb -p MainPID",
    "docker run --name mongo -p 27017:27017 -u 1000:1000 mongo",
    "docker pull docker://registry:5000/web@sha256:0f3a",
    "systemctl --no-ask-password start web",
    "journalctl -u ifup@eth0:1.service",
    "date -u +%H:%M",
    "on vault-token: systemctl restart vault",
    "compass: unreachable",
    "/etc/passwd: No such file or directory",
    "cannot read the token: permission denied",
    "set `sudo_password:` in `ssh:`",
    "the basic configuration",
    "token: 3000",
    'curl -H "Authorization: Bearer $TOKEN" http://shop.test/orders?page=2&t=17',
    "scenarios/test_shop.py::TestToken::test_refresh",
    "public key: 3xAmPl3K3yTh4tIsPubl1cAndL0ng0000000000000=",
    'blackstart_check{verdict="pass",check="token_expiry"} 1',
    '{"name": "DB_PASSWORD_FILE", "value": "db.txt"}',
    "- name: DB_PASSWORD\n  valueFrom: {}\n- name: TZ\n  value: UTC",
    "define('DB_HOST', 'localhost');",
    "client-certificate-data: LS0tLS1CRUdJTiBDRVJU",
)


@pytest.mark.extended
@pytest.mark.parametrize("form", FORMS)
@settings(max_examples=5)
@given(suffix=st.text("abXY019_-", min_size=6, max_size=30))
def test_secret_is_masked_once_in_any_encoding(form, suffix):
    for encode in ENCODINGS:
        masked = mask(encode(f"before\n{form.replace('@S', 'zq' + suffix)}\nafter"))
        assert "zq" not in masked
        assert "before" in masked
        assert "after" in masked
        assert mask(masked) == masked


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("text", ORDINARY)
def test_ordinary_text_is_unchanged(text):
    assert mask(text) == text
    data = {"/etc/passwd": "7a7867ec33fe", "fix": text, "arguments": shlex.split(text)}
    assert without_secrets(data) == data


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize("form", FORMS)
def test_json_stays_valid(form):
    line = json.dumps({"message": form.replace("@S", "zqsecret"), "note": "password: ", "n": 1})
    for masked in mask(f"{line}\n{line}\n").splitlines():
        assert "zq" not in masked
        assert json.loads(masked).keys() == {"message", "note", "n"}


@pytest.mark.parametrize("convert", [mask, mask_log_line])
@pytest.mark.parametrize(
    "text",
    [
        "http://192.0.2.5:8080/users/me@example.org",
        "http://[2001:db8::5]:8080/me@example.org",
        "http://nas:8080/@me",
        "postgres://db:5432/shop?user=me@example.org",
        "docker run -v secret:/etc/app:ro shop",
        "podman run --volume=db_password:/run/db:Z shop",
        "docker compose exec -u www-data:www-data app ls",
        "docker-compose -f shop.yml run --rm --user www-data:staff app",
    ],
)
def test_ports_paths_and_groups_are_kept(convert, text):
    assert convert(text) == text
    assert without_secrets(text.split()) == text.split()


@pytest.mark.parametrize("convert", [mask, mask_log_line])
@pytest.mark.parametrize(
    "password",
    ["Ab&zq42", "Ab,zq", "Ab;zq", "&zq", "it's-zq", "a zebra in zq", "1984/summer/zq"],
)
@pytest.mark.parametrize(
    "form",
    [
        "cannot open password={}",
        "invalid passphrase={} (line 3)",
        "GET http://192.0.2.5/cm?user=admin&password={}",
        "rtsp://admin:{}@192.0.2.5/live",
        "https://jo.doe:{}@camera/live",
    ],
)
def test_password_with_an_ambiguous_end_is_masked_completely(convert, form, password):
    masked = convert(form.format(password))
    assert "zq" not in masked
    assert convert(masked) == masked


def test_password_ends_with_its_line_or_quotation_and_hides_no_later_name():
    text = "['password=a b', 'c']\n“pwd=a b” c\npassword=a token='-zq'\nd"
    assert mask(text).split("\n") == [
        "['password=<secret>', 'c']",
        "“pwd=<secret>” c",
        "password=<secret>'<secret>'",
        "d",
    ]


@pytest.mark.parametrize(
    "text",
    [
        "http://me:<a/b>@nas/",
        "http://me:<1234>@nas/",
        "http://me:<8080/Tulips>@nas/",
        "http://me:<8080/tulips>@nas/",
        "ftp://me:<80/?00>@nas",
        "ftp://me:<80/tulips?19>@nas",
        "postgres://jo.doe:<12/ab/Cd+e>@db/shop",
        "http://me:<p@ss/word>@nas/",
        "http://me:<p@ss>@192.0.2.5:8080/users/me@example.org",
        "http://192.0.2.5:8080/fetch/http://me:<tulips>@nas/",
        "kubectl: client-key-data: <tulips> is invalid",
        "curl -u me:<8080/tulips> http://nas/",
        "docker compose exec app curl -u www-data:<www-data> http://nas/",
        'MONITOR ups@nas 1 monuser "<two words>" secondary',
    ],
)
def test_only_the_marked_password_is_masked(text):
    assert mask(re.sub("[<>]", "", text)) == re.sub("<.*>", "<secret>", text)


def test_value_in_data_is_masked_by_the_name_beside_it():
    data = [{"value": "two words", "name": "DB_PASSWORD"}, {"name": "TZ", "value": "UTC"}]
    assert [entry["value"] for entry in without_secrets(data)] == ["<secret>", "UTC"]


def test_arguments_and_headers_in_data_are_masked():
    data = {"argv": ["curl", "-u", "me:zq1"], "headers": [("Cookie", "zq2")], "auth": ["me", "zq3"]}
    assert "zq" not in json.dumps(without_secrets(data))


def test_record_keeps_its_identifiers():
    register_secret("critical")
    record = {"severity": "critical", "token": "2027-01-01T00:00:00Z", "problem": "is critical"}
    assert json.loads(mask_record(json.dumps(record))) == record | {"problem": "is <secret>"}


def test_registered_secret_does_not_match_the_placeholder():
    register_secret("secret")
    assert mask(mask("a secret")) == "a <secret>"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "unit",
    [
        *("a", "token=", "password='", "//a:", "'", "\\", "mysql ", "[", " ", "//a:80/a", "/a"),
        *("name: token ", "name:", "define('", "define( ", "MONITOR a 1 ", "secret:/a:"),
        "docker run -u a:b ",
    ],
)
def test_time_is_linear(unit):
    def cpu_time(length):
        hints = "password token mysql -u @ ? cookie auth eyj ! value define monitor "
        began = time.process_time()
        mask(hints + unit * (length // len(unit)))
        return time.process_time() - began

    # Eight times the length would take 64 times as long if the time grew quadratically.
    assert cpu_time(40_000) < 24 * cpu_time(5_000) + 1
