"""The script that asks a kernel for the drivers of the host's devices."""

import shlex
from types import SimpleNamespace

from blackstart.copies.twin.upgrade.devices import supported
from tests.support.hosts.local_runner import LocalRunner, tool


def test_storage_controller_or_nic_is_supported_with_a_built_in_driver_or_a_modalias_match(
    tmp_path,
):
    (tmp_path / "bus/pci/drivers/ahci").mkdir(parents=True)
    tool(tmp_path, "modprobe", "case $3 in pci:v2*|pci:v4*) ;; *) exit 1 ;; esac")

    def run(script, *arguments):
        command = f"{shlex.join(['set', '--', *arguments])}\n{script}"
        command = command.replace("/sys/", f"{tmp_path}/")
        return LocalRunner(tmp_path).run("nas", command, timeout_s=60).stdout

    kept = {"pci:v1bc01sc06": "ahci", "pci:v2bc02sc00": "renamed"}
    others = {"pci:v3bc01sc04": "dropped", "pci:v4bc08sc00": "sensor", "pci:v4bc02sc00": ""}
    assert supported(SimpleNamespace(run=run), kept | others) == kept
