"""Unchanged testinfra suites run through blackstart's connection to a real sshd."""

import os
import shutil
from pathlib import Path
from textwrap import dedent

import pytest

from blackstart.drivers.ssh.runner import SshRunner
from blackstart.observe.suites.model import PytestSuite, PytestSuiteHosts
from blackstart.observe.suites.run import run_suite
from tests.support.servers.sshd import make_key

pytestmark = pytest.mark.integration

HOSTS = PytestSuiteHosts({"box": "box", "box.home.arpa": "box", "192.0.2.9:2222": "box"}, ("box",))


@pytest.fixture
def run(sshd, tmp_path):
    """Return a function that writes the files of a suite, and runs it."""
    runner = SshRunner({"box": sshd.target()})

    def write_and_run(files, hosts=HOSTS, options=(), **kwargs):
        (tmp_path / "infra").mkdir(exist_ok=True)
        for name, text in files.items():
            (tmp_path / "infra" / name).write_text(dedent(text))
        return run_suite(runner, PytestSuite((tmp_path / "infra",), options), hosts, **kwargs)

    yield write_and_run
    runner.close()


def outcomes(run):
    return {it.test.partition("::")[2]: it.outcome for it in run.results}


def test_suite_keeps_its_conftest_ini_hosts_and_parameters_over_one_login(run, sshd):
    files = {
        "pytest.ini": "[pytest]\npython_files = check_*.py\naddopts = -x -n 2 --pdb\n",
        "conftest.py": """
            import pytest

            @pytest.fixture(scope="module")
            def node(host):  # blackstart's own plugin has a fixture of this name
                return host.check_output("echo $SSH_CONNECTION").split()
            """,
        "check_default.py": f"""
            import pytest, testinfra

            def test_fails(host):
                assert host.file("/no/such file").exists

            def test_over_ssh(node):
                assert node[-1] == "{sshd.port}"

            @pytest.mark.parametrize("text", ["café", "100% 'quoted'"], ids=["utf8", "quotes"])
            def test_text(host, text):
                result = host.run("printf %%s %s; echo bad >&2; exit 7", text)
                assert (result.stdout, result.stderr, result.rc) == (text, "bad\\n", 7)

            def test_get_host():
                assert testinfra.get_host("box").check_output("echo $SSH_CONNECTION")
            """,
        "check_named.py": """
            testinfra_hosts = ["paramiko://box.home.arpa", "ssh://192.0.2.9:2222", "ansible://box"]

            def test_named(host):
                assert host.check_output("echo $SSH_CONNECTION")
            """,
    }
    done = run(files)
    assert done.error == ""
    assert outcomes(done) == {
        "test_fails[ssh://box]": "failed",
        "test_over_ssh[ssh://box]": "passed",
        "test_text[ssh://box-utf8]": "passed",
        "test_text[ssh://box-quotes]": "passed",
        "test_get_host": "passed",
        "test_named[paramiko://box.home.arpa]": "passed",
        "test_named[ssh://192.0.2.9]": "passed",
        "test_named[ansible://box]": "passed",
    }
    assert done.results[0].test == "infra/check_default.py::test_fails[ssh://box]"
    assert done.results[0].message.endswith("False = <file /no/such file>.exists")
    assert sshd.logins() == 1


def test_skips_xfails_fixture_errors_and_a_crash_never_count_as_passed(run):
    text = """
        import os, pytest

        @pytest.fixture
        def bad_teardown():
            yield
            raise RuntimeError("no cleanup")

        def test_skipped():
            pytest.skip("no GPU")

        @pytest.mark.xfail
        def test_xpassed():
            pass

        def test_teardown(bad_teardown):
            pass

        def test_crash():
            os._exit(0)

        def test_not_reached():
            pass
        """
    done = run({"test_it.py": text})
    assert [(it.outcome, it.message) for it in done.results] == [
        ("skipped", "no GPU"),
        ("skipped", "it is marked xfail"),
        ("failed", "RuntimeError: no cleanup"),
        *[("unproven", "it did not run to its end")] * 2,
    ]
    assert done.error.startswith("pytest ended with status 0")


@pytest.mark.parametrize(
    ("files", "error"),
    [
        ({"test_it.py": "import no_such_module"}, "No module named 'no_such_module'"),
        ({"conftest.py": "raise ValueError('bad conftest')"}, "ValueError: bad conftest"),
        ({"pytest.ini": "[pytest]\naddopts = --nonsense"}, "unrecognized arguments: --nonsense"),
        (
            {"test_it.py": "testinfra_hosts = ['ssh://other']\ndef test_it(host): pass"},
            "other is not a host with an ssh login in the inventory",
        ),
        (
            {"test_it.py": "testinfra_hosts = ['docker://web']\ndef test_it(host): pass"},
            "docker web would bypass blackstart's ssh connection",
        ),
    ],
    ids=["import", "conftest", "ini", "unknown-host", "other-backend"],
)
def test_suite_that_cannot_be_collected_reports_the_cause(run, sshd, files, error):
    done = run(files)
    assert error in done.error
    assert (done.results, sshd.logins()) == ((), 0)


def test_target_without_a_login_needs_the_hosts_option(run):
    files, hosts = {"test_it.py": "def test_it(host): pass"}, PytestSuiteHosts(HOSTS.aliases, ())
    assert "name hosts with --hosts" in run(files, hosts).error
    assert outcomes(run(files, hosts, ("--hosts=box",))) == {"test_it[paramiko://box]": "passed"}


def test_wrong_host_key_makes_a_test_unproven_even_if_it_catches_the_error(run, sshd, tmp_path):
    sshd.write_known_hosts(f"[127.0.0.1]:{sshd.port} {make_key(tmp_path / 'other')}")
    text = """
        import contextlib

        def test_catches(host):
            with contextlib.suppress(Exception):
                host.run("true")

        def test_without_host():
            pass
        """
    done = run({"test_it.py": text})
    assert outcomes(done) == {"test_catches[ssh://box]": "unproven", "test_without_host": "passed"}
    assert sshd.logins() == 0


def test_command_that_hangs_fails_its_test(run, monkeypatch):
    monkeypatch.setattr("blackstart.observe.suites.run.COMMAND_TIMEOUT_S", 2.0)
    done = run({"test_it.py": "def test_it(host): host.run('sleep 20')"})
    assert outcomes(done) == {"test_it[ssh://box]": "failed"}


@pytest.mark.skipif(os.getuid() != 0 or not shutil.which("runuser"), reason="needs root, runuser")
def test_commands_run_as_the_user_of_the_host_specification(run):
    text = """
        testinfra_hosts = ["ssh://nobody@box"]

        def test_it(host):
            assert host.run("id -un").stdout == "nobody\\n"
        """
    assert outcomes(run({"test_it.py": text})) == {"test_it[ssh://box]": "passed"}


def test_suite_is_killed_when_the_caller_aborts(run, tmp_path):
    pid = tmp_path / "pid"
    text = f"""
        import os, pathlib, time

        def test_it():
            pathlib.Path("{pid}").write_text(str(os.getpid()))
            time.sleep(600)
        """

    def abort_once_started():
        if pid.exists() and pid.read_text():
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        run({"test_it.py": text}, poll=abort_once_started)
    assert not Path("/proc", pid.read_text()).exists()


def test_suite_that_does_not_end_is_an_error(run):
    done = run({"test_it.py": "import time; time.sleep(600)"}, timeout_s=1.0)
    assert done.error.startswith("the suite did not end within")
