"""Add a plain service and consents to the guest that every Proxmox VE topology has."""

import shlex

from tests.support.rack.command import on

NODE, GUEST = "pve1", "docker1"
APP_URL = "http://10.77.0.60:8080/"
APP_UNIT = """\
[Service]
ExecStart=/usr/bin/busybox httpd -f -p 8080 -h /opt/web/data
[Install]
WantedBy=multi-user.target
"""


def install_app() -> None:
    """Enable and start a web server in the guest, as ``app.service``."""
    write = f"printf %s {shlex.quote(APP_UNIT)} >/etc/systemd/system/app.service"
    on(GUEST, f"{write} && systemctl enable --now app.service && sync")


def app_entry(budget: str) -> dict[str, object]:
    """Return the change of an inventory that declares that web server."""
    return {"services/app": {"http": APP_URL, "guest": GUEST, "budget": budget}}


def consents(*faults: str) -> dict[str, object]:
    """Return the change of an inventory that permits these faults on the guest."""
    return {f"guests/{GUEST}/may_break": {fault: {"until": "2099-12-31"} for fault in faults}}
