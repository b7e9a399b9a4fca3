"""Whether libvirt can run its hooks, read from files. ``tests/machine`` asks libvirt the same."""

from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.libvirt.hooks import (
    hook_path,
    hooks_section,
    parse_hooks,
    require_guests_survive_restart,
)
from blackstart.drivers.sections import run
from blackstart.errors import Rejected
from blackstart.model.hypervisors.libvirt_guests import QEMU
from tests.support.hosts.local_runner import LocalRunner
from tests.support.vendors.libvirt_hook_cases import CASES


class Files(LocalRunner):
    """This computer, with the hooks of the test."""

    def __init__(self, root: Path) -> None:
        super().__init__()
        self.hook = root / "qemu"

    def run(self, host: str, command: str, **more: Any) -> CommandResult:  # type: ignore[override]
        script = (more.pop("stdin", None) or "").replace(hook_path(QEMU), str(self.hook))
        return super().run(host, command, stdin=script, **more)

    def put(self, text: str | None, mode: str) -> None:
        if text is None:
            self.hook.symlink_to("/nowhere")
        else:
            self.hook.write_text(text, newline="")
            self.hook.chmod(int(mode, 8))

    def states(self) -> list[tuple[str, str]]:
        found = parse_hooks(
            "files", run(self, "kvm1", (hooks_section(QEMU),), timeout_s=20)["hooks"]
        ).value
        assert found is not None
        return [(it.state, Path(it.path).name) for it in found]


@pytest.mark.parametrize(("text", "mode", "state", "does"), CASES)
def test_a_script(tmp_path: Path, text: str | None, mode: str, state: str, does: str) -> None:
    host = Files(tmp_path)
    host.put(text, mode)
    assert host.states() == [(state, "qemu")]
    if does:
        require_guests_survive_restart(host, "kvm1")
    else:
        with pytest.raises(Rejected, match="would stop every guest"):
            require_guests_survive_restart(host, "kvm1")


def test_a_directory_of_scripts_with_a_note(tmp_path: Path) -> None:
    host = Files(tmp_path)
    assert host.states() == []
    (tmp_path / "qemu.d").mkdir()
    (tmp_path / "qemu.d/README").write_text("What belongs here\n")
    (tmp_path / "qemu.d/10 vlan").write_text("#!/bin/sh\n")
    assert host.states() == [("skipped", "10 vlan")]


def test_an_unreadable_answer_is_no_permission(tmp_path: Path) -> None:
    class Silent(Files):
        def run(self, host: str, command: str, **more: Any) -> CommandResult:  # type: ignore[override]
            return CommandResult(255, "", "gone")

    with pytest.raises(Rejected, match="cannot tell whether"):
        require_guests_survive_restart(Silent(tmp_path), "kvm1")
