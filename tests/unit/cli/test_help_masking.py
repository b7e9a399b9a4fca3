"""Help texts pass the mask unchanged, while arguments that an error echoes are masked."""

import subprocess
import sys

import click
import pytest

from blackstart.cli.main import blackstart
from blackstart.runtime.redaction import mask


def contexts(context):
    yield context
    if isinstance(group := context.command, click.Group):
        for name in group.list_commands(context):
            yield from contexts(click.Context(group.get_command(context, name), context, name))


@pytest.mark.parametrize("width", [50, 78])
def test_no_help_is_masked(width):
    root = click.Context(blackstart, info_name="blackstart", terminal_width=width)
    helps = "\n".join(context.get_help() for context in contexts(root))
    assert "--sudo-password REF" in helps
    assert mask(helps) == helps


@pytest.mark.extended
def test_help_of_the_pytest_options_is_not_masked(pytestconfig):
    text = pytestconfig._parser.optparser.format_help()
    assert "--inventory" in text
    assert mask(text) == text


@pytest.mark.extended
@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["discover", "--help"], "--token REF"),
        (["http://me:zqsecret@nas/"], "No such command 'http://me:<secret>@nas/'"),
        (["doctor", "token=zqsecret"], "token=<secret>"),
    ],
)
def test_command_masks_only_its_arguments(arguments, expected):
    command = [sys.executable, "-m", "blackstart", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert expected in done.stdout + done.stderr
