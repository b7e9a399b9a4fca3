"""The description of Incus: its commands, its start order for instances, and its facts.

An instance's id is its name, or ``PROJECT_NAME`` outside the default project, as in Incus's own
directories. Neither part may contain an underscore.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated

from pydantic import AfterValidator

from blackstart.model.hypervisors.hypervisor import (
    GuestCliTool,
    GuestId,
    HypervisorKind,
    Kind,
    StartOrderPosition,
)
from blackstart.model.values.observed import Observed, Record

INCUS_DEFAULT_PROJECT = "default"
INCUS_CLI = "incus --force-local"
"""The Incus client; without the option, user settings could select another server or project."""
INCUS_DAEMON_UNIT, INCUS_STARTUP_UNIT, INCUS_SOCKET_UNIT = (
    "incus.service",
    "incus-startup.service",
    "incus.socket",
)
INCUS_AUTOSTART_KEY, PRIORITY, DELAY = (
    "boot.autostart",
    "boot.autostart.priority",
    "boot.autostart.delay",
)
LAST_STATE = "volatile.last_state.power"
NOT_RUNNING = "Incus is not running, and a request would start it and its instances"
NO_ACCESS = "this user is not allowed to administer Incus"
CLUSTERED = "Incus clusters are not supported"
# For a member of the group `incus` alone, a request creates a project and shows only that one.
MAY_ASK = f"""\
systemctl is-active --quiet {INCUS_DAEMON_UNIT} || {{ echo "{NOT_RUNNING}" >&2; exit 1; }}
[ -w /var/lib/incus/unix.socket ] || [ -w /run/incus/unix.socket ] || [ "$(id -u)" = 0 ] ||
    {{ echo "{NO_ACCESS}" >&2; exit 1; }}"""
"""A script prefix that exits if a request to Incus would change the host."""
_ID = re.compile(r"([A-Za-z0-9][A-Za-z0-9.-]{0,62}_)?[A-Za-z0-9][A-Za-z0-9-]{0,62}")


def is_instance_id(text: str) -> bool:
    """Return whether text is an Incus instance id that is valid in the inventory and a shell."""
    return _ID.fullmatch(text) is not None and not text.isdigit()


def _validate_instance_id(text: str) -> str:
    if not is_instance_id(text):
        raise ValueError(f"{text!r} is not a valid Incus instance; write NAME or PROJECT_NAME")
    return text.removeprefix(f"{INCUS_DEFAULT_PROJECT}_")


InstanceId = Annotated[str, AfterValidator(_validate_instance_id)]


def split_id(guest: GuestId) -> tuple[str, str]:
    """Split an instance id into its project and name."""
    project, _, name = str(guest).rpartition("_")
    return project or INCUS_DEFAULT_PROJECT, name


def instance_cli_arguments(guest: GuestId) -> str:
    """Format an instance id as command-line arguments: ``web``, or ``web --project media``."""
    project, name = split_id(guest)
    return name if project == INCUS_DEFAULT_PROJECT else f"{name} --project {project}"


@dataclass(frozen=True, slots=True)
class _IncusCommandTemplate:
    """A shell command template in which ``{id}`` expands to an instance's name and project."""

    text: str

    def format(self, *, id: GuestId, mac: str = "") -> str:  # noqa: A002
        return self.text.format(id=instance_cli_arguments(id), mac=mac)


_SHOW = f"{INCUS_CLI} config show --expanded"
_HAS_CARD = f"{_SHOW} {{id}} 2>/dev/null | grep -qi 'hwaddr: \"\\?{{mac}}'"
_LIST = f"{INCUS_CLI} list --all-projects --format"


def _build_incus_tool(kind: Kind) -> GuestCliTool:
    return GuestCliTool(
        name="incus",
        kind=kind,
        noun="instance",
        start=_IncusCommandTemplate(f"{INCUS_CLI} start {{id}}"),
        stop=_IncusCommandTemplate(f"{INCUS_CLI} stop --force {{id}}"),
        # A running instance may report itself as ready.
        status=_IncusCommandTemplate(
            f"LC_ALL=C {INCUS_CLI} info {{id}} | sed -n 's/: READY$/: RUNNING/; /^Status: /p'"
        ),
        running="Status: RUNNING",
        stopped="Status: STOPPED",
        has_card=_IncusCommandTemplate(_HAS_CARD),
        card_is_known=_IncusCommandTemplate(f"{_LIST} json | grep -qi 'hwaddr\":\"{{mac}}'"),
        # Query again: Incus may still have been starting during the search for the MAC.
        knows_cards=_IncusCommandTemplate(
            f'all=$({_LIST} json) && ! echo "$all" | grep -qi \'hwaddr":"{{mac}}\''
        ),
        console=_IncusCommandTemplate("incus console {id}"),
        setting=(INCUS_AUTOSTART_KEY, "false", "true"),
        agent="on Incus, incus-agent instead",
        make_persistent="make it persistent (set its property `ephemeral` to false)",
    )


def _start_order_position(guest: GuestId, config: Mapping[str, str]) -> StartOrderPosition | None:
    """Return an instance's position in the start order: highest priority first, then by name."""
    settings = {key: config[key] for key in (PRIORITY, DELAY) if key in config}
    if not settings:
        return None
    priority, delay_s = (_parse_int_or_zero(settings.get(key, "")) for key in (PRIORITY, DELAY))
    written = ", ".join(f"{key}: {value}" for key, value in settings.items())
    return StartOrderPosition((-priority, split_id(guest)[1]), float(max(delay_s, 0)), written)


def _parse_int_or_zero(text: str) -> int:
    return int(text) if re.fullmatch(r"[+-]?[0-9]+", text) else 0


INCUS = HypervisorKind(
    api="incus",
    title="Incus",
    tools=(_build_incus_tool("lxc"), _build_incus_tool("qemu")),
    id_key="instance",
    numeric_name=("is a number, not an instance name", "add `instance:` with its name"),
    units=(INCUS_DAEMON_UNIT,),
    # A card's own `hwaddr` overrides the generated one, so it is listed first.
    running=rf"""{MAY_ASK}
LC_ALL=C; export LC_ALL
server=$({INCUS_CLI} query /1.0) || exit 1
case $server in *'"server_clustered": true'*) echo "{CLUSTERED}" >&2; exit 1 ;; esac
instances=$({_LIST} csv --columns nse) || exit 1
echo "$instances" | while IFS=, read -r name state project; do
    case $state in RUNNING | READY) ;; *) continue ;; esac
    case $project in
    {INCUS_DEFAULT_PROJECT}) id=$name ;;
    [.-]* | *[!A-Za-z0-9.-]*) echo "the project name $project is not supported" >&2; exit 1 ;;
    *) id=${{project}}_$name ;;
    esac
    config=$({_SHOW} "$name" --project "$project" </dev/null) || exit 1
    printf 'incus %s\nname: %s\n' "$id" "$id"
    printf '%s\n' "$config" | tr -d '"' | awk '
        /^[a-z]/ {{ part = $1 }}
        part == "config:" && /^  volatile\..*\.hwaddr: / && !/last_state/ {{ made[m++] = $2 }}
        part == "devices:" && /^    hwaddr: / {{ print "net" n++ ": hwaddr=" $2 }}
        /^ephemeral: true/ {{ print "transient: yes" }}
        END {{ for (i = 0; i < m; i++) print "net" n++ ": hwaddr=" made[i] }}'
done""",
    asked="incus list",
    list_all="incus list --all-projects",
    elsewhere="another host or pool",
    # Other keys may hold secrets: cloud-init.*, environment.*, user.*, raw.*. An Incus that is
    # merely installed must not add its errors to those of another hypervisor's guest.
    configuration=rf"""    if [ "$found" = no ] && command -v incus >/dev/null && config=$(
        {{ {MAY_ASK}
        }} 2>/dev/null
        project=${{vmid%_*}}
        [ "$project" != "$vmid" ] || project={INCUS_DEFAULT_PROJECT}
        {_SHOW} "${{vmid#*_}}" --project "$project"
    ); then
        found=yes
        echo "== incus config show --expanded: $vmid"
        printf '%s\n' "$config" | while IFS= read -r line; do
            case $line in [a-z]*) part=$line ;; esac
            case $part$line in
            'config:  boot.'* | 'config:  limits.'* | 'config:  security.'*) ;;
            'config:  volatile.'*.hwaddr:*) ;;
            'config: '* | description:*) continue ;;
            esac
            printf '%s\n' "$line"
        done
    fi""",
    start_turn=_start_order_position,
    over_ssh=True,
)


class IncusInstance(Record):
    """An Incus container or virtual machine, with its profiles applied.

    ``boot`` has its ``boot.autostart*`` keys and its last state. ``devices`` are its disks, NICs
    and host devices by name, with the keys that say what they need from the host.
    """

    name: str
    project: str = INCUS_DEFAULT_PROJECT
    kind: Kind = "lxc"
    status: str = "running"
    ephemeral: bool = False
    created_at: float = 0.0
    boot: dict[str, str] = {}  # noqa: RUF012 - pydantic copies it
    devices: dict[str, dict[str, str]] = {}  # noqa: RUF012

    @property
    def id(self) -> str:
        """The instance's id in the inventory."""
        return self.name if self.project == INCUS_DEFAULT_PROJECT else f"{self.project}_{self.name}"

    @property
    def autostarts(self) -> bool:
        """Whether Incus starts the instance at the next boot; by default, if it was running."""
        setting = self.boot.get(INCUS_AUTOSTART_KEY, "")
        if setting in ("", "last-state"):
            return self.boot.get(LAST_STATE) == "RUNNING"
        return is_true(setting)

    def devices_of(self, kind: str) -> dict[str, dict[str, str]]:
        """Return the instance's devices of one type, by name."""
        return {name: it for name, it in self.devices.items() if it.get("type") == kind}

    @property
    def required_paths(self) -> dict[str, str]:
        """The host paths that the instance needs in order to start, by device."""
        paths = {}
        for name, device in self.devices.items():
            required = is_true(device.get("required") or "true")
            source = device.get("source", "")
            if device.get("type") in ("unix-char", "unix-block") and "major" not in device:
                source = source or device.get("path", "")
            elif device.get("type") != "disk" or "pool" in device:
                continue
            if required and not is_true(device.get("optional", "")) and source.startswith("/"):
                paths[name] = source
        return paths


def is_true(setting: str) -> bool:
    """Parse a boolean setting as Incus does."""
    return setting.lower() in ("true", "1", "yes", "on")


class IncusStoragePool(Record):
    """An Incus storage pool; ``directory`` is its source if its driver is ``dir``."""

    name: str
    driver: str = "dir"
    status: str = "Created"
    directory: str = ""


class IncusManagedNetwork(Record):
    """A network that Incus manages. ``parent`` is the host's interface that it is built on."""

    name: str
    project: str = INCUS_DEFAULT_PROJECT
    kind: str = "bridge"
    status: str = "Created"
    parent: str = ""


class IncusSystemdUnit(Record):
    """One of Incus's systemd units: its ``UnitFileState``, and whether a boot starts it."""

    name: str
    state: str
    at_boot: bool


class IncusFacts(Record):
    """The instances of an Incus host, and the resources that they need in order to start.

    Attributes:
        interfaces: The host's network interfaces.
        paths: Whether each path that an instance or pool needs exists; ``None`` if unreadable.
        listens: Whether the daemon has ``core.https_address`` set.
        dumped_at: The Unix time of the database copy from which a boot decides whether to start the
        daemon; 0 if there is none.
    """

    instances: Observed[tuple[IncusInstance, ...]]
    pools: Observed[tuple[IncusStoragePool, ...]]
    networks: Observed[tuple[IncusManagedNetwork, ...]]
    interfaces: Observed[tuple[str, ...]]
    paths: Observed[dict[str, bool | None]]
    units: Observed[tuple[IncusSystemdUnit, ...]]
    listens: Observed[bool]
    dumped_at: Observed[float]
