"""Control characters from hosts, users and their checks never reach the terminal."""

import io
import json
import re
from pathlib import Path

import pytest
from rich.text import Text

from blackstart.model.values.printable import printable
from blackstart.plugin.core import PYTEST_SEQUENCES
from blackstart.ui.console import EscapingConsole
from blackstart.ui.streams import SanitizedTextStream
from tests.support.common import inline_pytest
from tests.support.paths import ROOT
from tests.support.verify.command_line import Home

HOSTILE = "\x1b[35m\x1b]0;title\x07\x9b2J\r\x08\u202e"
RAW = re.compile("\x1b\\[35m|\x1b]0|[\x07\x08\r\x9b\u202e]")
CHECK = f"""
from blackstart.checking import expect
def test_own():
    print({HOSTILE!r})
    expect(False, "red" + {HOSTILE!r} + "\\nGO", evidence={HOSTILE!r}, fix="run" + {HOSTILE!r})
def test_broken():
    raise ValueError({HOSTILE!r})
"""


@pytest.fixture
def home(tmp_path: Path) -> Home:
    home = Home(tmp_path)
    home.site()
    (tmp_path / "checks").mkdir()
    (tmp_path / "checks/test_own.py").write_text(CHECK)
    return home


def test_control_characters_are_escaped_while_tabs_newlines_and_unicode_are_kept() -> None:
    assert printable("a\x1b[31m\x9b\rb") == "a\\x1b[31m\\u009b\\x0db"
    assert printable("Grüße\t日本\r\n") == "Grüße\t日本\r\n"


def test_escaping_control_characters_keeps_json_equivalent() -> None:
    text = json.dumps(HOSTILE + "\x7f", ensure_ascii=False)
    assert json.loads(printable(text)) == HOSTILE + "\x7f"


def test_console_escapes_colour_codes_in_untrusted_text_but_keeps_its_own() -> None:
    out = io.StringIO()
    console = EscapingConsole(
        file=SanitizedTextStream(out), force_terminal=True, color_system="standard", no_color=False
    )
    console.print(Text(HOSTILE, style="green"))
    assert out.getvalue().startswith("\x1b[32m\\x1b[35m")
    assert not RAW.search(out.getvalue())


def test_control_character_filter_keeps_the_colour_and_redraw_sequences_of_pytest() -> None:
    own = "\x1b[1m\rcollected 1 item\x1b[0m"
    assert printable(own, PYTEST_SEQUENCES) == own
    assert printable("a\rb", PYTEST_SEQUENCES) == "a\\x0db"


def test_no_module_creates_a_rich_console_without_the_control_character_filter() -> None:
    files = (ROOT / "blackstart").rglob("*.py")
    texts = {str(file): file.read_text() for file in files}
    plain = re.compile(r"(?s)from rich\.console import [^\n]*\bConsole\b.*\bConsole\(")
    assert [name for name, text in texts.items() if plain.search(text)] == []


def test_cli_commands_escape_control_characters_in_check_messages(home: Home) -> None:
    for words in (["verify"], ["verify", "--all"], ["explain", "1"], ["findings", "list"]):
        done = home.run(*words, "--inventory", "lab.yaml")
        assert "\\x1b[35m" in done.stdout, words
        assert not RAW.search(done.stdout + done.stderr), words
        assert words[0] != "verify" or "\nGO" not in done.stdout


@pytest.mark.extended
def test_cli_error_message_escapes_control_characters_in_a_users_argument(home: Home) -> None:
    done = home.verify("--json", f"no{HOSTILE}/out.json")
    assert "\\x1b]0;title" in done.stderr
    assert not RAW.search(done.stderr)


@pytest.mark.extended
@pytest.mark.parametrize("color", ["yes", "no"])
def test_pytest_output_escapes_control_characters_from_checks(
    home: Home, pytester: pytest.Pytester, color: str
) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(home.path)
        result = inline_pytest.run_forked(
            pytester, "checks", "--inventory=lab.yaml", f"--color={color}"
        )
    output = result.stdout.str()
    assert "2 failed" in output
    assert "\\x1b]0;title" in output
    assert not RAW.search(output)
    assert ("\x1b[31m" in output) is (color == "yes")
