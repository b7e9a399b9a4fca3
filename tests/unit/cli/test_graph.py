"""``blackstart graph`` as a person types it: the decision first, the picture, JSON, exit code."""

import json
import re
import shlex
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.errors import Unproven, Unreachable
from blackstart.model.hosts.boot import EtcHostsLine, HostBootFacts
from blackstart.model.hypervisors.proxmox_facts import unknown_proxmox_facts
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.model.values.observed import Observed, unknown_record
from blackstart.predict.forecast.boot_inputs import boot_inputs_of
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.runtime.shipped import resolve_test_argument
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import by_name, inputs, lost, seen, with_fstab, with_guest


class Connected:
    """A site that shows what a boot graph is built from."""

    def __init__(self, given: BootGraphInputs) -> None:
        self.inventory = given.inventory
        self.greetings: dict[str, Any] = {}
        self.state_readers = None
        self.surveyed_states: dict[str, Any] = {}
        self.reachability = UnreachableEndpoints()
        self._given = given

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *_: object) -> None:
        """Nothing to close."""

    def facts(self) -> Any:
        return self._given.facts

    def host_boots(self) -> dict[str, HostBootFacts]:
        return {
            host: unknown_record(HostBootFacts, "ssh", "not asked").model_copy(
                update={
                    "fstab": fstab,
                    "hosts_file": seen((EtcHostsLine(**LOCAL),), "/etc/hosts"),
                    "resolvers": self._given.names[host].resolvers,
                }
            )
            for host, fstab in self._given.fstab.items()
        }

    def readiness(self) -> HypervisorAndBmcFacts:
        stores: Observed[Any] = self._given.stores
        known = {"storages": stores, "high_availability": self._given.high_availability}
        nothing = unknown_proxmox_facts("token", 0.0, "api", "not asked")
        return HypervisorAndBmcFacts(proxmox=nothing.model_copy(update=known))


LOCAL: dict[str, Any] = {
    **{"file": "/etc/hosts", "line": 1},
    **{"address": "127.0.0.1", "names": ("localhost",)},
}


def typed(
    here: Path, monkeypatch: pytest.MonkeyPatch, given: BootGraphInputs, *words: str
) -> tuple[int, str]:
    """Run it on this site."""
    (here / "lab.yaml").write_text(json.dumps(graph_sites.document(len(given.inventory.guests), 2)))
    monkeypatch.chdir(here)
    monkeypatch.setattr("blackstart.cli.graph.connect", lambda *_, **__: Connected(given))
    result = CliRunner().invoke(blackstart, ["graph", "--inventory", "lab.yaml", *words])
    return result.exit_code, result.output


def test_drill_command_suggested_by_graph_resolves_its_scenario_without_a_source_checkout(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """From an empty folder: ``blackstart drill`` finds the scenarios that came with the package."""
    _, output = typed(tmp_path, monkeypatch, inputs(3))
    (told,) = lines(output, "next")
    words = shlex.split(told)
    assert words[:2] == ["blackstart", "drill"]
    assert words[2:] == ["scenarios/test_cold_start.py", "--inventory", "lab.yaml", "--plan"]
    assert not Path(words[2]).exists()
    assert Path(resolve_test_argument(words[2])).is_file()


def lines(output: str, begins: str) -> list[str]:
    return [line[10:] for line in output.splitlines() if line.startswith(begins)]


def test_boot_dependency_graph_exits_0_when_everything_would_start_after_a_power_loss(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, output = typed(tmp_path, monkeypatch, inputs(3))
    assert code == 0, output
    assert output.startswith("GO        cold start of lab: 22 components, 33 dependencies")
    assert lines(output, "order") == ["1. pve1, pve2, nas1"]
    assert lines(output, "guests") == ["start order on pve1: maas +30s > docker1"]
    assert lines(output, "path") == [
        "longest chain: power > pve1 > pve1 starts guests > start of maas > "
        "start of docker1 ≥ 30s > guest/docker1 > compose/web"
    ]
    assert lines(output, "impact")[0].startswith("losing pve1 also takes down /mnt/nas/vms on pve1")
    assert "dns (needs 1 of guest/dns2, guest/maas) has no shared point of failure" in output
    assert "no drill has booted a machine here yet" in output


def test_boot_dependency_graph_prints_the_estimated_recovery_time_per_component(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, output = typed(tmp_path, monkeypatch, inputs(3), "--all", "--json", "out.json")
    assert lines(output, "downtime")[0].startswith("duration unknown: no past boot or drill")
    assert re.search(r"  guest/docker1: recovery time unknown, at least 3\ds, up to ", output)
    outage = json.loads(Path("out.json").read_text())["outage"]
    assert (outage["forecast"]["counted_from"], outage["error"]) == ("power", None)


def test_boot_dependency_graph_exits_1_for_a_cycle_and_cites_the_fstab_line_causing_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, output = typed(tmp_path, monkeypatch, by_name(inputs(3), "pve1", "pve2"))
    assert code == 1
    assert output.startswith("NO-GO     cold start of lab: 2 cycles, 9 would not start")
    assert lines(output, "cycle")[0] == (
        "/mnt/nas/vms on pve1 waits for itself: it waits for name nas1.lab.test, which waits for "
        "dns/maas, which waits for guest/maas, which waits for start of maas, which waits for "
        "pve1 starts guests, which waits for "
        "/mnt/nas/vms on pve1"
    )
    because = [line.strip() for line in output.splitlines() if line.strip().startswith("because")]
    assert because[:2] == [
        "because pve1:/etc/fstab:7: nas1.lab.test:/export/vms /mnt/nas/vms nfs defaults,_netdev",
        "because inventory: dns.servers.maas.guest maas; "
        "api GET cluster/resources: maas is on pve1",
    ]
    assert "inspect: in pve1:/etc/fstab:7, replace the name nas1.lab.test with its IP" in output


def test_boot_dependency_graph_reports_a_guest_without_onboot_and_its_dependents(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    given = with_guest(inputs(3), "maas", onboot=seen(False, "api GET config"))
    code, output = typed(tmp_path, monkeypatch, given)
    assert code == 1
    assert lines(output, "off") == [
        "start of maas: onboot is 0, so its node does not start it "
        "(api GET nodes/pve1/qemu/100/config: onboot: 0)"
    ]
    assert lines(output, "never")[0].startswith(
        "would not start: guest/maas, guest/docker1, dns/maas"
    )


def test_boot_dependency_graph_is_unproven_when_fstab_is_unreadable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    given = with_fstab(inputs(3), pve1=lost("ssh pve1: /etc/fstab", "no route to host"))
    code, output = typed(tmp_path, monkeypatch, given)
    assert code == 3
    assert output.startswith("UNPROVEN  cold start of lab: 1 could not be read")
    assert lines(output, "unproven") == [
        "boot/pve1: could not read what it mounts at boot (no route to host) (ssh pve1: /etc/fstab)"
    ]


def test_boot_dependency_graph_is_unproven_when_the_site_is_unreachable(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def nobody(_: Connected) -> Any:
        raise Unreachable("no route to host")

    site: Any = Connected(inputs(3))
    assert boot_inputs_of(site).facts.guests
    monkeypatch.setattr(Connected, "facts", nobody)
    with pytest.raises(Unproven, match="no route to host"):
        boot_inputs_of(site)


def test_graph_command_writes_json_and_svg_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    given = by_name(inputs(3), "pve1", "pve2")
    code, _ = typed(tmp_path, monkeypatch, given, "--json", "out.json", "--svg", "boot.svg")
    assert code == 1
    document = json.loads((tmp_path / "out.json").read_text())
    assert (document["decision"], document["site"]) == ("no-go", "lab")
    assert document["cycles"][0]["kind"] == "deadlock"
    assert document["cycles"][0]["evidence"][0].startswith("pve1:/etc/fstab:7")
    assert {"needs", "wants", "after"} >= {link["kind"] for link in document["links"]}
    assert all(link["evidence"] for link in document["links"])
    assert "guest/maas" in document["never"]
    assert (tmp_path / "boot.svg").read_text().lstrip().startswith("<?xml")
    assert not list(tmp_path.glob("*.part"))


@pytest.mark.extended
def test_graph_command_with_the_all_option_prints_the_lines_that_the_summary_omits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    given = by_name(inputs(12), "pve1")
    _, short = typed(tmp_path, monkeypatch, given)
    _, whole = typed(tmp_path, monkeypatch, given, "--all")
    assert "more of these; --all" in short
    assert "more of these" not in whole
    assert len(lines(whole, "impact")) > len(lines(short, "impact")) == 5
