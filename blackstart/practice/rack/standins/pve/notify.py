"""Tells systemd that a service is ready (sd_notify(3))."""

from __future__ import annotations

import os
import socket


def notify_systemd_ready() -> None:
    """Notify systemd that this service is ready; do nothing without systemd."""
    address = os.environ.get("NOTIFY_SOCKET")
    if not address:
        return
    if address.startswith("@"):
        address = "\0" + address[1:]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
        channel.connect(address)
        channel.sendall(b"READY=1")
