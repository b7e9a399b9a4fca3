"""The command line of a change."""

import shlex

import pytest

from blackstart.cli.verify import verify
from blackstart.cli.verify_twin import take_twin_options
from blackstart.copies.twin.change import sandbox
from blackstart.errors import UsageError


@pytest.fixture(autouse=True)
def scripts(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sandbox, "require_support", lambda: None)
    (tmp_path / "fix.sh").write_text("true\n")
    (tmp_path / "empty.sh").touch()


def parse(text):
    given = verify.make_context("verify", ["--inventory=home.yaml", *shlex.split(text)]).params
    return take_twin_options(given, upgrade=given["before"] == "upgrade")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("--change-script fix.sh", "add --twin"),
        ("--testinfra fix.sh", "add --twin"),
        ("--twin --download-packages", "needs a change"),
        ("--twin --change-script fix.sh --change-command true", "not both"),
        ("--twin --change-script fix.sh --before upgrade", "not both"),
        ("--twin --change-script empty.sh", "empty.sh is empty"),
        ("--twin --change-command ''", "is empty"),
        ("--twin --change-script fix.sh --change-port 80", "is for --change-command"),
        ("--twin --change-script fix.sh --download-image 'a b'", "not a valid image"),
    ],
)
def test_invalid_change_options_raise_a_usage_error(text, message):
    with pytest.raises(UsageError, match=message):
        parse(text)


@pytest.mark.parametrize(
    "text",
    [
        "--change-script fix.sh --download-packages --download-image a:1 --download-image b",
        "--change-command 'play -l $X' --change-port 81 --change-timeout 5 --testinfra fix.sh",
    ],
)
def test_printed_change_arguments_parse_back_to_the_same_options(text):
    options = parse(f"--twin {text}")
    assert parse(shlex.join(options.arguments)) == options
