"""An @reboot job is resolved as cron would run it, and compared with the running servers."""

from types import SimpleNamespace

import pytest

from blackstart.model.hosts.boot_commands import BootJob
from blackstart.observe.hoststate.agent import boot_jobs
from blackstart.observe.hoststate.agent.crontabs import CronFile
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from tests.support.states.behaviour_states import host

PORT = "8174/tcp"
PLOTTER = ["/usr/bin/python3", "~/bin/plotter", "--port", "8174"]
VENV = ["python", "app.py"]


@pytest.fixture
def read_job(tmp_path, monkeypatch):
    """Return a function that reads a crontab's last job, next to a server started in ~/app."""
    files = {
        "bin/plotter": "#!/usr/bin/python3\n",
        "bin/start": "#!/bin/sh\nset -e\ncd ~/app\nexec plotter --port 8174\n",
        "app/app.py": "",
        "venv/bin/python": "",
        "other/python": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)

    def read(crontab, arguments=PLOTTER, log=(), daemon="cron", uid=0):
        account = SimpleNamespace(pw_dir=str(tmp_path), pw_uid=uid)
        monkeypatch.setattr(boot_jobs.pwd, "getpwnam", lambda _: account)
        crontab = crontab.replace("@HOME", str(tmp_path))
        (tmp_path / "crontab").write_text(f"{crontab}\n")
        line = crontab.rpartition("@reboot ")[2].removeprefix("* * * * * ")
        server = HostProcess(
            901, 1, "plotter" if arguments is PLOTTER else "python", "session-3.scope", ""
        )
        server.arguments = [word.replace("~", str(tmp_path)) for word in arguments]
        server.environment = {"PATH": f"{tmp_path}/venv/bin:{tmp_path}/bin"}
        server.owner_ids = (uid, 0)
        server.link = lambda _: f"{tmp_path}/app"
        cron = HostProcess(20, 1, daemon, "cron.service", "")
        cron.arguments = [daemon]
        services = SimpleNamespace(
            owners={"cron.service": [cron], server.unit: [server]},
            endpoints=[SimpleNamespace(inner=PORT, owner=server.unit, process=server)],
            disks=FilesystemDeviceIndex({}, []),
        )
        monkeypatch.setattr(boot_jobs, "_first_log", lambda: log)
        file = CronFile(str(tmp_path / "crontab"), [("maker", line)], {})
        return next(boot_jobs._jobs_of(file, services), None)

    return read


@pytest.mark.parametrize(
    ("crontab", "arguments"),
    [
        ("@reboot cd app && @HOME/bin/plotter --port 8174 >/dev/null 2>&1", PLOTTER),
        ("PATH=@HOME/bin:/bin\n@reboot sleep 9; nohup plotter --port 8174 &", PLOTTER),
        ("@reboot PATH=$HOME/bin:$PATH start", PLOTTER),
        ("@reboot screen -dmS plot bin/plotter --port 8174", PLOTTER),
        ("@reboot cd gone; sh -c '~/bin/plotter --port 8174'", PLOTTER),
        ("@reboot . venv/bin/activate && cd app && python app.py", VENV),
        ("@reboot venv/bin/python app/app.py", VENV),
    ],
)
def test_working_job_has_no_obstacle(read_job, crontab, arguments):
    assert read_job(crontab, arguments)["servers"] == {PORT: ""}


@pytest.mark.parametrize(
    ("crontab", "arguments", "obstacle"),
    [
        (
            "@reboot cd app && plotter --port 8174",
            PLOTTER,
            "not on its PATH (/usr/bin:/bin); it is",
        ),
        ("@reboot bin/start", PLOTTER, "plotter is not on its PATH"),
        ("@reboot cd gone && ~/bin/plotter --port 8174", PLOTTER, "/gone does not exist"),
        ("@reboot ./plotter --port 8174", PLOTTER, "is missing or not executable"),
        ("@reboot venv/bin/python app.py", VENV, "app.py does not exist"),
    ],
)
def test_failing_job_names_its_obstacle(read_job, crontab, arguments, obstacle):
    assert obstacle in read_job(crontab, arguments)["servers"][PORT]


@pytest.mark.parametrize(
    ("crontab", "arguments"),
    [
        ("@reboot . ~/.profile; plotter --port 8174", PLOTTER),
        ("@reboot cd $APP && plotter --port 8174", PLOTTER),
        ("@reboot bash -lc 'plotter --port 8174'", PLOTTER),
        ("@reboot bin/plotter --port 9000", PLOTTER),
        ("* * * * * bin/plotter --port 8174", PLOTTER),
        ("@reboot other/python app/app.py", VENV),
    ],
)
def test_job_that_is_not_understood_only_might_start_the_server(read_job, crontab, arguments):
    job = read_job(crontab, arguments)
    assert (job["servers"], job["possible_ports"]) == ({}, [PORT])


def test_job_without_a_cron_daemon_only_might_start_the_server(read_job):
    job = read_job("@reboot bin/plotter --port 8174", daemon="other")
    assert (job["servers"], job["possible_ports"]) == ({}, [PORT])


@pytest.mark.parametrize(("uid", "ports"), [(0, []), (1000, [PORT])])
def test_unrelated_job_might_start_the_servers_of_an_ordinary_user(read_job, uid, ports):
    assert read_job("@reboot launcher", uid=uid)["possible_ports"] == ports


@pytest.mark.parametrize(
    ("line", "is_logged", "has_ended"),
    [("backup", True, True), ("backup", False, False), ("bin/plotter --port 8174", True, False)],
)
def test_job_has_ended_if_it_was_logged_and_does_not_run(read_job, line, is_logged, has_ended):
    job = read_job(f"@reboot {line}", log=[f"(maker) CMD ({line})"] if is_logged else [])
    assert (job["has_ended"], job["possible_ports"]) == (has_ended, [])


@pytest.mark.parametrize(("has_ended", "outcome"), [(True, "ran and ended"), (False, "has not")])
def test_lost_port_names_its_job_and_is_final_once_that_has_ended(has_ended, outcome):
    listener = ListeningPort(program="plotter", unit="session-3.scope")
    before = host(
        {}, ports=ListeningPorts(listeners={PORT: listener}), programs={"plotter": "cron"}
    )
    before = before.model_copy(update={"boot_jobs": (BootJob(file="/a", servers={PORT: ""}),)})
    after = host({}, "second", ports=ListeningPorts(listeners={}), programs={})
    after = after.model_copy(update={"boot_jobs": (BootJob(file="/a", has_ended=has_ended),)})
    changes = compare(before, after)
    (loss,) = changes.lost
    assert not changes.warnings
    assert f"its @reboot job in /a {outcome}" in loss.text
    assert loss.final is has_ended
