"""Run the ``blackstart inventory allow`` commands that blackstart prints."""

import re
import shlex

from click.testing import CliRunner

from blackstart.cli.inventory import inventory


def printed_commands(output):
    """Return the arguments after ``inventory`` of each such command in a text."""
    return [shlex.split(text) for text in re.findall(r"blackstart inventory (allow .*)", output)]


def run_printed_commands(output, file=None):
    """Run each printed command, on ``file`` if it was printed without an inventory."""
    commands = printed_commands(output)
    assert commands, output
    for arguments in commands:
        option = ["--inventory", str(file)] if file else []
        result = CliRunner().invoke(inventory, [*arguments, *option], catch_exceptions=False)
        assert result.exit_code == 0, result.output
    return commands
