"""``blackstart inventory check``: one line and exit 0, or every problem and exit 2."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from blackstart.cli.inventory import inventory
from tests.support.paths import ROOT

RIGHT = ROOT / "tests/unit/inventories/right.yaml"


def check(*arguments: str) -> Result:
    return CliRunner().invoke(inventory, ["check", *arguments])


def test_inventory_check_prints_one_line_for_a_valid_inventory() -> None:
    result = check(str(RIGHT))
    assert result.exit_code == 0
    assert result.stderr == ""
    assert result.stdout == (
        f"{RIGHT}: site lab: 2 nodes, 2 guests, 1 name server, 1 name, 1 compose project, "
        "2 services, 1 certificate; faults allowed on a1 (reboot until 2099-12-31)\n"
    )


def test_inventory_check_says_when_no_faults_are_allowed(tmp_path: Path) -> None:
    path = tmp_path / "home.yaml"
    text = RIGHT.read_text()
    begin, end = text.index("    may_break:"), text.index("  nas:")
    path.write_text(text[:begin] + text[end:])
    assert check(str(path)).stdout.endswith("; no faults are allowed\n")


def test_inventory_check_json_gives_site_counts_and_allowed_faults_of_a_valid_inventory() -> None:
    document = json.loads(check(str(RIGHT), "--json").stdout)
    assert document["ok"] is True
    assert document["site"] == "lab"
    assert document["counts"]["guests"] == 2
    willing = {name: given for name, given in document["may_break"].items() if given}
    assert willing == {"a1": {"reboot": "2099-12-31"}}


def test_inventory_check_lists_expired_fault_opt_ins_separately_from_valid_ones(
    tmp_path: Path,
) -> None:
    path = tmp_path / "home.yaml"
    ended = (
        "      reboot:\n        until: 2020-01-31\n      power-cut:\n        until: 2099-12-31\n"
    )
    path.write_text(RIGHT.read_text().replace("      reboot:\n        until: 2099-12-31\n", ended))
    said = "; faults allowed on a1 (power-cut until 2099-12-31)"
    said += "; consent expired for a1 (reboot on 2020-01-31)\n"
    assert check(str(path)).stdout.endswith(said)
    document = json.loads(check(str(path), "--json").stdout)
    assert document["may_break"]["a1"] == {"power-cut": "2099-12-31"}
    assert document["expired"] == {"a1": {"reboot": "2020-01-31"}, "nas": {}, "dns1": {}, "box": {}}


def test_inventory_check_says_no_faults_are_allowed_when_all_opt_ins_have_expired(
    tmp_path: Path,
) -> None:
    path = tmp_path / "home.yaml"
    path.write_text(RIGHT.read_text().replace("until: 2099-12-31", "until: 2020-01-31"))
    said = "; no faults are allowed; consent expired for a1 (reboot on 2020-01-31)\n"
    assert check(str(path)).stdout.endswith(said)


@pytest.fixture
def wrong(tmp_path: Path) -> Path:
    path = tmp_path / "home.yaml"
    text = RIGHT.read_text().replace("vmid: 102", "vmid: 101").replace("kind: lxc", "kind: lcx")
    path.write_text(text)
    return path


def test_inventory_check_prints_every_problem_on_stderr(wrong: Path) -> None:
    result = check(str(wrong))
    assert result.exit_code == 2
    assert result.stdout == ""
    assert result.stderr.splitlines() == [
        f"{wrong}:31: box and dns1 have the same vmid 101 (line 23); make it unique",
        f"{wrong}:32: 'lcx' is not one of qemu, lxc; did you mean 'lxc'?",
    ]


def test_inventory_check_json_lists_the_problems(wrong: Path) -> None:
    result = check(str(wrong), "--json")
    assert result.exit_code == 2
    document = json.loads(result.stdout)
    assert document["ok"] is False
    assert document["problems"] == result.stderr.splitlines()


def test_inventory_check_reports_a_missing_file_without_a_traceback(tmp_path: Path) -> None:
    result = check(str(tmp_path / "no.yaml"))
    assert result.exit_code == 2
    assert result.stderr.count("\n") == 1


def test_inventory_check_without_a_file_is_a_usage_error() -> None:
    assert check().exit_code == 2
