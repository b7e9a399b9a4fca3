"""No secret that an owner's code emits reaches any output, but the text around it does."""

import json
from dataclasses import replace

import pytest

from blackstart.drivers import notify
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.drill_pages import update_drill_pages
from blackstart.reports.evidence.pack import as_zip, verify_pack
from tests.support.common.secret_texts import generate_texts, searchable
from tests.support.drills.owner_project import OwnerProject
from tests.support.drills.plugin_runner import CONFTEST
from tests.support.verify.command_line import FEW

pytestmark = pytest.mark.extended

REGISTERED = "zqbare&word's/é"
"""The inventory's ``env:TOKEN``, which has no recognisable form."""
COMMON = """
import json, logging, os, pathlib, warnings, allure, pytest

TEXTS = [*json.loads(os.environ["TEXTS"]), os.environ["TOKEN"]]

def message(source):
    return f"from-{source} " + "\\n".join(TEXTS)
"""
SCENARIOS = """
import itertools, urllib.parse
from blackstart.drills.workloads.calls import CallLoop
from tests.support.drills.workloads import start_on_virtual_clock

CallLoop.start = start_on_virtual_clock

class Custom:
    name = "custom"
    def judge(self, evidence):
        reason = message("invariant")
        yield Judgement(name=self.name, target="a1", verdict=Verdict.FAIL, reason=reason)

@allure.step("log in with {password}")
def log_in(password, comment):
    pass

@pytest.fixture(scope="session")
def shared(record_testsuite_property):
    record_testsuite_property("suite", message("suite"))
    yield
    with allure.step(message("fixture")):
        pass

def test_assert(drill, shared, record_property):
    with outage(drill):
        drill.note(message("note"))
        logging.getLogger("shop").error("%s", message("log"))
        print(message("print"))
        print("password:", "zqprinted", flush=True)
        warnings.warn(message("warning"))
        record_property("property", message("property"))
        allure.dynamic.description(message("description"))
        with allure.step(message("step")):
            log_in(os.environ["PLAIN"], message("parameter"))
            allure.attach(message("attachment") + urllib.parse.quote_plus(TEXTS[-1]), "text")
        assert message("assert") == "expected", message("assert")

def test_invariant(drill):
    with outage(drill, Custom()):
        pass

@pytest.mark.drill(fault="reboot", budget="100s")
def test_workload(drill):
    texts, active = itertools.cycle(TEXTS), []
    def request():
        if active:
            raise ConnectionError(f"from-workload {TEXTS[0]} {next(texts)}")
    drill.requests("shop", request, interval="1s", max_outage="0s")
    with outage(drill):
        active.append(True)

def test_fail():
    pytest.fail(message("fail"))

def test_skip():
    pytest.skip(message("skip"))

def test_xfail():
    pytest.xfail(message("xfail"))

def test_introspection():
    '''pytest shortens values and shows only what differs, so a secret loses its context.'''
    errors = []
    for text in TEXTS:
        for padding in (0, 100):
            value = "x" * 200 + " " + text + " " + "y" * padding
            try:
                assert value.strip() == value[:150]
            except AssertionError as error:
                errors.append(str(error))
    raise RuntimeError("from-introspection " + "\\n".join(errors))

@pytest.mark.parametrize("url", TEXTS[:1])
def test_parameter(url):
    assert url.endswith("from-name")
"""
CHECKS = """
from blackstart.errors import Found

pytestmark = pytest.mark.check

def test_assert():
    assert False, message("assert")

def test_crash():
    raise KeyError(message("crash"))

def test_skip():
    pytest.skip(message("skip"))

def test_found():
    fix = f"systemctl set-environment TOKEN={TEXTS[-1]!r}"
    raise Found(message("found"), evidence=(message("evidence"),), fix=fix)
"""
RESULTS = ("workload", "assert", "invariant")
ANNOTATIONS = ("step", "parameter", "attachment")
REPORTS = (*RESULTS, "fail", "skip", "xfail", "introspection")


@pytest.fixture
def secrets(monkeypatch):
    """Put the texts into the environment, and return their secrets."""
    texts = generate_texts(seed=1)
    monkeypatch.setenv("TEXTS", json.dumps([*texts.values()]))
    monkeypatch.setenv("TOKEN", REGISTERED)
    monkeypatch.setenv("PLAIN", "zqargument")
    return [*texts, REGISTERED, "zqbare", "zqargument", "zqprinted"]


def read_files(*paths):
    files = (file for path in paths for file in (path, *path.rglob("*")) if file.is_file())
    return "\n".join(f"{file}\n{file.read_text(errors='replace')}" for file in files)


def assert_masked(outputs, secrets):
    """Require the expected sources in each output, and not even half of a secret."""
    parts = [part for secret in secrets for part in (secret[:7], secret[-7:])]
    leaks, missing = {}, {}
    for name, (output, sources) in outputs.items():
        text = searchable(output).replace('"zqprinted", flush', "")  # the scenario's source code
        positions = (text.find(part) for part in parts if part in text)
        leaks[name] = [text[max(at - 60, 0) : at + 20] for at in positions]
        missing[name] = [source for source in sources if f"from-{source}" not in text]
    assert not any(leaks.values()), f"leaks: {leaks}"
    assert not any(missing.values()), f"missing: {missing}"


def test_scenarios(tmp_path, secrets, monkeypatch):
    project = OwnerProject(tmp_path)
    project.write(COMMON + SCENARIOS)
    logs = ("--log-file=reports/pytest.log", "--log-cli-level=INFO", "-ojunit_logging=all")
    run = project.run(
        "-rA",
        "--showlocals",
        "--capture=tee-sys",
        *logs,
        "--alluredir=reports/allure",
        with_allure=False,
        publish=True,
    )
    sent = []
    monkeypatch.setattr(notify, "_send_to_url", lambda _, *message: sent.append(str(message)))
    for drill in run.drills:
        message = replace(run, drills=[drill]).notification
        notify.send({"owner": "json://127.0.0.1"}, message.title, message.body, good=False)
    (tmp_path / "pages").mkdir()
    contents = load_report_contents(project.results, run.drills[0].parent)
    update_drill_pages(contents, tmp_path / "pages")
    packs = [run.pack(index) for index in range(len(run.drills))]
    for files in packs:
        verify_pack(files)
    journals = (drill / "journal.jsonl" for drill in run.drills)
    samples = read_files(*(drill / "samples.json" for drill in run.drills))
    assert samples.count("from-workload") >= len(secrets)
    outputs = {
        "terminal": (run.output, (*REPORTS, "log", "print", "warning", "note")),
        "log file": (read_files(tmp_path / "reports/pytest.log"), ("log",)),
        "journal": (read_files(*journals), (*RESULTS, "note")),
        "HTML": (read_files(tmp_path / "pages"), (*RESULTS, "step", "attachment")),
        "Allure": (read_files(project.results), (*REPORTS, *ANNOTATIONS, "log", "fixture")),
        "Allure's input": (project.allure_input()[1], RESULTS),
        "JUnit": (read_files(tmp_path / "junit-1.xml"), (*REPORTS, "log", "print", "suite")),
        "notification": ("\n".join(sent), RESULTS),
        "pack": ("".join(searchable(as_zip(files)) for files in packs), (*RESULTS, *ANNOTATIONS)),
        "all files": (read_files(tmp_path / "reports", tmp_path / "state"), ()),
    }
    assert_masked(outputs, secrets)


def test_drill_command(tmp_path, secrets):
    project = OwnerProject(tmp_path)
    project.write(COMMON + SCENARIOS)
    (tmp_path / "conftest.py").unlink()
    ran = project.blackstart("drill", "--simulated", "-k", "test_assert or test_invariant")
    log = next((tmp_path / "reports").rglob("*.log"))
    outputs = {
        "terminal": (ran.said, ("assert", "invariant")),
        "log": (read_files(log), ("assert", "invariant", "note")),
        "all files": (read_files(tmp_path / "reports"), ANNOTATIONS),
    }
    assert_masked(outputs, secrets)


def test_verify_command(tmp_path, secrets):
    project = OwnerProject(tmp_path)
    (tmp_path / "conftest.py").write_text(CONFTEST.format(lies="") + FEW)
    (tmp_path / "checks").mkdir()
    (tmp_path / "checks/test_shop.py").write_text(COMMON + CHECKS)
    ran = project.blackstart("verify", "--all", "--only-own", "--json", "reports/out.json")
    sources = ("assert", "crash", "found")
    outputs = {
        "terminal": (ran.said, sources),
        "JSON": (read_files(tmp_path / "reports/out.json"), (*sources, "skip", "evidence")),
        "all files": (read_files(tmp_path / "reports"), ()),
    }
    assert_masked(outputs, secrets)
    json.loads((tmp_path / "reports/out.json").read_text())
    assert "inspect: replace <secret> with its value: " in ran.said
