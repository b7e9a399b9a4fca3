"""Inventories: what is right loads, and what is wrong is answered with line and remedy."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from blackstart.errors import InventoryError
from blackstart.loader.document import MAX_BYTES, UnreadableYamlError, read_yaml
from blackstart.loader.inventory import load, parse
from blackstart.model.faults import table
from blackstart.model.site.inventory import Inventory
from tests.support.common.text_strategies import CHARACTERS
from tests.support.paths import ROOT

HERE = ROOT / "tests/unit/inventories"
RIGHT = (HERE / "right.yaml").read_text()


@dataclass
class Case:
    """A change to the right inventory, and the whole answer to it."""

    name: str
    old: list[str] = field(default_factory=list)
    new: list[str] = field(default_factory=list)
    said: list[str] = field(default_factory=list)

    @property
    def text(self) -> str:
        old, new = "\n".join(self.old), "\n".join(self.new)
        if not self.new:
            old += "\n"
        assert old in RIGHT, f"{self.name}: {old!r} is not in right.yaml"
        return RIGHT.replace(old, new, 1)


def with_faults(text: str) -> str:
    """Fills in the lists of faults, so that a new one does not change the expected messages."""
    for kind in ("nodes", "guests"):
        fitting = (name for name, row in table.SHIPPED.items() if kind in row.applies_to)
        text = text.replace(f"<faults of {kind}>", ", ".join(fitting))
    return text.replace("<faults>", ", ".join(table.SHIPPED))


def cases() -> Iterator[Case]:
    case: Case | None = None
    for line in with_faults((HERE / "wrong.txt").read_text()).splitlines():
        if line.startswith("# "):
            case = Case(line[2:])
        elif case is not None and line[:2] in {"- ", "+ "}:
            (case.old if line[0] == "-" else case.new).append(line[2:])
        elif case is not None and line:
            case.said.append(line)
        elif case is not None:
            yield case
            case = None
    if case is not None:
        yield case


CASES = list(cases())


def answer(text: str) -> list[str]:
    """Every problem of a text, without the file's name."""
    with pytest.raises(InventoryError) as caught:
        parse(text, "home.yaml")
    assert caught.value.exit_code == 2
    assert all(line.startswith("home.yaml:") for line in caught.value.problems)
    return [line.removeprefix("home.yaml:") for line in caught.value.problems]


def test_valid_inventory_loads_with_its_addresses_durations_and_dates_parsed() -> None:
    inventory = parse(RIGHT, "home.yaml")
    assert inventory.guests["box"].address == IPv4Address("192.0.2.60")
    assert inventory.guests["box"].budget == 120.0
    assert inventory.nodes["a1"].may_break["reboot"].until.isoformat() == "2099-12-31"


def test_all_digit_mac_is_not_parsed_as_a_sexagesimal_number() -> None:
    inventory = parse(RIGHT.replace("mac: bc:24:11:00:00:3c", "mac: 52:54:00:00:00:11"), "F")
    assert inventory.guests["box"].mac == "52:54:00:00:00:11"


def test_ssh_none_disables_the_login_of_a_node() -> None:
    text = RIGHT.replace("role: nas", "role: nas\n    ssh: none")
    inventory = parse(text, "F")
    assert inventory.ssh_of("nas") is None
    assert inventory.ssh_of("a1") is not None
    assert inventory.ssh_of("dns1") is not None
    assert inventory.ssh_of("box") is None, "a guest is logged in to only where it says so"


def test_inventory_that_allows_faults_on_a_node_without_ssh_is_rejected() -> None:
    broken = "    budget: 2m\n    may_break: {guest-stop: {until: 2026-12-31}}\n"
    text = RIGHT.replace("    budget: 2m\n", broken)
    text = text.replace("    api: proxmox\n", "    api: proxmox\n    ssh: none\n")
    assert [line.partition(";")[0] for line in answer(text)] == [
        "17: node 'a1' has `ssh: none` and no command that reboots it",
        "38: 'box' has `may_break`, but its node has `ssh: none`, so no fault could be undone",
    ]


@pytest.mark.parametrize("form", ["{0}", "{1}", "'{2}'"])
def test_tls_fingerprint_is_accepted_in_upper_or_lower_case_with_or_without_colons(
    form: str,
) -> None:
    shown = ":".join(["AB", "0C"] * 16)
    written = form.format(shown, shown.lower(), shown.replace(":", ""))
    pinned = RIGHT.replace("env:PVE_TOKEN", f"env:PVE_TOKEN\n  fingerprint: {written}")
    access = parse(pinned, "F").proxmox
    assert access is not None
    assert access.fingerprint == "ab0c" * 16


def test_tls_fingerprint_of_a_node_is_accepted_alone_but_rejected_together_with_a_ca() -> None:
    own = RIGHT.replace("api: proxmox", f"api: proxmox\n    fingerprint: {'ab' * 32}")
    assert parse(own, "F").nodes["a1"].fingerprint == "ab" * 32
    both = own.replace("env:PVE_TOKEN", "env:PVE_TOKEN\n  ca: file:/ca.pem")
    said = "10: node 'a1' has a `fingerprint`, but proxmox already has `ca` (line 5)"
    assert answer(both) == [f"{said}; keep only one of these two entries"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "path", ["hosts", "hosts/*", "hosts/n*/mounts", "hosts/[an]*", "guests/*/config", "names/dns*"]
)
def test_inventory_accepts_a_glob_pattern_as_the_path_of_a_tolerate_entry(path: str) -> None:
    assert parse(RIGHT.replace("hosts/nas/failed_units", path), "F").tolerate[0].path == path


@pytest.fixture(autouse=True)
def _no_own_faults() -> Iterator[None]:
    with patch.dict(table._own, clear=True):
        yield


def test_table_of_invalid_inventory_test_cases_has_over_90_uniquely_named_entries() -> None:
    assert len(CASES) > 90
    assert len({case.name for case in CASES}) == len(CASES)
    assert all(case.old and case.said for case in CASES)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("case", CASES, ids=[case.name for case in CASES])
def test_every_inventory_error_is_printed_as_one_line_with_line_number_and_remedy(
    case: Case,
) -> None:
    assert answer(case.text) == case.said
    for line in case.said:
        assert re.fullmatch(r"\d+: [^\n;]+[;:] [^\n]+", line)


def test_all_inventory_errors_are_reported_at_once() -> None:
    """A mistake in each layer: YAML, model, references, contradictions."""
    text = RIGHT.replace("vmid: 102", "vmid: 0102").replace("kind: lxc", "kind: lcx")
    text = text.replace("guest: box, port", "guest: bix, port").replace("/data/s", "/../s")
    assert [line.split(":")[0] for line in answer(text)] == ["31", "32", "47", "52"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("secret", ["hunter2", "31415926", "0314159", "[hunter2]", "{a: hunter2}"])
@pytest.mark.parametrize("key", ["password: env:BMC", "token: env:PVE_TOKEN"])
def test_plaintext_secret_in_the_inventory_is_rejected_without_being_echoed(
    secret: str, key: str
) -> None:
    name = key.partition(":")[0]
    said = answer(RIGHT.replace(key, f"{name}: {secret}"))
    assert len(said) == 1
    assert "write env:NAME, file:/path or rack:NAME" in said[0]
    assert secret.strip("[]{}").removeprefix("a: ") not in said[0]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", ["1: the file is empty; write an inventory"]),
        ("# nothing yet\n", ["1: the file is empty; write an inventory"]),
        ("---\n...\n", ["1: the file is empty; write an inventory"]),
        ("site", ["1: the file is not a YAML mapping; begin with `site: NAME`"]),
        ("- a\n- b\n", ["1: the file is not a YAML mapping; begin with `site: NAME`"]),
    ],
)
def test_empty_inventory_error_points_to_the_example(text: str, said: list[str]) -> None:
    example = "inventory/example-homelab.yaml"
    assert answer(text) == [f"{line} (for an example, see {example})" for line in said]
    assert (ROOT / example).exists()


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("site: lab\n\tdomain: x\n", "2: YAML does not allow a tab here; "),
        ("site: lab\nd: \x07\n", "2: the character U+0007 is not allowed in YAML; remove it"),
        ("a: " + "[" * 50, "1: the data is nested deeper than 24 levels; flatten it"),
        ("a: &a [*a]", "1: an alias refers to itself; replace the alias with its value"),
        ("a: &a 1\nb: &a 2\n", "2: the anchor &a is defined twice; rename one"),
        ('a: "\\U99999999"', "1: invalid YAML: "),
    ],
)
def test_yaml_syntax_error_is_reported_with_its_line(text: str, said: str) -> None:
    (line,) = answer(text)
    assert line.startswith(said)


def test_yaml_with_excessive_alias_expansion_or_nesting_is_rejected() -> None:
    """The "billion laughs": 9 to the power of 12 values in half a kilobyte."""
    laughs = ["a0: &a0 ha"] + [
        f"a{depth}: &a{depth} [{', '.join([f'*a{depth - 1}'] * 9)}]" for depth in range(1, 13)
    ]
    assert answer("\n".join(laughs))[0].endswith(
        "the file has more than 50000 values once its aliases are expanded; shorten it"
    )
    chain = ["a0: &a0 1"] + [f"a{n}: &a{n} [[[*a{n - 1}]]]" for n in range(1, 500)]
    assert answer("\n".join(chain))[0].endswith("nested deeper than 24 levels; flatten it")


@pytest.mark.parametrize("item", ["*text", "{*text : 1}"], ids=["value", "key"])
def test_aliases_that_expand_beyond_the_size_limit_are_refused(item):
    def document(aliases):
        return f"a: &text {'x' * 30_000}\nb: [{', '.join([item] * aliases)}]"

    assert len(read_yaml(document(7)).data["b"]) == 7
    with pytest.raises(UnreadableYamlError, match="256 KiB"):
        read_yaml(document(8))


def test_ordinary_yaml_alias_is_accepted() -> None:
    text = RIGHT.replace("      reboot:\n", "      reboot: &leave\n")
    text = text.replace("2099-12-31\n", "2099-12-31\n      power-cut: *leave\n", 1)
    assert set(parse(text, "x").nodes["a1"].may_break) == {"reboot", "power-cut"}


class TestFiles:
    """What may stand where a file should."""

    def said(self, path: Path) -> str:
        with pytest.raises(InventoryError) as caught:
            load(path)
        (line,) = caught.value.problems
        return line.removeprefix(f"{path}:")

    def test_missing_inventory_file_is_reported(self, tmp_path: Path) -> None:
        assert self.said(tmp_path / "no.yaml").startswith("1: there is no such file; ")

    def test_directory_as_inventory_is_reported(self, tmp_path: Path) -> None:
        assert self.said(tmp_path).startswith("1: this path is a directory; ")

    def test_unreadable_inventory_file_is_reported(self) -> None:
        """Root reads everything, but not its own memory at address 0."""
        line = self.said(Path("/proc/self/mem"))
        assert (
            line
            == "1: the file cannot be read (Input/output error); check its path and permissions"
        )

    def test_device_file_as_inventory_is_rejected(self) -> None:
        assert self.said(Path("/dev/zero")).startswith("1: this path is not a regular file; ")

    def test_non_utf8_inventory_is_reported_with_the_byte_offset(self, tmp_path: Path) -> None:
        path = tmp_path / "latin.yaml"
        path.write_bytes("site: lab\n# gr\u00fcn\n".encode("latin-1"))
        assert self.said(path) == "2: byte 14 is not valid UTF-8; save the file as UTF-8"

    def test_oversized_inventory_is_rejected(self, tmp_path: Path) -> None:
        path = tmp_path / "log.yaml"
        path.write_text("x" * (MAX_BYTES + 1))
        problem, remedy = self.said(path).split("; ")
        assert problem == "1: the file exceeds the size limit of 256 KiB (262144 bytes)"
        assert "split the site" in remedy

    def test_inventory_with_a_byte_order_mark_loads(self, tmp_path: Path) -> None:
        path = tmp_path / "bom.yaml"
        path.write_bytes(b"\xef\xbb\xbf" + RIGHT.encode())
        assert load(path).site == "lab"


def inventory_or_refusal(text: str) -> None:
    try:
        assert isinstance(parse(text, "F"), Inventory)
    except InventoryError as error:
        problems = error.problems
    else:
        return
    assert problems
    for line in problems:
        assert re.fullmatch(r"F:\d+: [^\n]+", line)
        line.encode()


@pytest.mark.extended
@settings(deadline=None, max_examples=300)
@given(st.text(CHARACTERS))
def test_arbitrary_text_never_crashes_the_inventory_loader(text: str) -> None:
    inventory_or_refusal(text)


DAMAGE = (
    "\t|: |- |&a |*a|<<: |!!binary |!x |%YAML 1.1\n|---\n|...\n|\"|'|{|}|[|]|>\n|"
    '"\\ud800"|"\\U99999999"|\x85|\u2028|0123|0x1|.inf|~|? |# |@|%TAG ! x\n|\ufeff|'
    "2099-99-99|1_0|null|true|a: b\n|\n|  "
)
PIECES = st.sampled_from(DAMAGE.split("|"))


@pytest.mark.extended
@settings(deadline=None, max_examples=300)
@given(st.lists(st.tuples(st.integers(0, len(RIGHT)), st.integers(0, 40), PIECES), max_size=4))
def test_corrupted_inventory_never_crashes_the_loader(
    damages: list[tuple[int, int, str]],
) -> None:
    text = RIGHT
    for start, length, piece in damages:
        text = text[:start] + piece + text[start + length :]
    inventory_or_refusal(text)
