"""``blackstart addresses`` as a person types it: table, findings, JSON, exit code."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.model.network.site_network import NOTHING_OBSERVED, SiteNetwork
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.invariants.drill_evidence import document, lost, seen
from tests.support.sites.guest_addresses import (
    BOX,
    BOX_AT,
    LOG,
    MAAS,
    agreeing,
    dhcp,
    entry,
    maas,
    with_guest,
)
from tests.support.sites.node_addresses import NAS_MAC, network, served

MOVES = agreeing(
    dhcp={
        "far": dhcp(
            configured_host_entries=seen(()),
            lease_file_host_entries=seen((entry(dynamic=True),), LOG),
        )
    },
    maas=maas(reservations=seen(())),
)


def typed(
    here: Path,
    monkeypatch: pytest.MonkeyPatch,
    facts: SiteFacts,
    *words: str,
    networks: SiteNetwork = NOTHING_OBSERVED,
    **changes: Any,
) -> tuple[int, str]:
    """Run it on a site that shows these facts."""
    declared = document(**{"maas": MAAS, "mounts": {}, "compose": {}, **changes})
    (here / "lab.yaml").write_text(json.dumps(declared))
    monkeypatch.chdir(here)

    class Connected:
        runner = None

        def __enter__(self) -> Any:
            return self

        def __exit__(self, *_: object) -> None:
            """Nothing to close."""

        def facts(self) -> SiteFacts:
            return facts

    monkeypatch.setattr("blackstart.cli.addresses.connect", lambda *_, **__: Connected())
    monkeypatch.setattr("blackstart.cli.addresses.collect_node_networks", lambda *_: networks)
    result = CliRunner().invoke(blackstart, ["addresses", "--inventory", "lab.yaml", *words])
    return result.exit_code, result.output


def line(output: str, begins: str) -> str:
    (found,) = (item for item in output.splitlines() if item.startswith(begins))
    return found


def test_addresses_command_exits_0_when_inventory_dhcp_and_dns_agree(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, output = typed(tmp_path, monkeypatch, agreeing())
    assert code == 0
    assert line(output, "PASS").endswith("addresses of home: 0 problems, 0 unproven")
    assert line(output, "box").split() == [
        *("box", BOX_AT, "dhcp", "same", "(reservedip)", "same", "(dhcpd.conf)"),
        *("-", "same", "same", "same", "same"),
    ]


def test_addresses_command_shows_accepted_problems_with_reason_and_expiry(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    leave = {"check": "dhcp_has_a_second_server", "target": "home", "until": "1970-01-01"}
    accept = [{**leave, "reason": "the second arrives in spring"}]
    alone = agreeing(dhcp={"far": dhcp(failover_partners=seen(()))})
    code, output = typed(tmp_path, monkeypatch, alone, "--json", "book.json", accept=accept)
    assert code == 0
    assert line(output, "PASS").endswith("0 problems, 0 unproven, 1 accepted")
    assert "far is the only DHCP server" in line(output, "accepted (one server): ")
    (told,) = json.loads((tmp_path / "book.json").read_text())["accepted"]
    assert (told["until"], told["reason"]) == ("1970-01-01", "the second arrives in spring")


def test_addresses_command_only_warns_of_a_single_dhcp_server(tmp_path, monkeypatch):
    alone = agreeing(dhcp={"far": dhcp(failover_partners=seen(()))})
    code, output = typed(tmp_path, monkeypatch, alone, "--json", "book.json")
    assert code == 0
    assert line(output, "PASS").endswith("0 problems, 0 unproven, 1 warning")
    assert "far is the only DHCP server" in line(output, "warning (one server): ")
    book = json.loads((tmp_path / "book.json").read_text())
    assert (book["verdict"], [finding["kind"] for finding in book["findings"]]) == (
        "pass",
        ["one server"],
    )


def test_addresses_command_exits_1_when_a_guest_would_change_its_ip_at_a_dhcpd_restart(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, output = typed(tmp_path, monkeypatch, MOVES)
    assert code == 1
    assert line(output, "FAIL").endswith("1 problem, 0 unproven")
    assert "same (dynamic)" in line(output, "box")
    assert line(output, "moves: box will change its address when dhcpd next starts")
    assert line(output, "            inspect: ").endswith("configure a static address in the guest")


def test_addresses_command_marks_an_ip_that_differs_from_the_inventory_and_exits_1(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    facts = with_guest("box", interfaces=seen({BOX: ("192.0.2.7",)}))
    code, output = typed(tmp_path, monkeypatch, facts)
    assert code == 1
    assert "! 192.0.2.7" in line(output, "box")


def test_addresses_command_exits_3_when_the_interfaces_of_a_guest_are_unreadable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, output = typed(tmp_path, monkeypatch, with_guest("box", interfaces=lost()))
    assert code == 3
    assert "?" in line(output, "box")
    assert line(output, "unproven (disagrees): box").endswith("no answer (read)")


def test_addresses_command_json_gives_every_ip_with_the_source_it_was_read_from(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, _ = typed(tmp_path, monkeypatch, MOVES, "--json", "out.json")
    assert code == 1
    found = json.loads((tmp_path / "out.json").read_text())
    assert (found["site"], found["verdict"], found["taken_at"]) == ("home", "fail", 0.0)
    assert [item["kind"] for item in found["findings"]] == ["moves"]
    (box,) = (row for row in found["rows"] if row["guest"] == "box")
    (cell,) = (cell for cell in box["cells"] if cell["column"] == "host entry")
    assert (cell["says"], cell["note"], cell["source"]) == ([BOX_AT], "dynamic", f"{LOG} line 7")


def test_addresses_command_table_is_not_wrapped_when_piped_with_forced_colour(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    _, output = typed(tmp_path, monkeypatch, agreeing())
    header = next(line for line in output.splitlines() if "machine" in line)
    assert "certificate" in header


def test_addresses_command_exits_2_for_an_invalid_inventory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "lab.yaml").write_text("site: [")
    result = CliRunner().invoke(blackstart, ["addresses", "--inventory", "lab.yaml"])
    assert result.exception is not None
    assert getattr(result.exception, "exit_code", None) == 2


def test_addresses_command_prints_a_row_and_a_fix_for_a_node_that_will_move(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, output = typed(tmp_path, monkeypatch, served(), "--json", "out.json", networks=network())
    assert code == 1
    assert line(output, "nas ").split()[:6] == [
        "nas",
        "192.0.2.20",
        "dhcp",
        "-",
        "same",
        "(dynamic)",
    ]
    assert "moves: nas will change its address" in output
    assert "fix: profile=$(maas list" in output
    row = json.loads((tmp_path / "out.json").read_text())["rows"][-1]
    assert (row["guest"], row["kind"], row["mac"]) == ("nas", "node", NAS_MAC)
