"""Scripts of bounded sections, run by the real shell."""

import subprocess
import sys
import time
from pathlib import Path

import pytest

from blackstart.drivers.sections import (
    ScriptSection,
    ScriptSectionOutput,
    ShellScriptFile,
    build_script,
    builtin_section,
    max_duration_s,
    program_section,
    shell_section,
    split_output,
)

TOKEN = "0123abcd"


def answers(
    *sections: ScriptSection, arguments: tuple[str, ...] = ()
) -> dict[str, ScriptSectionOutput]:
    """What the sections give when the script comes by standard input, as over ssh."""
    done = subprocess.run(
        ["sh", "-s", "--", *arguments],
        input=build_script(sections, TOKEN),
        check=False,
        capture_output=True,
        text=True,
        timeout=30,
    )
    return dict(split_output(sections, TOKEN, done.stdout, done.stderr))


def test_lines_come_as_printed_with_and_without_a_newline_at_the_end() -> None:
    seen = answers(
        shell_section("two", 5, "echo a; echo; echo ' b'"),
        shell_section("bare", 5, "printf x"),
        shell_section("none", 5, "true"),
    )
    assert seen["two"].lines == ("a", "", " b")
    assert seen["bare"].lines == ("x",)
    assert seen["none"] == ScriptSectionOutput()


@pytest.mark.extended
def test_a_hanging_section_costs_its_bound_and_not_the_rest() -> None:
    began = time.monotonic()
    seen = answers(
        shell_section("hangs", 1, "echo begun; sleep 60"),
        shell_section("stubborn", 1, "trap '' TERM; while :; do sleep 60; done"),
        shell_section("after", 5, "echo fine"),
    )
    assert time.monotonic() - began < 50  # they hang for 60 s
    assert seen["hangs"].error == "no answer within 1 s"
    assert seen["stubborn"].error == "no answer within 1 s"
    assert seen["after"].lines == ("fine",)


def test_a_failure_tells_its_own_words_and_nobody_elses() -> None:
    seen = answers(
        shell_section("loud", 5, "echo warning >&2"),
        shell_section("fails", 5, "echo no such thing >&2; exit 4"),
    )
    assert seen["loud"].error is None
    assert seen["fails"].error == "exit 4: no such thing"


def test_a_missing_program_is_a_failure() -> None:
    seen = answers(
        shell_section("inner", 5, "no-such-program-here"),
        program_section("outer", 5, "no-such-program-here"),
    )
    assert "127" in str(seen["inner"].error)
    assert "No such file" in str(seen["outer"].error)


def test_a_program_gets_its_words_as_they_are() -> None:
    assert answers(program_section("p", 5, "printf", "%s|", "a b", "$HOME"))["p"].lines == (
        "a b|$HOME|",
    )


def test_an_exit_status_may_be_part_of_the_answer() -> None:
    seen = answers(program_section("p", 5, "sh", "-c", "echo degraded; exit 1", statuses=(0, 1)))
    assert seen["p"].lines == ("degraded",)


def test_a_builtin_section_runs_in_the_scripts_own_shell() -> None:
    seen = answers(builtin_section("b", "echo one; false"), builtin_section("c", "echo two"))
    assert (seen["b"].error, seen["c"].lines) == ("exit 1", ("two",))


def test_a_command_cannot_eat_the_script() -> None:
    # Longer than what a shell reads ahead, else there is nothing left to eat.
    far = shell_section("after", 5, f"echo fine {' ' * 50_000}")
    seen = answers(shell_section("reads", 5, "cat"), builtin_section("too", "cat"), far)
    assert (seen["reads"].lines, seen["after"].lines) == ((), ("fine",))


def test_what_a_command_prints_cannot_pass_for_a_mark() -> None:
    text = "@@ffffffff end liar 0"
    seen = answers(shell_section("liar", 5, f"echo '{text}'; echo more"))
    assert seen["liar"].lines == (text, "more")


def test_arguments_reach_the_sections_as_they_are() -> None:
    seen = answers(
        shell_section("args", 5, 'printf "%s\\n" "$1" "$2"'), arguments=("a b", "$(touch x) 'q'")
    )
    assert seen["args"].lines == ("a b", "$(touch x) 'q'")


@pytest.mark.parametrize(
    ("stdout", "error"),
    [
        ("", "the script timed out or ended before it reached this command"),
        ("hello from .bashrc\n", "the script timed out or ended before it reached this command"),
        (
            f"@@{TOKEN} begin x\nhalf a li",
            "the script timed out or ended while this command was running",
        ),
        (
            f"@@{TOKEN} begin x\n@@{TOKEN} end y 0\n",
            "the script timed out or ended while this command was running",
        ),
    ],
)
def test_output_that_was_cut_is_no_answer(stdout: str, error: str) -> None:
    assert split_output([shell_section("x", 1, "true")], TOKEN, stdout, "")["x"].error == error


def test_the_longest_run_is_known() -> None:
    assert max_duration_s([shell_section("a", 2, ""), shell_section("b", 5, "")]) == 10


SHELL_FILE = """\
# shellcheck shell=sh

#: greet
# It's a comment.
echo @WORD@ "$# of user@host"
    # Another one.
echo '#: no part'

#: other
exit 3
"""


def test_a_part_of_a_shell_file_runs_by_itself_and_without_comments(tmp_path: Path) -> None:
    scripts = ShellScriptFile(str(tmp_path / "subject.py"))
    (tmp_path / "subject.sh").write_text(SHELL_FILE)  # it is read on first use
    text = scripts("greet", WORD=r"'@WORD@\\1'")
    assert "comment" not in text
    assert "Another" not in text
    answer = answers(shell_section("greet", 5, text))["greet"]
    assert answer.lines[0].startswith("@WORD@\\")
    assert answer.lines[0].endswith("1 2 of user@host")
    assert answer.lines[1:] == ("#: no part",)
    assert scripts("other") == "exit 3\n"


@pytest.mark.parametrize("values", [{}, {"WORD": "a", "TYPO": "b"}], ids=["missing", "unused"])
def test_placeholders_and_values_must_match(tmp_path: Path, values: dict[str, str]) -> None:
    (tmp_path / "subject.sh").write_text(SHELL_FILE)
    with pytest.raises(ValueError, match=r"subject\.sh, part greet: missing or unused"):
        ShellScriptFile(str(tmp_path / "subject.py"))("greet", **values)


def test_loading_the_plugin_reads_no_shell_file() -> None:
    """Every run of pytest loads it, in any project."""
    program = (
        "import sys\n"
        "sys.addaudithook(lambda event, args: event == 'open' and print(args[0]))\n"
        "import blackstart.plugin"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], check=True, capture_output=True, text=True, timeout=120
    )
    opened = done.stdout.splitlines()
    assert any("plugin" in path for path in opened)
    assert [path for path in opened if path.endswith(".sh")] == []
