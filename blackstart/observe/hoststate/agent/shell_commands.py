"""Resolve the commands of a shell line as its shell would, without running them."""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from string import Template

from blackstart.observe.hoststate.agent.jobs import read_text

MAX_DEPTH = 3
_REDIRECTION = re.compile(r"""(?:(?<!\S)\d|&)?(?:>>?|<)&?\s*[^\s;&|'"()]+""")
_OPERATOR = re.compile(r"[;&|()]+")
_ASSIGNMENT = re.compile(r"(\w+)=(.*)")
_SHELL = re.compile(r"(ba|da)?sh")
_WRAPPER = re.compile(r"(\S*/)?(exec|export|env|nohup|setsid|nice|screen)")
_BUILTINS = ("", ":", "set", "umask", "ulimit", "unset", "wait")
_CONTROL_FLOW = ("if", "case", "for", "while", "until", "eval", "source", ".", "command")


@dataclass(frozen=True)
class ShellCommand:
    """A simple command, with the path of its ``program`` and its working ``directory``.

    ``obstacle`` is why the shell would not run it. Neither that nor its absence is reliable unless
    the command ``is_resolved``.
    """

    arguments: list[str]
    program: str
    directory: str
    obstacle: str
    is_resolved: bool


@dataclass
class Shell:
    """The state of a shell. ``may_read`` excludes the paths that could hang or wake a disk."""

    variables: dict[str, str]
    directory: str
    may_read: Callable[[str], bool]
    is_dash: bool = False
    is_resolved: bool = True

    def commands(self, script: str, depth: int = 0) -> Iterator[ShellCommand]:
        """Yield the commands of a script, and those of the shell scripts that it runs."""
        for line in script.replace("\\\n", " ").splitlines():
            obstacle = ""
            for arguments, operator in self._split(line):
                program, failure = self._execute(arguments)
                obstacle = obstacle or failure
                if program:
                    yield ShellCommand(
                        arguments, program, self.directory, obstacle, self.is_resolved
                    )
                if program and depth < MAX_DEPTH:
                    yield from self._inner_commands(program, arguments, obstacle, depth + 1)
                if operator != "&&":
                    obstacle = ""

    def _split(self, line: str) -> Iterator[tuple[list[str], str]]:
        """Yield the expanded arguments of each command, and the operator that follows it."""
        lexer = shlex.shlex(_REDIRECTION.sub(" ", line), posix=True, punctuation_chars=";&|()")
        lexer.whitespace_split = True
        try:
            tokens = [*lexer, ";"]
        except ValueError:
            self.is_resolved = False
            return
        arguments: list[str] = []
        for token in tokens:
            if _OPERATOR.fullmatch(token):
                yield self._without_wrappers(arguments), token
                arguments = []
            else:
                template = Template(re.sub("^~(?=/|$)", "$HOME", token))
                arguments.append(template.safe_substitute(self.variables))

    def _without_wrappers(self, arguments: list[str]) -> list[str]:
        """Drop the leading assignments, which are applied, and wrappers such as nohup."""
        previous = ""
        for index, argument in enumerate(arguments):
            is_option = argument.startswith("-") or re.fullmatch(r"-\w*[Snu]", previous)
            if assignment := _ASSIGNMENT.fullmatch(argument):
                self.variables[assignment[1]] = assignment[2]
            elif not (is_option or _WRAPPER.fullmatch(argument)):
                return arguments[index:]
            previous = argument
        return []

    def _execute(self, arguments: list[str]) -> tuple[str, str]:
        """Apply a builtin, or locate a program. Return the program, and why the command fails."""
        name, operand, *_ = (*arguments, "", "")
        path = os.path.join(self.directory, operand or self.variables["HOME"])
        if name == "source" and self.is_dash:
            return "", "/bin/sh has no `source` command"
        if name in ("source", ".") and path.endswith("/bin/activate"):
            self.variables["PATH"] = f"{os.path.dirname(path)}:{self.variables['PATH']}"
        elif name in _CONTROL_FLOW or (name == "cd" and not self._is_known(path)):
            self.is_resolved = False
        elif name == "cd" and not os.path.isdir(path):
            return "", f"the directory {path} does not exist"
        elif name == "cd":
            self.directory = path
        elif name not in _BUILTINS:
            return self._locate(name)
        return "", ""

    def _is_known(self, path: str) -> bool:
        return not re.search("[$`*~]", path) and self.may_read(path)

    def _locate(self, name: str) -> tuple[str, str]:
        search_path = self.variables["PATH"]
        directories = [self.directory] if "/" in name else search_path.split(":")
        for directory in directories:
            path = os.path.normpath(os.path.join(self.directory, directory, name))
            if not self._is_known(path):
                self.is_resolved = False
            elif shutil.which(path):
                return path, ""
        if "/" in name:
            return path, f"{path} is missing or not executable"
        return name, f"{name} is not on its PATH ({search_path})"

    def _inner_commands(
        self, program: str, arguments: list[str], obstacle: str, depth: int
    ) -> Iterator[ShellCommand]:
        """Yield the commands of ``sh -c``, ``sh SCRIPT`` or a shell script."""
        is_shell = _SHELL.fullmatch(os.path.basename(program))
        if is_shell and arguments[1:2] == ["-c"]:
            script = " ".join(arguments[2:3])
        else:
            path = os.path.join(self.directory, *arguments[1:2]) if is_shell else program
            script = read_text(path, 1 << 14) if self._is_known(path) else ""
            if not (is_shell or re.match(rf"#!.*\b{_SHELL.pattern}\s*\n", script)):
                return
        inner = Shell({**self.variables}, self.directory, self.may_read, False, self.is_resolved)
        for command in inner.commands(script, depth):
            yield replace(command, obstacle=obstacle or command.obstacle)
