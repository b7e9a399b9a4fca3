"""Check that the agent resolves the commands of a shell line as the shell would."""

import pytest

from blackstart.observe.hoststate.agent.shell_commands import MAX_DEPTH, Shell, ShellCommand

HOME = "/home/maker"


@pytest.fixture
def resolve(host):
    """Return a function that resolves a script, without reading anything below /mnt."""
    for program in ("/bin/sh", "/bin/app", "/opt/venv/bin/app", f"{HOME}/run"):
        host.write(program, mode=0o755)

    def commands(script, **options):
        variables = {"HOME": HOME, "PATH": "/usr/bin:/bin"}
        shell = Shell(variables, "/opt", lambda path: not path.startswith("/mnt"), **options)
        return [*shell.commands(script)]

    return commands


@pytest.mark.parametrize(
    "script",
    [
        "app --port 80",
        "app --port 80 >/var/log/app 2>&1 </dev/null &",
        "app \\\n --port 80",
        "set -e; umask 022\n(app --port 80) # start",
        "PORT=80; app --port $PORT",
        "export PORT=80 && exec app --port ${PORT}",
        "/usr/bin/nohup nice -n 5 app --port 80",
        "screen -dmS main app --port 80",
    ],
)
def test_wrappers_redirections_and_builtins_leave_only_the_command(resolve, script):
    assert resolve(script) == [ShellCommand(["app", "--port", "80"], "/bin/app", "/opt", "", True)]


@pytest.mark.parametrize(
    ("script", "program", "directory"),
    [
        ("~/run", f"{HOME}/run", "/opt"),
        ("cd; ./run", f"{HOME}/run", HOME),
        ("cd venv && bin/app", "/opt/venv/bin/app", "/opt/venv"),
        ("PATH=venv/bin app", "/opt/venv/bin/app", "/opt"),
        (". venv/bin/activate; app", "/opt/venv/bin/app", "/opt"),
        ("source venv/bin/activate; sh", "/bin/sh", "/opt"),
    ],
)
def test_program_is_located_with_the_current_directory_and_path(
    resolve, script, program, directory
):
    (command,) = resolve(script)
    assert (command.program, command.directory) == (program, directory)
    assert (command.obstacle, command.is_resolved) == ("", True)


@pytest.mark.parametrize(
    ("script", "obstacle"),
    [
        ("gone", "gone is not on its PATH (/usr/bin:/bin)"),
        ("./app", "/opt/app is missing or not executable"),
        ("cd gone && app && app", "the directory /opt/gone does not exist"),
        ("cd gone && ./app", "the directory /opt/gone does not exist"),
        ("cd gone && sh -c app", "the directory /opt/gone does not exist"),
        ("sh -c ./app", "/opt/app is missing or not executable"),
        ("cd gone; app", ""),
        ("cd gone || app", ""),
        ("cd gone\napp", ""),
    ],
)
def test_command_fails_with_the_first_obstacle_of_its_and_list(resolve, script, obstacle):
    assert resolve(script)[-1].obstacle == obstacle


@pytest.mark.parametrize(
    ("script", "obstacle"),
    [
        ("source venv/bin/activate && app", "/bin/sh has no `source` command"),
        (". venv/bin/activate && app", ""),
    ],
)
def test_dash_has_the_dot_command_but_not_source(resolve, script, obstacle):
    assert resolve(script, is_dash=True)[-1].obstacle == obstacle


def test_bash_script_started_from_dash_may_use_source(host, resolve):
    host.write("/opt/start", "#!/bin/bash\nsource venv/bin/activate && app\n", mode=0o755)
    command = resolve("./start", is_dash=True)[-1]
    assert (command.program, command.obstacle) == ("/opt/venv/bin/app", "")


@pytest.mark.parametrize(
    "script",
    [
        "echo 'unbalanced\napp",
        ". ~/.profile; app",
        "if true; then :; fi; app",
        "cd $UNSET; app",
        "cd /mnt/nas; app",
        "PATH=/mnt/nas:/bin app",
        "eval x; sh -c app",
    ],
)
def test_command_after_something_unknown_is_unresolved(resolve, script):
    command = resolve(script)[-1]
    assert (command.arguments, command.is_resolved) == (["app"], False)


@pytest.mark.parametrize(
    ("script", "text", "programs"),
    [
        ("./start", "#!/bin/sh\napp\n", ["/opt/start", "/bin/app"]),
        ("./start", "#!/usr/bin/env bash\napp\n", ["/opt/start", "/bin/app"]),
        ("./start", "#!/usr/bin/python3\napp\n", ["/opt/start"]),
        ("sh start now", "app\n", ["/bin/sh", "/bin/app"]),
        ("sh -c app name", "", ["/bin/sh", "/bin/app"]),
        ("app -c start", "", ["/bin/app"]),
        ("sh /mnt/start", "app\n", ["/bin/sh"]),
    ],
)
def test_only_readable_shell_scripts_are_followed(host, resolve, script, text, programs):
    for path in ("/opt/start", "/mnt/start"):
        host.write(path, text, mode=0o755)
    assert [command.program for command in resolve(script)] == programs


def test_script_does_not_change_the_state_of_its_caller(host, resolve):
    host.write("/opt/start", "#!/bin/sh\ncd venv\nPATH=/opt/venv/bin\n", mode=0o755)
    command = resolve("./start; app")[-1]
    assert (command.program, command.directory) == ("/bin/app", "/opt")


def test_recursive_script_is_followed_to_a_fixed_depth(host, resolve):
    host.write("/opt/start", "#!/bin/sh\n./start\n", mode=0o755)
    assert len(resolve("./start")) == 1 + MAX_DEPTH
