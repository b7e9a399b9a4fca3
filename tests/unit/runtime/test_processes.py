"""pytest runs in a fork where that is safe, and behaves there as in a new interpreter."""

import os
import select
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from blackstart.runtime.invocation import module_command
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

TIMEOUT_S = 200.0
ENVIRONMENT = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
PARENT = """
import logging, os, subprocess, sys, threading, weakref
from pathlib import Path
from blackstart.runtime import directories, invocation, processes, signals

processes.allow_forks()
import colorsys
weakref.finalize(sys, print, "finaliser of the parent")
command = invocation.pytest_command("-Werror", "-pcolorsys", "-s")
sys.is_inherited = True
{prepare}
with (
    invocation.repeating_options(inventory="parent.yaml"),
    directories.using_directories(directories.SiteDirectories(Path("parent"))),
):
    with open("parent.txt", "a") as file:
        file.write("once")
        sys.exit(signals.run_forwarding_signals(command, dict(os.environ, GIVEN="yes")))
"""
CHILD = """
import atexit, os, signal, sys
from blackstart.runtime import directories, invocation

def test_state():
    print("forked:", hasattr(sys, "is_inherited"))
    atexit.register(print, "exit handler of the child")
    assert os.environ["GIVEN"] == input()
    assert invocation.inventory_file() is None
    assert str(directories.site_path("reports")) == "reports"
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
    assert not signal.pthread_sigmask(signal.SIG_BLOCK, ())

def test_rewriting():
    import pytest, importlib.util
    pytest.register_assert_rewrite("blackstart")
    names = "blackstart.facts", "blackstart.scenarios.test_nas_outage"
    loaders = [type(importlib.util.find_spec(name).loader).__name__ for name in names]
    assert loaders == ["SourceFileLoader", "AssertionRewritingHook"]

def test_failure():
    assert len("ab") == 3
"""


def run_parent(directory: Path, prepare: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-c", PARENT.format(prepare=prepare)],
        cwd=directory,
        env=os.environ | ENVIRONMENT,
        input="yes\n",
        capture_output=True,
        text=True,
        check=False,
        timeout=TIMEOUT_S,
    )


@pytest.mark.parametrize(
    ("prepare", "is_forked"),
    [
        ("", True),
        ("threading.Thread(target=threading.Event().wait, daemon=True).start()", False),
        ("processes.prepare_for_user_code()", False),
        ("os.environ['BLACKSTART_SLOWNESS'] = '7'", False),
    ],
    ids=["fork", "thread", "custom-faults", "slowness"],
)
def test_child_has_a_fresh_state(tmp_path: Path, prepare: str, is_forked: bool) -> None:
    (tmp_path / "test_child.py").write_text(CHILD)
    result = run_parent(tmp_path, prepare)
    assert "1 failed, 2 passed" in result.stdout, result.stdout + result.stderr
    assert result.returncode == 1
    assert f"forked: {is_forked}" in result.stdout
    assert "assert 2 == 3" in result.stdout
    assert result.stdout.count("finaliser of the parent") == 1
    assert result.stdout.count("exit handler of the child") == 1


WRITER = """
import atexit, logging.handlers, tempfile, threading

FILE = open("file", "w")
SCRATCH = tempfile.TemporaryDirectory(prefix="scratch", dir=".")
LOG = logging.getLogger("mine")
LOG.addHandler(logging.handlers.MemoryHandler(100, target=logging.FileHandler("log")))

def write(text):
    print(text, file=FILE)
    LOG.warning(text)

def test_write():
    write("test")
    atexit.register(write, "handler")
    threading.Thread(target=lambda: threading.main_thread().join() or write("thread")).start()
"""


@pytest.mark.parametrize("prepare", ["", "sys.path.append('other')"], ids=["fork", "exec"])
def test_child_flushes_the_users_files_and_logs_at_exit(tmp_path: Path, prepare: str) -> None:
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios/test_writer.py").write_text(WRITER)
    result = run_parent(tmp_path, prepare)
    assert (result.returncode, result.stderr) == (0, ""), result.stdout
    for name in ("file", "log"):
        assert (tmp_path / name).read_text().split() == ["test", "thread", "handler"], name
    assert not list(tmp_path.glob("scratch*"))
    assert (tmp_path / "parent.txt").read_text() == "once"


REPORT_FROZEN = """
import atexit, gc
atexit.register(lambda: print("frozen:", gc.get_freeze_count() > 0))
command += ["--collect-only", "-o", "python_files=test_*.py", {arguments}]
"""


@pytest.mark.parametrize(("arguments", "is_frozen"), [("", True), ("'mine.py'", False)])
def test_child_collects_garbage_at_exit_only_after_running_the_users_files(
    tmp_path: Path, arguments: str, is_frozen: bool
) -> None:
    (tmp_path / "mine.py").touch()
    result = run_parent(tmp_path, REPORT_FROZEN.format(arguments=arguments))
    assert result.stdout.count("frozen:") == 2, result.stdout + result.stderr
    assert result.stdout.split("frozen: ")[1].startswith(str(is_frozen))


TIME_OUT = """
child = processes.start_process(command, os.environ)
Path("started").read_text()
try:
    child.wait(0.1)
except subprocess.TimeoutExpired:
    child.send_signal(9)
sys.exit(f"{type(child).__name__} {child.wait()}")
"""


def test_wait_times_out_after_the_fork_has_called_exec(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "started")
    (tmp_path / "conftest.py").write_text(
        "import os\nos.execlp('sh', 'sh', '-c', ': >started; exec sleep 100')\n"
    )
    assert run_parent(tmp_path, TIME_OUT).stderr == "ForkedProcess -9\n"


BLOCKED = """
import os, time
os.write({descriptor}, str(os.getpid()).encode())
time.sleep(240)
os._exit(1)
"""


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 3), (signal.SIGKILL, -9)])
def test_verify_leaves_no_child(tmp_path: Path, number: int, code: int) -> None:
    reader, writer = os.pipe()  # only a fork inherits it
    (tmp_path / "lab.yaml").write_text(inventory_text())
    (tmp_path / "checks").mkdir()
    (tmp_path / "checks/conftest.py").write_text(BLOCKED.format(descriptor=writer))
    with (
        os.fdopen(reader, "rb", buffering=0) as pipe,
        subprocess.Popen(
            [
                *("env", "--default-signal=INT"),
                *module_command("blackstart", "verify", "--inventory=lab.yaml"),
            ],
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            pass_fds=[writer],
        ) as parent,
    ):
        os.close(writer)
        assert int(pipe.read(20)) != parent.pid
        parent.send_signal(number)
        assert parent.wait(TIMEOUT_S) == code
        assert select.select([pipe], [], [], TIMEOUT_S)[0]
        assert pipe.read() == b""
