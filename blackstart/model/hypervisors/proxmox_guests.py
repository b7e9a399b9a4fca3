"""The description of Proxmox VE: the qm(1) and pct(1) commands, and the guests' start order."""

from collections.abc import Mapping
from typing import Literal

from blackstart.model.hypervisors.hypervisor import (
    GuestCliTool,
    GuestId,
    HypervisorKind,
    Kind,
    StartOrderPosition,
)

LAST = 1 << 31
"""The start order of guests without one: after all others (qm(1), "Automatic Start")."""
_PVE = "/etc/pve"
_NODES = f"{_PVE}/nodes"
"""The directory with every guest's configuration; it is empty while pmxcfs is down."""


def _build_proxmox_tool(name: Literal["qm", "pct"], kind: Kind, directory: str) -> GuestCliTool:
    return GuestCliTool(
        name=name,
        kind=kind,
        noun="vmid",
        start=f"{name} start {{id}}",
        stop=f"{name} stop {{id}}",
        status=f"{name} status {{id}}",
        running="status: running",
        stopped="status: stopped",
        console="qm terminal {id}" if kind == "qemu" else "pct console {id}",
        # A Proxmox VE task runs as a process that is named after the task.
        starting="pgrep -f '^task UPID(:[^:]+){{4}}:(qm|vz)start:{id}:' >/dev/null",
        has_card=f"grep -qi '^net[0-9]*:.*{{mac}}' {_PVE}/{directory}/{{id}}.conf",
        card_is_known=f"grep -rqi '^net[0-9]*:.*{{mac}}' {_NODES}",
        knows_cards=f"ls {_NODES}/* >/dev/null",
        setting=("onboot", "0", "1"),
        managed_as=f"{'vm' if kind == 'qemu' else 'ct'}:{{id}}",
        agent="`agent: 1`",
    )


def _start_order_position(vmid: GuestId, config: Mapping[str, str]) -> StartOrderPosition:
    """Parse a setting such as ``startup: order=1,up=30`` into a position; vmid breaks ties."""
    setting, order, delay_s = config.get("startup", ""), LAST, 0.0
    for word in setting.split(","):
        key, equals, given = word.strip().partition("=")
        if not equals and key.isdigit():
            order = int(key)
        elif key == "order" and given.isdigit():
            order = int(given)
        elif key == "up" and given.isdigit():
            delay_s = float(given)
    written = f"startup: {setting}" if setting else "no startup order"
    return StartOrderPosition((order, int(vmid)), delay_s, written)


PROXMOX = HypervisorKind(
    api="proxmox",
    title="Proxmox VE",
    id_key="vmid",
    units=("corosync.service", "pve-cluster.service"),
    tools=(
        _build_proxmox_tool("qm", "qemu", "qemu-server"),
        _build_proxmox_tool("pct", "lxc", "lxc"),
    ),
    # A virtual machine without a name is listed as "VM 100", so its state is counted from the
    # right. The current configuration ends where that of the first snapshot begins.
    running=f"""\
machines=$(qm list) && containers=$(pct list) || exit 1
{{
    echo "$machines" | awk 'NF > 5 && $(NF - 3) == "running" {{print "qm", $1}}'
    echo "$containers" | awk '$2 == "running" {{print "pct", $1}}'
}} | while read -r tool vmid; do
    echo "$tool $vmid"
    case $tool in
    qm) file={_PVE}/qemu-server/$vmid.conf ;;
    *) file={_PVE}/lxc/$vmid.conf ;;
    esac
    sed -n '/^\\[/q; /^name: /p; /^hostname: /p; /^net[0-9]*: /p' "$file" || exit 1
done""",
    asked="qm list, pct list",
    list_all="qm list; pct list",
    elsewhere="another node, another storage",
    # Every node of a cluster has the configuration files of all guests (pmxcfs(8)).
    configuration=f"""\
    for file in {_NODES}/*/qemu-server/"$vmid".conf {_NODES}/*/lxc/"$vmid".conf; do
        [ -e "$file" ] || continue
        found=yes
        echo "== $file"; cat "$file" || exit 1
    done""",
    clustered=True,
    start_turn=_start_order_position,
    numbered=True,
)
