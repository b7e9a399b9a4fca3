"""Tests of the command that reads the DHCP clients' messages, run with a stand-in journalctl."""

import os
import subprocess
import time
from pathlib import Path

import pytest

from blackstart.observe.collect.dhcp_clients import READ_CLIENT_LOG, parse_lease_losses

JOURNAL = (
    "systemd-networkd[21]: eth0: DHCP lease lost",
    "systemd-networkd[21]: eth0: DHCPv6 lease lost",
    "systemd-networkd[21]: eth0: DHCPv4 address 192.0.2.150/24 acquired from 192.0.2.53",
    "dhclient[40]: DHCPREQUEST for 192.0.2.21 on eth1 to 255.255.255.255 port 67",
    "dhclient[40]: DHCPDISCOVER on eth1 to 255.255.255.255 port 67 interval 3",
    "dhcpcd[50]: eth2: DHCP lease expired",
    "NetworkManager[60]: <info>  [1766862714.1515] dhcp4 (eth3): state changed no lease",
    "NetworkManager[60]: <info>  [1766862714.1515] dhcp6 (eth4): state changed no lease",
    "udhcpc[70]: lease lost, entering init state",
)


def test_losses_of_each_client_are_read_on_the_clock_of_the_drill(tmp_path: Path) -> None:
    logged_at = time.time() - 60
    log = "".join(f"{logged_at:.6f} {line}\n" for line in JOURNAL)
    journalctl = tmp_path / "journalctl"
    journalctl.write_text(f"#!/bin/sh\ncat <<'END'\n{log}END\n")
    journalctl.chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    output = subprocess.check_output(["sh", "-c", READ_CLIENT_LOG], env=environment, text=True)
    losses = parse_lease_losses(output, read_at=1000.0)
    assert [loss.device for loss in losses] == ["eth0", "eth1", "eth2", "eth3", ""]
    assert losses[1].message == "dhclient: DHCPDISCOVER on eth1"
    assert losses[0].at == pytest.approx(940.0, abs=20.0)


@pytest.mark.parametrize("date", ["500.%N", "500."])
def test_date_without_nanoseconds_is_accepted(date: str) -> None:
    (loss,) = parse_lease_losses(f"{date}\n490.000000 {JOURNAL[0]}\n", read_at=100.0)
    assert loss.at == 90.0
