"""The boot graph's picture: everything has its place, cycles are seen without colour."""

from itertools import combinations
from pathlib import Path

import pytest
from matplotlib.colors import to_hex
from matplotlib.figure import Figure
from matplotlib.patches import FancyArrowPatch, FancyBboxPatch

from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.predict.graph.outlook import ColdStartAnalysis, analyse_boot_graph
from blackstart.reports.boot_graph.layout import BOX, connector_lines, layout
from blackstart.reports.boot_graph.picture import draw, figure_of
from blackstart.ui import style
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import by_name, inputs, with_fstab, with_guest

SITES = {
    "3": by_name(inputs(3), "pve1", "pve2"),
    "10": with_guest(inputs(10), "app1", scsi0="nas-vms:1/x.raw"),
    "30": by_name(with_guest(inputs(30, 3), "app9", scsi0="nas-vms:1/x.raw"), "pve1"),
    "outside": with_fstab(inputs(3), pve1=graph_sites.fstab("_netdev", "192.0.2.9")),
    "unseen": with_fstab(inputs(3), pve1=None),
}


def told(given: BootGraphInputs) -> ColdStartAnalysis:
    return analyse_boot_graph(graph_sites.graph(given), given.inventory)


def drawn(given: BootGraphInputs) -> Figure:
    with style.figure_style():
        return figure_of(told(given))


def texts(figure: Figure) -> list[str]:
    return [text.get_text() for text in figure.axes[0].texts]


@pytest.mark.parametrize("name", SITES)
def test_boot_graph_boxes_do_not_overlap_and_fit_in_the_image(name: str) -> None:
    found = layout(told(SITES[name]))
    for one, other in combinations(found.boxes.values(), 2):
        apart = abs(one.middle - other.middle) >= BOX or one.column != other.column
        assert apart, (one.part.id, other.part.id)
    for box in found.boxes.values():
        assert 0 < box.left < box.right < found.width
        assert 0 < box.middle < found.height


@pytest.mark.parametrize("name", SITES)
def test_every_box_in_the_boot_graph_is_reachable_from_power_on(name: str) -> None:
    outlook_of = told(SITES[name])
    found = layout(outlook_of)
    places = {(round(box.left, 3), round(box.middle, 3)) for box in found.boxes.values()}
    ends = {
        (round(line.points[-1][0], 3), round(line.points[-1][1], 3))
        for line in connector_lines(outlook_of, found)
    }
    assert ends <= places
    roots = {
        (round(box.left, 3), round(box.middle, 3))
        for part, box in found.boxes.items()
        if not outlook_of.graph.needs[part]
    }
    assert places - ends <= roots


def test_boot_cycle_is_drawn_in_thick_lines_with_its_evidence() -> None:
    figure = drawn(SITES["3"])
    said = texts(figure)
    assert "✗ /mnt/nas/vms on pve1 waits for itself" in said
    assert any(text.startswith("pve1:/etc/fstab:7: nas1.lab.test:/export/vms") for text in said)
    assert (
        "inventory: dns.servers.maas.guest maas; api GET cluster/resources: maas is on pve1" in said
    )
    arrows = [x for x in figure.axes[0].patches if isinstance(x, FancyArrowPatch)]
    thick = [x for x in arrows if x.get_linewidth() > 2]
    assert len(thick) == 10, "five lines a cycle: a guest and its start are one box"
    assert {to_hex(x.get_edgecolor()).upper() for x in thick} == {style.DOWN}
    assert all(x.get_linewidth() < 1 for x in arrows if x not in thick)


@pytest.mark.extended
def test_component_that_never_starts_is_hatched_and_labelled_in_the_boot_graph() -> None:
    figure = drawn(SITES["3"])
    boxes = [x for x in figure.axes[0].patches if isinstance(x, FancyBboxPatch) and x.get_hatch()]
    assert boxes
    assert "✗ docker1" in texts(figure)
    healthy = drawn(SITES["10"])
    assert not any(text.startswith("✗") for text in texts(healthy))


def test_unobserved_component_has_a_question_mark_in_the_boot_graph() -> None:
    assert "? starts guests" in texts(drawn(SITES["unseen"]))


@pytest.mark.extended
def test_boot_graph_image_is_reproducible_byte_for_byte(tmp_path: Path) -> None:
    for name in ("one.svg", "other.svg"):
        draw(told(SITES["10"]), tmp_path / name)
    assert (tmp_path / "one.svg").read_bytes() == (tmp_path / "other.svg").read_bytes()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["one.svg", "other.svg"]
