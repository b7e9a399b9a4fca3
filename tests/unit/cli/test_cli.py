"""The command line's own end: what went wrong in one line, and its exit code."""

import io
import subprocess
import sys

import click
import pytest
from rich.console import Console

from blackstart.cli.main import COMMANDS, blackstart, main
from blackstart.cli.verify import verify
from blackstart.errors import UsageError
from tests.support.paths import ROOT


@pytest.mark.parametrize(
    ("error", "said", "code"),
    [
        (UsageError("no such thing; write another"), "no such thing; write another", 2),
        (FileNotFoundError(2, "No such file or directory", "a/b"), "a/b: No such file", 2),
        (OSError(28, "No space left on device"), "blackstart: No space left on device", 2),
    ],
)
def test_cli_error_is_printed_as_one_line_with_its_exit_code(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    error: Exception,
    said: str,
    code: int,
) -> None:
    def fails(*_: object, **__: object) -> None:
        raise error

    monkeypatch.setattr(blackstart, "main", fails)
    with pytest.raises(SystemExit) as ended:
        main()
    assert ended.value.code == code
    line = capsys.readouterr().err
    assert said in line
    assert line.count("\n") == 1


@pytest.mark.parametrize(("encoding", "name"), [("ascii", "müßig"), ("utf-8", "m\udcfc")])
def test_characters_that_the_terminal_cannot_encode_are_escaped(
    monkeypatch: pytest.MonkeyPatch, encoding: str, name: str
) -> None:
    """``LANG=C`` without UTF-8 mode, or a file whose name is not UTF-8: no traceback, and no exit
    code 1 in place of the decision's."""
    out = io.TextIOWrapper(io.BytesIO(), encoding)

    def tells(*_: object, **__: object) -> None:
        Console().print(f"GO {name}")

    monkeypatch.setattr(sys, "stdout", out)
    monkeypatch.setattr(blackstart, "main", tells)
    main()
    out.flush()
    assert out.buffer.getvalue() == f"GO {name}\n".encode(encoding, "backslashreplace")


def test_ctrl_c_prints_interrupted_and_exits_3_instead_of_the_failure_code(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def ctrl_c(*_: object, **__: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(verify, "callback", ctrl_c)
    monkeypatch.setattr(sys, "argv", ["blackstart", "verify"])
    with pytest.raises(SystemExit) as ended:
        main()
    assert ended.value.code == 3
    assert capsys.readouterr().err == "blackstart: interrupted (Ctrl-C)\n"


@pytest.mark.parametrize("name", COMMANDS)
def test_help_summary_matches_the_docstring_of_each_command(name: str) -> None:
    context = click.Context(blackstart)
    command = blackstart.get_command(context, name)
    assert command is not None
    assert command.name == name
    assert COMMANDS[name][1] == command.get_short_help_str(200)


HEAVY = {"matplotlib", "networkx", "pydantic", "paramiko", "sushy", "proxmoxer", "kubernetes"}
IDLE = {"rich", "difflib", "cryptography", "requests", "httpx", "_pytest"}
IDLE |= {f"blackstart.drivers.{name}" for name in ("base", "sections", "hypervisors")}
"""What is of no use for an inventory without a problem."""
RACK = ROOT / "inventory/rack.yaml"
CONNECT = "import blackstart.connect.wiring; getattr(blackstart, 'setup_module', None)"
"""As a run of checks, for which pytest looks into the package."""
VERIFY_HOST = """
import blackstart.cli.discover_hosts, blackstart.cli.verify, blackstart.helpers.boot
import blackstart.plugin.core, blackstart.plugin.forecast, blackstart.plugin.observations
from blackstart.connect.wiring import connect
from blackstart.model.site.inventory import Inventory

nodes = {"nas": {"address": "192.0.2.7", "role": "host", "ssh": "none"}}
with connect(Inventory.model_validate({"site": "home", "domain": "home.test", "nodes": nodes})):
    pass
import sys"""
"""The imports of both processes of ``verify HOST``, and the drivers of a site without APIs."""
NOT_FOR_A_HOST = {
    *("requests", "urllib3", "proxmoxer", "cryptography.x509", "blackstart.drills.invariants"),
    *("blackstart.reports.drill.terminal", "blackstart.verify.automation.publish"),
}
RUN = "from blackstart.cli.main import blackstart; blackstart({!r}, standalone_mode=False)"


def modules_imported_by(code):
    script = f"{code}; import sys; print(*sys.modules, file=sys.stderr)"
    result = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    )
    return set(result.stderr.split())


@pytest.mark.extended
@pytest.mark.parametrize(
    ("start", "unwanted"),
    [
        ("import blackstart.plugin", HEAVY),
        (RUN.format(["--help"]), HEAVY),
        (RUN.format(["inventory", "check", str(RACK)]), (HEAVY | IDLE) - {"pydantic"}),
        ("import blackstart.cli.verify", {"paramiko", "requests", "dns", "cryptography"}),
        (CONNECT, {"httpx", "icmplib", "blackstart.drills.engine"}),
    ],
    ids=["plugin", "help", "inventory-check", "verify", "checks"],
)
def test_cli_and_pytest_plugin_startup_import_no_slow_modules(
    start: str, unwanted: set[str]
) -> None:
    """Every run of pytest where this is installed imports the plugin."""
    assert not unwanted & modules_imported_by(start)


@pytest.mark.extended
def test_verify_of_a_host_imports_no_slow_modules():
    # With cryptography 42, paramiko itself imports cryptography.x509.
    avoidable = NOT_FOR_A_HOST - modules_imported_by("import paramiko")
    assert not avoidable & modules_imported_by(VERIFY_HOST)
