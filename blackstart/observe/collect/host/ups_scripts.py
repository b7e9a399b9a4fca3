"""Work out what a UPS monitor's shutdown command or script does, from its outline.

An outline (see ``ups.sh``) keeps shell keywords and known programs, and replaces every other word
with ``?``. Whatever cannot be followed is ``unknown``.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from blackstart.model.hosts.power import Action, sleep_seconds

Command = tuple[str, ...]
_ENDS = frozenset({";", ";;", "&&", "||", "|", "&"})
_SELECTORS = frozenset({"$1", "$NOTIFYTYPE"})
_BEFORE_A_PROGRAM = frozenset({"sudo", "exec", "X=", "-n", "{", "("})
_HARMLESS = frozenset(
    {
        *("true", "false", "echo", "printf", "logger", "wall", "mail", "sendmail", "touch", "rm"),
        *("date", "sleep", "sync", "exit", "set", "cat", "test", "[", "[[", ":", "}", ")"),
        "upssched",
    }
)
SENDS_MESSAGES = frozenset({"curl", "wget", "apprise", "ntfy"})
"""Programs that are harmless in a timer script, but may stop the host as a shutdown command."""


@dataclass
class _ShellBranch:
    """An open ``case``, ``if`` or function. ``taken``: an earlier branch of it has matched."""

    kind: str
    runs: bool = False
    taken: bool = False
    by_name: bool = False


def commands_for_event(outline: Iterable[str], name: str = "") -> tuple[Command, ...]:
    """Return the commands that a script may run for the timer or event ``name``."""
    words = deque(word for line in outline for word in (*line.split(), ";"))
    return tuple(_reachable_commands(words, name))


def _take_until(words: deque[str], *ends: str) -> list[str]:
    taken = []
    while words and words[0] not in ends:
        taken.append(words.popleft())
    return taken


def _tests_event_name(condition: Iterable[str]) -> bool:
    words = set(condition)
    return bool(words & _SELECTORS and words & {"=", "=="})


def _reachable_commands(words: deque[str], name: str) -> Iterator[Command]:
    open_: list[_ShellBranch] = []
    while words:
        word = words[0]
        if word == "case":
            open_.append(
                _ShellBranch("case", by_name=bool(_SELECTORS & {*_take_until(words, "in")}))
            )
            yield from _enter_case_branch(words, open_[-1], name)
        elif word == ";;" and open_:
            yield from _enter_case_branch(words, open_[-1], name)
        elif word in ("if", "elif", "else"):
            if word == "if" or not open_:
                open_.append(_ShellBranch("if"))
            _enter_if_branch(words, open_[-1], name)
        elif open_ and (word, open_[-1].kind) in (("esac", "case"), ("fi", "if"), ("}", "()")):
            words.popleft()
            open_.pop()
        elif word in _ENDS or word == "then":
            words.popleft()
        else:
            command = tuple(_take_until(words, *_ENDS))
            if command[1:3] == ("(", ")"):
                open_.append(_ShellBranch("()"))
            elif _tests_event_name(command) and name not in command:
                _take_until(words, ";", ";;", "||")
            elif all(branch.runs for branch in open_):
                yield command


def _enter_case_branch(words: deque[str], branch: _ShellBranch, name: str) -> Iterator[Command]:
    labels = _take_until(words, ")", "esac")
    if not words or words[0] == "esac":
        return
    words.popleft()
    branch.runs = not branch.by_name or (not branch.taken and bool({name, "*"} & {*labels}))
    if branch.by_name and "*?" in labels and not (branch.runs or branch.taken):
        yield ("?",)  # a pattern that may match
    branch.taken |= branch.runs


def _enter_if_branch(words: deque[str], branch: _ShellBranch, name: str) -> None:
    condition = [] if words.popleft() == "else" else _take_until(words, "then")
    by_name = _tests_event_name(condition)
    branch.runs = not branch.taken and (not by_name or name in condition)
    branch.taken |= by_name and branch.runs


def _strip_prefixes(command: Command) -> Command:
    """Strip prefixes such as ``sudo``, and the program's directory, from a command."""
    words = list(command)
    while words and words[0].rpartition("/")[2] in _BEFORE_A_PROGRAM:
        del words[0]
    return (words[0].rpartition("/")[2], *words[1:]) if words else (":",)


def _classify_command(command: Command, harmless: frozenset[str]) -> Action:
    program, *words = _strip_prefixes(command)
    if program in ("upsmon", "?") and words[-2:] == ["-c", "fsd"]:
        return "force"
    if program == "shutdown":
        if {"-c", "-k"} & {*words}:
            return "nothing"
        return "unknown" if {"-r", "--reboot"} & {*words} else "stop"
    if (
        program in ("poweroff", "halt")
        or (program == "systemctl" and {"poweroff", "halt"} & {*words})
        or (program, *words) == ("init", "0")
    ):
        return "stop"
    return "nothing" if program in _HARMLESS | harmless else "unknown"


def shutdown_action_of(
    commands: Iterable[Command], harmless: frozenset[str] = frozenset()
) -> Action:
    """Classify what a list of commands does to the host.

    The first command that shuts it down decides. If none does, the result is ``unknown`` if any
    command is unrecognised, and ``nothing`` otherwise.
    """
    actions = [_classify_command(command, harmless) for command in commands]
    acting = (action for action in actions if action in ("force", "stop"))
    return next(acting, "unknown" if "unknown" in actions else "nothing")


def shutdown_delay_of(commands: Iterable[Command]) -> float:
    """Return the seconds until these commands shut the host down.

    This adds up each ``sleep`` and the time argument of shutdown(8), which is ``+N`` minutes, or
    one minute by default.
    """
    seconds = 0.0
    for command in commands:
        program, *words = _strip_prefixes(command)
        times = [word for word in words if not word.startswith("-")]
        if program == "sleep":
            seconds += sleep_seconds("".join(times)) or 0.0
        elif _classify_command(command, frozenset()) in ("force", "stop"):
            minutes = (times or ["1"])[0].lstrip("+") if program == "shutdown" else ""
            return seconds + (60.0 * int(minutes) if minutes.isdigit() else 0.0)
    return seconds


def calls_program(commands: Iterable[Command], program: str) -> bool:
    """Return whether one of the commands runs this program."""
    return any(_strip_prefixes(command)[0] == program for command in commands)
