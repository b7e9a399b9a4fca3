"""The ``GuestControl`` for libvirt, which runs virsh(1) over the existing ssh connection.

libvirt-python is not used: it is compiled against one version of libvirt, which the harness machine
would need, and it would open its own connection, with its own keys and timeouts. virsh is on every
libvirt host, and its output has been stable for years.

Pitfalls:

- The first request after a boot may socket-activate libvirt, which then starts the guests. So no
  request is made before libvirt has started by itself.
- ``virsh reboot`` signals the guest's operating system and keeps the process, so it proves nothing
  about a start. Here the guest is shut down and started again.
- Autostart is tried once per boot: a guest whose disk is not available yet stays off.
"""

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache, partial
from itertools import count

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.guest_agent import addresses_by_mac
from blackstart.drivers.sections import ScriptSection, ScriptSectionOutput, run, shell_section
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.undo import START_BOUND_S
from blackstart.model.hypervisors.guest_ids import (
    guest_id_and_tool,
    guests_on_hypervisor,
    libvirt_connection_of,
)
from blackstart.model.hypervisors.guest_tools import GuestId
from blackstart.model.hypervisors.libvirt_guests import LXC, QEMU, TREES, LibvirtConnection
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts, Observed, unknown_record
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.model.values.observed import propagate_unknown
from blackstart.model.values.shell import to_shell
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_output

# --- What differs between virtual machines and containers
#
# A virtual machine is queried through its agent. A container has none, so the host enters its
# namespaces directly: ``virsh lxc-enter-namespace`` refuses if libvirt missed the start of the
# container's first process.

Told = tuple[bool, dict[str, tuple[str, ...]]]
"""Whether a guest has booted, and its IP addresses by MAC address."""


@dataclass(frozen=True, slots=True)
class LibvirtGuestCommands:
    """The shell commands that query and shut down one kind of libvirt guest.

    - ``question``: queries the system inside the guest ``$1``; ``name`` identifies it in reports.
    - ``read``: parses that output. For invalid output it raises ``ValueError``, ``LookupError``,
      ``TypeError`` or ``AttributeError``.
    - ``process``: prints the age of the process ``$pid`` in seconds and the guest's memory in KiB;
      ``$info`` has the output of ``virsh dominfo``.
    - ``shutdown``: makes the system inside ``{domain}`` power off.
    """

    name: str
    question: str
    read: Callable[[str], Told]
    process: str
    shutdown: str


def _parse_agent_reply(output: str) -> Told:
    return True, addresses_by_mac(json.loads(output)["return"])


def _parse_container_state(output: str) -> Told:
    state, _, addresses = output.partition("\n")
    cards = [
        {
            "name": card["ifname"],
            "hardware-address": card.get("address"),
            "ip-addresses": [
                {"ip-address-type": item["family"], "ip-address": item["local"]}
                for item in card["addr_info"]
            ],
        }
        for card in json.loads(addresses)
    ]
    return state in ("running", "degraded"), addresses_by_mac(cards)


_ASK_AGENT = '{"execute":"guest-network-get-interfaces"}'


def _agent_commands(connection: LibvirtConnection) -> LibvirtGuestCommands:
    return LibvirtGuestCommands(
        name="qemu-agent-command",
        question=f"""exec {connection.virsh} qemu-agent-command --timeout 4 "$1" '{_ASK_AGENT}'""",
        read=_parse_agent_reply,
        process='ps -o etimes=,rss= -p "$pid"',
        shutdown=f"{connection.virsh} shutdown {{domain}}",
    )


# The process that libvirt starts has one child, the container's init. If systemctl reports no
# state, that is an error: another init does not show whether it has booted.
_NAMESPACES = LibvirtGuestCommands(
    name="systemctl is-system-running",
    question=f"""\
name=$({LXC.virsh} dominfo "$1" | sed -n 's/^Name: *//p')
pid=$(cat "/run/libvirt/lxc/$name.pid" 2>/dev/null) || {{
    echo "the container is not running" >&2
    exit 1
}}
first=$(pgrep --oldest --parent "$pid") || {{ echo "the container has no init yet" >&2; exit 1; }}
state=$(nsenter --all --root --wd --target "$first" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    systemctl is-system-running 2>&1)
case $state in
initializing | starting | running | degraded | maintenance | stopping) echo "$state" ;;
*) echo "cannot tell whether the container has booted: ${{state:-no answer}}" >&2; exit 1 ;;
esac
exec nsenter --net --target "$first" ip -json address show""",
    read=_parse_container_state,
    process=r"""echo $(ps -o etimes= -p "$pid") \
        $(echo "$info" | sed -n 's/^Used memory: *\([0-9]*\) KiB/\1/p')""",
    # `virsh shutdown` sends SIGTERM to a system without /run/initctl, which systemd survives.
    # `lxc-enter-namespace` fails with cgroup v2. A container's ID is the PID of its init's parent.
    # That of a stopped one is "-", for which pkill would choose the host's own init. Without an ID,
    # pkill fails.
    shutdown=(
        f'{LXC.virsh} domid {{domain}} | grep -x "[1-9][0-9]*" | '
        "xargs pkill --signal RTMIN+4 --oldest --parent"
    ),
)
INSIDES: Mapping[LibvirtConnection, LibvirtGuestCommands] = {
    QEMU: _agent_commands(QEMU),
    LXC: _NAMESPACES,
}


def _guest_commands(connection: LibvirtConnection) -> LibvirtGuestCommands:
    return INSIDES.get(connection) or _agent_commands(connection)


# --- Guest control

WORKERS = 4
OBSERVE_S = paced(30.0)
LOOK_S = paced(15.0)
STATES = {"idle": "running", "in shutdown": "running", "shut off": "stopped", "crashed": "stopped"}
"""Maps states of ``virsh domstate`` to those of ``GuestControl``; others are unchanged."""
# A configured agent that does not answer is a fact about the guest, not a failed query.
_AGENT_SILENT = re.compile(r"agent is not (connected|responding)|agent command timed out")
# A row of ``domiflist``: a network's name may have spaces.
_NIC_ROW = re.compile(
    r"\s*\S+\s+\S+\s+(?P<source>.*\S)\s+(?P<model>\S+)\s+"
    r"(?P<mac>(?:[0-9a-f]{2}:){5}[0-9a-f]{2})\s*"
)
_BUSES = {"vd": "virtio", "sd": "scsi", "hd": "ide", "xvd": "xen"}
_TARGET = re.compile(r"(vd|sd|hd|xvd)([a-z]+)")


@cache
def _build_sections(connection: LibvirtConnection) -> tuple[ScriptSection, ...]:
    def virsh_script(question: str) -> str:
        return f"{connection.has_started}\nexec {connection.virsh} {question}"

    disks = virsh_script('domblklist --inactive --details "$1"')
    if connection.driver == "lxc":
        asked = f'text=$({connection.virsh} dumpxml --inactive "$1") || exit 1'
        disks = f'{connection.has_started}\n{TREES}\n{asked}\necho Type\necho "$text" | trees'
    return (
        shell_section("info", 6, f'{connection.has_started}\n{connection.info}\ninfo "$1"'),
        shell_section("cards", 6, virsh_script('domiflist --inactive "$1"')),
        shell_section("disks", 6, disks),
        shell_section(
            "inside", 6, f"{connection.has_started}\n{_guest_commands(connection).question}"
        ),
    )


@cache
def _addresses_section(connection: LibvirtConnection) -> ScriptSection:
    """Build the section that lists a guest's addresses from libvirt's leases and from ARP."""
    return shell_section(
        "addresses",
        6,
        f"""\
{connection.has_started}
for source in lease arp; do
    {connection.virsh} domifaddr --full --source $source "$1" 2>/dev/null
done
true""",
    )


_ADDRESS = re.compile(
    r"\s((?:[0-9a-f]{2}:){5}[0-9a-f]{2})\s+ipv[46]\s+([0-9a-f.:]+)(?:/\d+)?\s*$", re.I
)


def _vitals_script(connection: LibvirtConnection, domain: GuestId) -> str:
    """Build a script that prints a guest's state and, if it runs, its uptime and memory use.

    libvirt does not report uptime, so the age of the guest's process is used. The name is read with
    ``dominfo``, because that accepts both names and UUIDs, unlike ``domname`` (virsh(1)).
    """
    return rf"""
{connection.has_started}
{connection.info}
info=$(info {to_shell(t"{domain}")}) || exit 1
printf '%s\n' "$info" | sed -n 's/^State: *//p'
name=$(printf '%s\n' "$info" | sed -n 's/^Name: *//p')
[ ! -e "/run/libvirt/{connection.driver}/$name.pid" ] || {{
    pid=$(cat "/run/libvirt/{connection.driver}/$name.pid")
    {_guest_commands(connection).process}
}}
true"""


def _reboot_script(connection: LibvirtConnection, domain: GuestId, unit: str) -> str:
    """Build a script that shuts a guest down and starts it again.

    It runs in its own systemd unit, so that the guest is started even if the harness disappears or
    the shutdown takes longer than the harness waits.
    """
    virsh, shutdown = connection.virsh, _guest_commands(connection).shutdown.format(domain=domain)
    return f"""\
{connection.info}
info=$(info {domain}) || exit 1
echo "$info" | grep -q '^Persistent: *yes' || {{
    echo "the guest is transient: make it persistent first (virsh dumpxml, virsh define)" >&2
    exit 1
}}
systemd-run --quiet --wait --collect --unit={unit} --property=KillMode=process \
--property=RuntimeMaxSec={START_BOUND_S} --setenv=LC_ALL=C sh -c '{shutdown} && \
while ! {virsh} domstate {domain} | grep -q "shut off"; do sleep 1; done && \
{virsh} start {domain}' || {{
    journalctl --quiet --output=cat --lines=3 --unit={unit} >&2; false
}}"""


def _autostart_finished_script(connection: LibvirtConnection) -> str:
    """Build a script that prints the host's boot time and whether autostart has finished.

    libvirt answers only after it has tried to start every guest. libvirt-guests.service starts the
    guests that it stopped itself.
    """
    return f"""\
awk '$1 == "btime" {{print $2}}' /proc/stat
if ({connection.has_started}) 2>/dev/null && {connection.virsh} list >/dev/null 2>&1 &&
    [ "$(systemctl is-active libvirt-guests.service)" != activating ]
then echo yes; else echo no; fi"""


class LibvirtGuestDriver:
    """The control of the declared guests on all nodes with ``api: libvirt``. Thread-safe."""

    def __init__(self, runner: CommandRunner, inventory: Inventory) -> None:
        self._runner = runner
        self._inventory = inventory
        self._domains: Mapping[str, tuple[str, GuestId]] = {
            name: (guest.node, guest_id_and_tool(inventory, name).id)
            for name, guest in guests_on_hypervisor(inventory, "libvirt").items()
        }

    def observe(self) -> Mapping[str, GuestFacts]:
        """Read the facts of every declared libvirt guest in parallel, within about 30 s."""
        readings = gather(
            {
                name: partial(read_domain, self._runner, *place, self._connection_for(place[0]))
                for name, place in self._domains.items()
            },
            workers=WORKERS,
            timeout_s=OBSERVE_S,
        )
        return {
            name: unknown_record(GuestFacts, f"ssh {self._domains[name][0]}: virsh", reading)
            if isinstance(reading, DriverError)
            else reading
            for name, reading in readings.items()
        }

    def status(self, guest: str) -> str:
        """Return ``running``, ``stopped`` or another virsh state. Raises ``DriverError``."""
        return self._query_vitals(guest)[0]

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Return the uptime and memory use of the guest's process. Raises ``DriverError``."""
        return self._query_vitals(guest)[1]

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Shut the guest down and start it again, even if the harness disappears meanwhile.

        Raises ``Rejected`` with the last log lines if that fails, and ``TimedOut`` after
        ``timeout_s`` seconds; the guest is then still started once it has shut down.
        """
        node, domain = self._node_and_domain(guest)
        line = _reboot_script(
            self._connection_for(node), domain, f"blackstart-reboot-{domain}.service"
        )
        result = self._runner.run(node, line, timeout_s=timeout_s)
        if not result.ok:
            raise Rejected(f"{guest}: reboot failed: {result.describe_failure()}")
        return "OK"

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Return whether the node has booted since then and libvirt has finished autostarting.

        The time is compared with the node's own clock. Raises ``DriverError``.
        """
        result = self._runner.run(
            node, _autostart_finished_script(self._connection_for(node)), timeout_s=LOOK_S
        )
        match result.stdout.split():
            case [booted, ("yes" | "no") as tried] if booted.isdigit():
                return tried == "yes" and int(booted) >= since_wall
        raise Rejected(
            f"{node}: cannot tell whether libvirt has finished starting its guests: "
            f"{result.describe_failure()}"
        )

    def _connection_for(self, node: str) -> LibvirtConnection:
        return libvirt_connection_of(self._inventory, node)

    def _node_and_domain(self, guest: str) -> tuple[str, GuestId]:
        try:
            return self._domains[guest]
        except KeyError:
            raise Rejected(f"{guest}: the inventory has no libvirt guest with this name") from None

    def _query_vitals(self, guest: str) -> tuple[str, GuestRuntimeStatus]:
        node, domain = self._node_and_domain(guest)
        line = _vitals_script(self._connection_for(node), domain)
        result = self._runner.run(node, line, timeout_s=LOOK_S)
        if not result.ok:
            reason = mask_output(result.stderr).strip() or f"exit {result.exit_code}"
            raise Rejected(f"{guest}: {reason}")
        state, *process = map(str.strip, result.stdout.splitlines() or [""])
        if not state:
            raise Rejected(f"{guest}: the output of virsh has no state")
        status = STATES.get(state, state)
        numbers = process[0].split() if process else []
        if status == "running" and len(numbers) != 2:
            raise Rejected(
                f"{guest}: libvirt reports the guest as running, but its process was not found"
            )
        uptime_s, memory_kib = map(int, numbers) if numbers else (0, 0)
        return status, GuestRuntimeStatus(
            running=status == "running", uptime_s=float(uptime_s), memory=memory_kib << 10
        )


def read_domain(
    runner: CommandRunner,
    node: str,
    domain: GuestId,
    connection: LibvirtConnection = QEMU,
    patience: int = 1,
) -> GuestFacts:
    """Read the facts of one guest. Raises ``DriverError`` if its host cannot be queried."""
    sections = _build_sections(connection)
    answers = run(
        runner, node, sections, arguments=(str(domain), ""), timeout_s=OBSERVE_S, patience=patience
    )
    source = f"ssh {node}: virsh"
    info = _lines_as_fact(f"{source} dominfo {domain}", answers["info"])
    status = _dominfo_field(info, "State")
    if status.value is not None:
        state = STATES.get(status.value, status.value)
        status = Observed[str](source=status.source, value=state)
    autostart = _dominfo_field(info, "Autostart")
    onboot = propagate_unknown(autostart)
    if autostart.value is not None:
        onboot = Observed[bool](source=autostart.source, value=autostart.value == "enable")
    inside = _guest_commands(connection)
    booted, interfaces = _boot_state_and_addresses(
        f"{source} {inside.name} {domain}", inside, answers, status
    )
    return GuestFacts(
        node=Observed[str](source=info.source, value=node)
        if info.known
        else propagate_unknown(info),
        status=status,
        onboot=onboot,
        config=_guest_config(source, domain, info, answers),
        booted=booted,
        interfaces=interfaces,
    )


def addresses_seen_by_host(
    runner: CommandRunner,
    node: str,
    domain: GuestId,
    connection: LibvirtConnection = QEMU,
    patience: int = 1,
) -> Mapping[str, tuple[str, ...]]:
    """Return a guest's addresses by MAC as its host sees them. Raises ``DriverError``."""
    asked = (_addresses_section(connection),)
    answer = run(runner, node, asked, arguments=(str(domain),), timeout_s=LOOK_S, patience=patience)
    found: dict[str, tuple[str, ...]] = {}
    for line in answer["addresses"].lines:
        if told := _ADDRESS.search(line):
            mac, address = told[1].lower(), canonical_address(told[2])
            found[mac] = tuple(dict.fromkeys((*found.get(mac, ()), address)))
    return found


def _lines_as_fact(source: str, answer: ScriptSectionOutput) -> Observed[tuple[str, ...]]:
    if answer.error is not None:
        return answer.unknown_fact(source)
    return Observed(source=source, value=answer.lines)


def _dominfo_field(info: Observed[tuple[str, ...]], name: str) -> Observed[str]:
    """Extract one field of ``dominfo``, such as ``Autostart: enable``."""
    if info.value is None:
        return propagate_unknown(info)
    for line in info.value:
        key, colon, value = line.partition(":")
        if colon and key == name:
            return Observed(source=info.source, value=value.strip())
    return Observed(source=info.source, error=f"the output of virsh has no field {name}")


def _guest_config(
    source: str,
    domain: GuestId,
    info: Observed[tuple[str, ...]],
    answers: Mapping[str, ScriptSectionOutput],
) -> Observed[dict[str, str]]:
    """Return the configuration of a domain's next start, with Proxmox-style keys.

    An image is identified by its path, and a volume by its name in its pool.
    """
    cards = _lines_as_fact(f"{source} domiflist {domain}", answers["cards"])
    disks = _lines_as_fact(f"{source} domblklist {domain}", answers["disks"])
    name = _dominfo_field(info, "Name")
    if name.value is None or cards.value is None or disks.value is None:
        return propagate_unknown(next(it for it in (name, cards, disks) if it.value is None))
    config = {"name": name.value}
    for number, row in enumerate(filter(None, map(_NIC_ROW.fullmatch, cards.value))):
        config[f"net{number}"] = f"{row['model']}={row['mac']},bridge={row['source']}"
    mounts = count()
    for kind, device, target, path in parse_table(disks.value, columns=4):
        if path != "-":
            media = ",media=cdrom" if device == "cdrom" else ""
            key = (
                f"mp{next(mounts)}"
                if target.startswith("/") and target != "/"
                else disk_config_key(target)
            )
            config[key] = f"{path if kind in LOCAL else f'{kind}:{path}'}{media}"
    return Observed(source=f"{source} domblklist {domain}, domiflist {domain}", value=config)


LOCAL = ("file", "block", "dir")
"""The disk types whose source is a path on the host."""


def parse_table(table: tuple[str, ...], *, columns: int) -> list[list[str]]:
    """Split a virsh table into rows; only the last column may contain spaces."""
    body = [line for line in table if line.strip() and not line.startswith("---")][1:]
    return [row for line in body if len(row := line.split(None, columns - 1)) == columns]


def disk_config_key(target: str) -> str:
    """Convert a disk target to a Proxmox-style key: ``vda`` to ``virtio0``, ``/`` to ``rootfs``."""
    if target == "/":
        return "rootfs"
    found = _TARGET.fullmatch(target)
    if found is None:
        return target
    number = 0
    for letter in found[2]:
        number = number * 26 + ord(letter) - ord("a") + 1
    return f"{_BUSES[found[1]]}{number - 1}"


def _boot_state_and_addresses(
    source: str,
    inside: LibvirtGuestCommands,
    answers: Mapping[str, ScriptSectionOutput],
    status: Observed[str],
) -> tuple[Observed[bool], Observed[dict[str, tuple[str, ...]]]]:
    """Return whether a guest has booted, and its addresses, as reported from inside it."""
    answer = answers["inside"]
    if answer.error is not None:
        interfaces = Observed[dict[str, tuple[str, ...]]](source=source, error=answer.error)
        if status.value == "stopped":
            return Observed[bool](source=status.source, value=False), interfaces
        if _AGENT_SILENT.search(answer.error):
            return Observed[bool](source=f"{source}: {answer.error}", value=False), interfaces
        return propagate_unknown(interfaces), interfaces
    try:
        has_booted, found = inside.read("\n".join(answer.lines))
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        lost = Observed[dict[str, tuple[str, ...]]](
            source=source, error=f"the output could not be parsed: {error}"
        )
        return propagate_unknown(lost), lost
    return Observed[bool](source=source, value=has_booted), Observed(source=source, value=found)
