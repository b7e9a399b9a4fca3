"""``mask`` finds secrets of many forms, and leaves commands, messages and JSON intact."""

import json
import shlex
import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from blackstart.runtime.redaction import mask, mask_record, register_secret, without_secrets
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
    "unit", ["a", "token=", "password='", "//a:", "'", "\\", "mysql ", "[", " "]
)
def test_time_is_linear(unit):
    text = "password token mysql -u @ ? cookie auth eyj ! " + unit * (40_000 // len(unit))
    began = time.process_time()
    mask(text)
    assert time.process_time() - began < 3
