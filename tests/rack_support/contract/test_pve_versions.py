"""Which version wins: two replicas, any order of writes, a power cut in between."""

import tempfile
from pathlib import Path

from hypothesis import given, settings
from hypothesis import strategies as st

from blackstart.practice.rack.standins.pve.replication.replica import EtcPveReplica
from blackstart.practice.rack.standins.pve.replication.tree import EtcPveReplicaDirectory

FILES = ("a.cfg", "priv/b.cfg")
NODES = ("pve1", "pve2")
steps = st.lists(
    st.tuples(st.sampled_from((0, 1)), st.sampled_from(FILES), st.booleans(), st.booleans()),
    max_size=8,
)


class Machine:
    """A replica that can be restarted, on a directory of its own."""

    def __init__(self, directory: Path, number: int) -> None:
        self.directory, self.number = directory, number
        (directory / "config").mkdir(parents=True)
        self.boot()

    def boot(self) -> None:
        """Come up after a power cut (or for the first time)."""
        tree = EtcPveReplicaDirectory(self.directory / "config", NODES[self.number], NODES)
        self.replica = EtcPveReplica(tree, self.directory / "versions.json", self.number + 1)
        self.replica.load_saved_state()

    def write(self, name: str, text: str | None) -> None:
        """Write or delete a file, and let the service notice."""
        path = self.directory / "config" / name
        if text is None:
            path.unlink(missing_ok=True)
        else:
            path.write_text(text)
        self.replica.record_local_changes(settled=False)

    def files(self) -> dict[str, str]:
        """What stands in the directory."""
        config = self.directory / "config"
        return {n: (config / n).read_text() for n in FILES if (config / n).exists()}


def tell(here: Machine, there: Machine) -> None:
    """One node sends what the other lacks."""
    there.replica.receive(
        here.replica.entries(there.replica.outdated_paths(here.replica.versions()))
    )


@settings(max_examples=30, deadline=None)
@given(steps=steps)
def test_last_write_to_a_cluster_file_wins_on_both_nodes(
    steps: list[tuple[int, str, bool, bool]],
) -> None:
    with tempfile.TemporaryDirectory() as home:
        nodes = [Machine(Path(home) / name, number) for number, name in enumerate(NODES)]
        expected: dict[str, str] = {}
        for count, (number, name, delete, cut) in enumerate(steps):
            text = None if delete else f"{count}"
            nodes[number].write(name, text)
            expected.pop(name, None)
            if text is not None:
                expected[name] = text
            if cut:
                nodes[number].boot()
            tell(nodes[number], nodes[1 - number])
            assert nodes[0].files() == nodes[1].files() == expected


def test_concurrent_writes_on_two_nodes_converge(tmp_path: Path) -> None:
    one, other = Machine(tmp_path / "1", 0), Machine(tmp_path / "2", 1)
    one.write("a.cfg", "one")
    other.write("a.cfg", "other")
    tell(one, other)
    tell(other, one)
    assert one.files() == other.files() == {"a.cfg": "other"}


def test_partly_written_file_is_not_replicated(tmp_path: Path) -> None:
    node = Machine(tmp_path, 0)
    file = tmp_path / "config/a.cfg"
    file.write_text("ha")
    assert not node.replica.record_local_changes()
    file.write_text("half")
    assert not node.replica.record_local_changes()
    assert node.replica.record_local_changes()
    assert node.replica.entries(["a.cfg"])["a.cfg"].text == "half"
