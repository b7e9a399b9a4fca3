"""The Containerfile and the Compose file keep the promises of docs/how-to/install.md."""

import json
import re

import pytest
from ruamel.yaml import YAML

from blackstart.cli.watch import serve
from blackstart.copies.twin import emulator
from tests.support.paths import ROOT

pytestmark = pytest.mark.release

COMPOSE = (ROOT / "compose.yaml").read_text()
CONTAINERFILE = (ROOT / "Containerfile").read_text()
WITH_DEFAULTS = re.sub(r"\$\{\w+:-(.*?)\}", r"\1", COMPOSE)
(SERVICE,) = YAML(typ="safe", pure=True).load(WITH_DEFAULTS)["services"].values()
IMAGE = dict(re.findall(r"^(USER|CMD) (.*)", CONTAINERFILE, re.MULTILINE))


@pytest.mark.parametrize("command", [SERVICE["command"], json.loads(IMAGE["CMD"])])
def test_the_command_is_valid_and_its_port_is_published_on_loopback_only(command):
    assert command[:2] == ["watch", "serve"]
    with serve.make_context("serve", command[2:]) as context:
        port = context.params["listen"].rpartition(":")[2]
    assert SERVICE["ports"] == [f"127.0.0.1:8080:{port}"]


def test_the_user_is_not_root_and_cannot_change_the_keys():
    assert (SERVICE["user"], IMAGE["USER"]) == ("1000:1000", "${USER_ID}")
    assert "\nARG USER_ID=1000\n" in CONTAINERFILE
    (keys,) = (it for it in SERVICE["volumes"] if ".config/blackstart" in it)
    assert keys.endswith(":ro")


def test_image_has_the_emulator_of_every_architecture():
    needed = {it for _, packages in emulator.PACKAGES.values() for it in packages}
    instructions = re.sub(r"(?m)^#.*", "", CONTAINERFILE.partition("FROM runtime AS build")[0])
    assert needed <= {*instructions.split()}


def test_the_build_context_has_everything_that_the_package_links_to():
    included = re.findall(r"^!(.*)", (ROOT / ".dockerignore").read_text(), re.MULTILINE)
    linked = {it.resolve().name for it in (ROOT / "blackstart").iterdir() if it.is_symlink()}
    assert linked
    assert linked <= set(included)


def test_the_manual_lists_every_variable():
    manual = (ROOT / "docs/how-to/install.md").read_text()
    assert [it for it in re.findall(r"\$\{(\w+)", COMPOSE) if f"`{it}`" not in manual] == []
