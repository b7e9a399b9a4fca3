"""An owner's checks and scenarios beside those of blackstart: they add, and hide nothing."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.model.results.finding import (
    FINDINGS,
    Finding,
    FindingImpact,
    Severity,
    deduplicate_findings,
)
from blackstart.model.results.verdict import Verdict
from blackstart.runtime.shipped import PACKAGE, shipped_argument
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import CONFTEST, SCENARIO, inventory_text
from tests.support.paths import ROOT
from tests.support.servers import sshd

CHECK = '''
import pytest

@pytest.mark.check
def test_nothing_was_killed_for_memory(host):
    """Own."""
'''


@pytest.fixture
def folder(pytester: pytest.Pytester) -> pytest.Pytester:
    """A simulated site, and an empty ``checks/``."""
    pytester.path.joinpath("lab.yaml").write_text(inventory_text())
    pytester.makeconftest(CONFTEST.format(lies=""))
    pytester.syspathinsert(ROOT)
    pytester.mkdir("checks")
    return pytester


def collected(folder: pytest.Pytester, *words: str) -> list[str]:
    """The tests that would run."""
    result = inline_pytest.run(folder, "--inventory", "lab.yaml", "--collect-only", "-q", *words)
    assert result.ret == 0, result.outlines
    return [line for line in result.outlines if "::" in line]


def shipped(kind: str) -> set[str]:
    return {path.name for path in ROOT.glob(f"{kind}/test_*.py")}


def files(tests: list[str], below: str) -> set[str]:
    found = {Path(test.partition("::")[0]) for test in tests}
    return {path.name for path in found if str(path.parent) == below}


def test_built_in_checks_still_run_when_a_user_check_file_has_the_same_name(
    folder: pytest.Pytester,
) -> None:
    folder.path.joinpath("checks/test_last_boot.py").write_text(CHECK)
    found = collected(folder, "checks", "--due")
    assert files(found, "checks") == {"test_last_boot.py"}
    assert files(found, "blackstart/checks") == shipped("checks")
    alone = collected(folder, "checks", "--shipped=none")
    assert {test.partition("::")[0] for test in alone} == {"checks/test_last_boot.py"}


@pytest.mark.extended
def test_naming_one_check_file_on_the_command_line_collects_only_that_file(
    folder: pytest.Pytester,
) -> None:
    folder.path.joinpath("checks/test_last_boot.py").write_text(CHECK)
    found = collected(folder, "checks/test_last_boot.py")
    assert {test.partition("::")[0] for test in found} == {"checks/test_last_boot.py"}


@pytest.mark.extended
def test_no_check_is_collected_twice_in_a_source_checkout(folder: pytest.Pytester) -> None:
    folder.path.joinpath("checks").rmdir()
    folder.path.joinpath("checks").symlink_to(ROOT / "checks")
    found = collected(folder, "checks", "--due")
    assert files(found, "checks") == shipped("checks")
    assert len({test.partition("::")[0] for test in found}) == len(shipped("checks"))


@pytest.mark.extended
def test_built_in_scenarios_are_collected_beside_user_scenarios_only_with_shipped_all(
    folder: pytest.Pytester,
) -> None:
    folder.mkdir("scenarios")
    folder.path.joinpath("scenarios/test_mine.py").write_text(SCENARIO)
    assert files(collected(folder, "scenarios"), "blackstart/scenarios") == set()
    both = collected(folder, "scenarios", "--shipped=all")
    assert files(both, "scenarios") == {"test_mine.py"}
    assert files(both, "blackstart/scenarios") == shipped("scenarios")


@pytest.mark.extended
def test_user_copy_of_a_scenario_replaces_the_shipped_one(folder: pytest.Pytester) -> None:
    folder.mkdir("scenarios")
    shutil.copy(ROOT / "scenarios/test_node_reboot.py", folder.path / "scenarios")
    words = ("--inventory", "lab.yaml", "scenarios", "--shipped=all", "--collect-only", "-q")
    said = inline_pytest.run(folder, *words)
    reboots = [line for line in said.outlines if "::test_node_reboot[" in line]
    assert [test.partition("::")[0] for test in reboots] == ["scenarios/test_node_reboot.py"] * 2
    said.stdout.fnmatch_lines(
        ["your scenarios/test_node_reboot.py replaces these shipped scenarios: *node_reboot*"]
    )


def finding(verdict: Verdict, problem: str = "", own: str | None = None) -> Finding:
    return Finding(
        check="starts",
        target="a1",
        verdict=verdict,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim="It starts.",
        problem=problem,
        own=own,
    )


PASS, FAIL, UNPROVEN = Verdict.PASS, Verdict.FAIL, Verdict.UNPROVEN


@pytest.mark.extended
@pytest.mark.parametrize(
    ("ours", "theirs", "left"),
    [
        ((PASS, ""), (PASS, ""), [(PASS, None)]),
        ((FAIL, "off"), (PASS, ""), [(FAIL, None)]),
        ((PASS, ""), (FAIL, "off"), [(FAIL, "checks/test_a.py")]),
        ((FAIL, "off"), (FAIL, "off"), [(FAIL, None)]),
        ((UNPROVEN, "away"), (FAIL, "off"), [(UNPROVEN, None), (FAIL, "checks/test_a.py")]),
    ],
)
def test_results_of_a_built_in_check_and_its_user_copy_merge_without_hiding_a_failure(
    ours: tuple[Verdict, str], theirs: tuple[Verdict, str], left: list[tuple[Verdict, str | None]]
) -> None:
    copied = finding(*theirs, own="checks/test_a.py")
    found = deduplicate_findings([copied, finding(*ours)])
    assert [(item.verdict, item.own) for item in found] == left


ASKING = '''
import pytest

def test_a_the_name_is_a_text(host, inventory):
    assert host in inventory.nodes

def test_passwd_is_there(host):
    assert host.file("/etc/passwd").exists

def test_it_has_a_file_that_nobody_has(host):
    assert host.file("/etc/no-such").exists

@pytest.mark.parametrize("name", ["passwd", "group"])
def test_several(host, name):
    """Files of a host."""
    assert not host.file(f"/etc/{name}").exists, f"{name} is there"

def test_nobody_may_list_this(host):
    assert host.file("/no-such-folder").listdir()

@pytest.fixture(scope="module")
def kernel(host):
    return host.check_output("uname -s")

def test_a_fixture_of_the_module_may_ask(kernel):
    assert kernel == "Linux"
'''


@pytest.fixture
def reached(pytester: pytest.Pytester) -> Iterator[pytest.Pytester]:
    """Two hosts over ssh, of which the second does not answer."""
    with sshd.running(pytester.mkdir("server")) as server:
        target = server.target()
        access = {"user": target.user, "key": f"file:{target.key}"}
        access["known_hosts"] = f"file:{target.known_hosts}"
        ports = {"127.0.0.1": server.port, "127.0.0.2": sshd.free_port()}
        nodes = {
            f"a{number}": {"address": address, "ssh": {**access, "port": port}}
            for number, (address, port) in enumerate(ports.items(), 1)
        }
        text = json.dumps({"site": "lab", "domain": "lab.test", "nodes": nodes})
        pytester.path.joinpath("lab.yaml").write_text(text)
        pytester.mkdir("checks").joinpath("test_asking.py").write_text(ASKING)
        yield pytester


def found_by(folder: pytest.Pytester, *words: str) -> dict[tuple[str, str], list[Finding]]:
    inline_pytest.run(
        folder, "--inventory", "lab.yaml", "--findings", "found.json", "checks", *words
    )
    found: dict[tuple[str, str], list[Finding]] = {}
    for item in FINDINGS.validate_json(folder.path.joinpath("found.json").read_bytes()):
        found.setdefault(item.key, []).append(item)
    return found


@pytest.mark.extended
def test_testinfra_checks_run_on_each_host_of_the_inventory(reached: pytest.Pytester) -> None:
    found = found_by(reached, "--shipped=none")
    verdicts = {key: [str(item.verdict) for item in items] for key, items in found.items()}
    of_a1 = {check: said for (check, target), said in verdicts.items() if target == "a1"}
    assert of_a1 == {
        "a_the_name_is_a_text": ["pass"],
        "passwd_is_there": ["pass"],
        "it_has_a_file_that_nobody_has": ["fail"],
        "several": ["fail", "fail"],
        "nobody_may_list_this": ["unproven"],
        "a_fixture_of_the_module_may_ask": ["pass"],
    }
    away = {check: said for (check, target), said in verdicts.items() if target == "a2"}
    assert away.pop("a_the_name_is_a_text") == ["pass"]
    assert away.keys() == of_a1.keys() - {"a_the_name_is_a_text"}
    assert {verdict for said in away.values() for verdict in said} == {"unproven"}
    (lost,) = found["passwd_is_there", "a2"]
    assert lost.because is not None
    assert lost.because.name == "a2"
    assert [item.problem for item in found["several", "a1"]] == [
        "passwd is there",
        "group is there",
    ]
    (missing,) = found["it_has_a_file_that_nobody_has", "a1"]
    assert missing.problem == "assert False (False = <file /etc/no-such>.exists)"
    assert missing.claim == "It has a file that nobody has."


@pytest.mark.extended
def test_testinfra_hosts_option_overrides_the_inventory_hosts(reached: pytest.Pytester) -> None:
    words = ("--inventory", "lab.yaml", "checks", "--shipped=none", "-v", "-k", "passwd")
    said = inline_pytest.run(reached, *words, "--hosts=local://")
    said.stdout.fnmatch_lines(["*::test_passwd_is_there[[]local[]] PASSED*"])
    said = inline_pytest.run(reached, *words)
    said.stdout.fnmatch_lines(["*::test_passwd_is_there[[]a1[]] PASSED*"])


OWN_WORDS = """
import pytest

@pytest.mark.parametrize("url", ["https://a1.lab.test"])
def test_page(url):
    assert not url, "no page"

@pytest.mark.parametrize("node", ["a2"])
def test_node(node):
    assert not node, "no node"
"""


@pytest.mark.extended
def test_check_result_for_a_target_not_in_the_inventory_applies_to_the_whole_site(
    folder: pytest.Pytester,
) -> None:
    folder.path.joinpath("checks/test_words.py").write_text(OWN_WORDS)
    found = found_by(folder, "--shipped=none")
    assert found["page", "https://a1.lab.test"][0].touches == ("lab",)
    assert found["node", "a2"][0].touches == ()


MINE = """
import pytest

@pytest.fixture
def host():
    return "mine"

@pytest.fixture
def machine():
    return "mine"

def test_unmarked(host, machine):
    assert (host, machine) == ("mine", "mine")
"""


@pytest.mark.extended
def test_user_fixture_overrides_a_blackstart_fixture_of_the_same_name(
    folder: pytest.Pytester,
) -> None:
    folder.path.joinpath("checks/test_mine.py").write_text(MINE)
    found = found_by(folder, "--shipped=none")
    assert [(key, item.verdict) for key, (item,) in found.items()] == [(("unmarked", "lab"), PASS)]


@pytest.mark.extended
def test_path_of_a_built_in_scenario_is_not_shadowed_by_a_user_scenario_of_the_same_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """``blackstart rehearse`` and replays of incidents read what the shipped one writes."""
    name = "scenarios/test_restore.py::test_restore"
    assert shipped_argument(name, ROOT) == name
    monkeypatch.chdir(tmp_path)
    Path("scenarios").mkdir()
    Path("scenarios/test_restore.py").write_text("def test_restore(): ...\n")
    assert shipped_argument(name) == f"{PACKAGE}/{name}"


@pytest.mark.parametrize(("severity", "exit_code"), [("warning", 0), ("critical", 1)])
def test_check_fails_plain_pytest_only_if_it_would_block_verify(folder, severity, exit_code):
    folder.path.joinpath("checks/test_mine.py").write_text(
        f"import pytest\n@pytest.mark.claim(severity={severity!r})\n"
        "def test_paper():\n    assert False, 'the printer is out of paper'\ndef test_ink(): ...\n"
    )
    result = inline_pytest.run(folder, "--inventory", "lab.yaml", "checks", "--shipped=none")
    assert result.ret == exit_code
    result.stdout.fnmatch_lines(["*the printer is out of paper*"])


def test_warning_check_that_crashes_fails_plain_pytest(folder):
    folder.path.joinpath("checks/test_mine.py").write_text(
        "import pytest\n@pytest.mark.claim(severity='warning')\n"
        "def test_paper():\n    {}['tray']\ndef test_ink(): ...\n"
    )
    result = inline_pytest.run(folder, "--inventory", "lab.yaml", "checks", "--shipped=none")
    result.assert_outcomes(failed=1, passed=1)
