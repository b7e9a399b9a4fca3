"""A login without root's rights takes nothing for missing that it may not see."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.cause import needs_root_cause, no_systemd_cause
from blackstart.observe.collect.host.boot import SECTIONS, parse_boot_facts
from tests.support.checks.host_boots import answers
from tests.support.hosts.local_runner import LocalRunner

NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups "


class Somebody(LocalRunner):
    """Runs scripts as a user who is not root."""

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        own = command.replace("exec ", f"exec {NOBODY}", 1) if os.geteuid() == 0 else command
        return super().run(host, own, timeout_s=timeout_s, stdin=stdin)


@pytest.fixture
def top() -> Iterator[Path]:
    """A directory that everybody may enter, with one in it that only root may."""
    made = Path(tempfile.mkdtemp(dir="/var/tmp"))  # a boot empties /tmp
    made.chmod(0o755)
    (made / "etc/systemd/system").mkdir(parents=True)
    (made / "closed/app").mkdir(parents=True)
    (made / "closed/key").touch()
    yield made
    (made / "closed").chmod(0o755)
    shutil.rmtree(made)


def seen(top: Path, *names: str) -> HostBootFacts:
    """The facts of these sections, with the directory's /etc."""
    (top / "closed").chmod(0)
    sections = [
        replace(it, line=it.line.replace("/etc/", f"{top}/etc/"))
        for it in SECTIONS
        if it.name in names
    ]
    said = run(Somebody(), "a1", sections, timeout_s=60)
    return parse_boot_facts(
        "a1", {**answers(), "container": ScriptSectionOutput(("container", "user 1000")), **said}
    )


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("section", "file", "text", "field"),
    [
        (
            "conditions",
            "systemd/system/app.service",
            "[Service]\nWorkingDirectory={}/app",
            "false_unit_conditions",
        ),
        (
            "conditions",
            "systemd/system/app.service",
            "[Service]\nExecStart={}/key",
            "false_unit_conditions",
        ),
        (
            "mount_files",
            "fstab",
            "//nas/a /a cifs credentials={}/key 0 0",
            "fstab_option_files_exist",
        ),
        ("crypt_keys", "crypttab", "data /dev/null {}/key luks", "crypttab"),
    ],
)
def test_what_may_be_there_is_not_missing(
    section: str, file: str, text: str, field: str, top: Path
) -> None:
    (top / "etc" / file).write_text(text.format(top / "closed") + "\n")
    fact = getattr(seen(top, section), field)
    assert (fact.error, fact.because) == (
        f"no permission to read {top}/closed",
        needs_root_cause("a1"),
    )
    (top / "etc" / file).write_text(text.format(top / "none") + "\n")
    assert getattr(seen(top, section), field).error is None


@pytest.mark.parametrize(
    "said",
    [
        "exit 1: System has not been booted with systemd as init system (PID 1). Can't operate.",
        "exit 127: timeout: failed to run command 'systemctl': No such file or directory",
        "exit 127: sh: 3: systemctl: not found",
    ],
)
@pytest.mark.parametrize("kind", ["", "docker"])
def test_a_host_without_systemd_has_one_cause_for_all_that_it_does_not_say(
    said: str, kind: str
) -> None:
    lost = {
        "units": ScriptSectionOutput(error=said),
        "container": ScriptSectionOutput((f"container {kind}", "user 0")),
    }
    assert parse_boot_facts("a1", {**answers(), **lost}).units.because == no_systemd_cause(
        "a1", kind
    )
