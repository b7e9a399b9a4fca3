"""Every option in the vendor's schema is kept in a copy, changed, or taken out on purpose."""

import re
import subprocess
from collections.abc import Iterator

import pytest

from blackstart.copies.rehearsal.copy_facts import SAYS_NOTHING, explain_restore_failure
from blackstart.copies.rehearsal.copy_options import allowed_lines_pattern, disallowed_parts
from blackstart.copies.rehearsal.steps import NOT_RESTORED
from blackstart.copies.rehearsal.undo import CopyTool
from tests.support.vendors.pve_schema import ABSENT, CONTRACTS, SCHEMA_FILE, load_schema

pytestmark = pytest.mark.skipif(not SCHEMA_FILE.exists(), reason=ABSENT)

BOTH = "digest hookscript lock template onboot protection net0.firewall net0.rate net0.tag "
NOT_KEPT = {
    "qm": BOTH + "net0.trunks net0.mtu net0.queues affinity amd-sev args cdrom freeze hostpci0 "
    "hugepages intel-tdx ivshmem keephugepages parallel0 parent running-nets-host-mtu runningcpu "
    "runningmachine serial0 snaptime usb0 virtiofs0 vmstate numa0.hostnodes numa0.policy "
    "ide0.snapshot sata0.snapshot scsi0.snapshot virtio0.snapshot scsi0.scsiblock",
    "pct": BOTH + "net0.trunks dev0 lxc features.force_rw_sys features.mknod features.mount",
}
VALUES = {"file": "tank:x", "volume": "tank:x", "source": "/dev/urandom", "driver": "spice"}


def entries(kind: str) -> Iterator[tuple[str, str]]:
    """A key and a value for each option, and for each sub-option."""
    schema, path = load_schema(), f"/nodes/{{node}}/{kind}/{{vmid}}/config"
    written = schema["PUT", path]["parameters"]["properties"]
    for name, option in schema["GET", path]["returns"]["properties"].items():
        parts = option.get("format")
        if not isinstance(parts, dict):
            parts = re.findall(r"([\w-]+)=", written.get(name, {}).get("typetext", ""))
        for value in [f"{part}={VALUES.get(part, 1)}" for part in parts] or ["1"]:
            yield name.replace("[n]", "0"), value


@pytest.mark.parametrize(("tool", "kind"), [("qm", "qemu"), ("pct", "lxc")])
def test_the_plan_and_the_start_agree_on_every_option(tool: CopyTool, kind: str) -> None:
    removed = {
        f"{key}: {value}": disallowed_parts(tool, key, value) for key, value in entries(kind)
    }
    assert {name for names in removed.values() for name in names} == {*NOT_KEPT[tool].split()}
    refused = subprocess.run(
        ["grep", "-vxE", allowed_lines_pattern(tool)],
        input="\n".join(removed),
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    assert refused.stdout.splitlines() == [line for line, names in removed.items() if names]


@pytest.mark.parametrize(("kind", "cause"), [("lxc", "Unexpected EOF"), ("qemu", "short vma")])
def test_a_recorded_restore_of_a_truncated_backup_shows_its_cause(kind: str, cause: str) -> None:
    log = (CONTRACTS / f"logs/{kind}-restore-truncated.txt").read_text()
    error = explain_restore_failure(f"{log}\n{NOT_RESTORED}\n")
    assert "premature end" in error
    assert cause in error
    assert "exit code" not in error
    assert not SAYS_NOTHING.search(error)
