"""A node's power switch: a smart plug, a fence agent, your own commands, or a person."""

# Annotations are not postponed: pydantic would compile each of them again on import.
import re
import shlex
from collections.abc import Iterator
from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from blackstart.model.site.document import (
    Document,
    InventoryProblem,
    Path,
    Rule,
    did_you_mean,
    entries,
    section,
    string_items,
    text,
)
from blackstart.model.site.sections import Address, InventorySection, Port, Reference, ShellLine
from blackstart.model.values.ip_addresses import bracket_ipv6, canonical_address

KINDS = ("shelly", "tasmota", "fence", "commands", "by_hand")
HTTP_PORT = 80
PLUG_USER = "admin"
"""The only user name of Tasmota and of Shelly from generation 2 on."""

_IDENTIFIER = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_SECRET_OPTION = re.compile(r"(passw(or)?d|community|token|secret|secret_key|api_?key)$")
_URL_HOST = re.compile(r"://(?:[^/@\s]*@)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+)")
_HOST_OPTION = re.compile(r"--host[ =]['\"]?([A-Za-z0-9.:-]+)")
_IPV4 = re.compile(r"(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?![\w.])")


def _check_identifier(name: str) -> str:
    if not _IDENTIFIER.fullmatch(name):
        raise ValueError(f"{name!r} is not a valid name; use letters, digits and underscores")
    return name


def _check_agent(name: str) -> str:
    if not re.fullmatch(r"fence_[a-z0-9_]+", name):
        raise ValueError(f"{name!r} is not the name of a fence agent; write it as fence_apc_snmp")
    return name


def _scalar_as_text(value: object) -> object:
    return str(int(value)) if isinstance(value, int) else value


Identifier = Annotated[str, AfterValidator(_check_identifier)]
OptionValue = Annotated[ShellLine, BeforeValidator(_scalar_as_text)]


def _shell_word_for(reference: str) -> str:
    """Return a shell word that expands to the secret behind a reference."""
    scheme, _, name = reference.partition(":")
    if scheme == "env":
        return f'"${name}"'
    path = f"~/{shlex.quote(name[2:])}" if name.startswith("~/") else shlex.quote(name)
    return f'"$(cat {path})"'


class _Plug(InventorySection):
    """The keys that all smart plugs share."""

    address: Address
    """The plug's IP address."""
    port: Port = HTTP_PORT
    """The port of the plug's HTTP API."""
    password: Reference | None = None
    """A reference to the password of the plug's web interface."""

    @property
    def url(self) -> str:
        """The base URL of the plug's HTTP API."""
        return f"http://{bracket_ipv6(self.address)}{f':{self.port}' * (self.port != HTTP_PORT)}"

    @property
    def hosts(self) -> tuple[str, ...]:
        """The addresses and host names that blackstart contacts to use this switch."""
        return (str(self.address),)


class Shelly(_Plug):
    """A Shelly plug or relay of any generation. Its own timer restores the power."""

    channel: Annotated[int, Field(ge=0, le=255)] = 0
    """The output that feeds the node, counted from 0."""
    user: Annotated[str, Field(pattern=r"^[!-9;-~]{1,50}$")] = PLUG_USER
    """The user name. Only generation 1 lets you choose it."""

    def on_by_hand(self) -> str:
        """Return a command that switches the plug on. It prompts for the password."""
        return self.curl_command(f"relay/{self.channel}?turn=on")

    def curl_command(self, path: str) -> str:
        """Return a command that sends one request to the plug. It prompts for the password."""
        login = ["--anyauth", "--user", self.user] if self.password else []
        return shlex.join(["curl", *login, f"{self.url}/{path}"])


class Tasmota(_Plug):
    """A plug that runs Tasmota. From version 13.4 on, its own timer restores the power."""

    relay: Annotated[int, Field(ge=1, le=32)] = 1
    """The output that feeds the node, counted from 1."""

    def on_by_hand(self) -> str:
        """Return a command that switches the plug on."""
        return self.curl_command(f"Power{self.relay}%20On")

    def curl_command(self, command: str) -> str:
        """Return a shell command that sends one URL-encoded Tasmota command to the plug."""
        url = f"{self.url}/cm?cmnd={command}"
        if self.password is None:
            return shlex.join(["curl", url])
        curl = ["curl", "--get", "--data-urlencode", "password@-", f"{url}&user={PLUG_USER}"]
        return f"printf %s {_shell_word_for(self.password)} | {shlex.join(curl)}"


class FenceAgent(InventorySection):
    """A PDU, Intel AMT or another device that a program from ``fence-agents`` can switch."""

    agent: Annotated[str, AfterValidator(_check_agent)]
    """The name of the program, such as ``fence_apc_snmp``."""
    options: dict[Identifier, OptionValue] = Field(default={})
    """The "STDIN parameters" from the agent's manual page, such as ``ip`` and ``plug``."""
    secrets: dict[Identifier, Reference] = Field(default={})
    """References to the secret parameters, such as ``password``."""

    @model_validator(mode="after")
    def _check_option_names(self) -> FenceAgent:
        if "action" in self.options or "action" in self.secrets:
            raise ValueError("blackstart chooses the fence agent's action; remove `action`")
        for name in filter(_SECRET_OPTION.search, self.options):
            raise ValueError(
                f"the option `{name}` is a secret; move it to `secrets:`, as env:NAME or file:/path"
            )
        return self

    @property
    def hosts(self) -> tuple[str, ...]:
        """The addresses and host names that blackstart contacts to use this switch."""
        return tuple(self.options[key] for key in ("ip", "ipaddr") if key in self.options)

    def on_by_hand(self) -> str:
        """Return a command that switches the outlet on."""
        lines = [shlex.quote(f"{name}={value}") for name, value in self.options.items()]
        lines += [f"{name}={_shell_word_for(secret)}" for name, secret in self.secrets.items()]
        run = f'PATH="$PATH:/usr/sbin" {self.agent}'
        return f"printf '%s\\n' {' '.join(['action=on', *lines])} | {run}"


class PowerCommands(InventorySection):
    """Your shell commands that switch the power. They run on the machine that runs blackstart."""

    off: ShellLine
    """The command that cuts the power."""
    on: ShellLine
    """The command that restores the power. It must do nothing if the power is already on."""
    status: ShellLine
    """The command that prints ``on`` or ``off`` (or ``true`` or ``false``)."""
    secrets: dict[Identifier, Reference] = Field(default={})
    """References to secrets, which the commands get as environment variables."""

    @property
    def hosts(self) -> tuple[str, ...]:
        """The addresses and host names that can be recognised in the ``on`` command."""
        found = (host for it in (_URL_HOST, _HOST_OPTION, _IPV4) for host in it.findall(self.on))
        return tuple(dict.fromkeys(host.strip("[]") for host in found))

    def on_by_hand(self) -> str:
        """Return the ``on`` command, with its environment variables."""
        variables = [f"{name}={_shell_word_for(secret)}" for name, secret in self.secrets.items()]
        return " ".join([*variables, shlex.join(["sh", "-c", self.on])])


class PowerSwitch(InventorySection):
    """What cuts a node's power in ``power-cut`` and ``cold-start``. Declare exactly one kind."""

    shelly: Shelly | None = None
    """A Shelly plug or relay."""
    tasmota: Tasmota | None = None
    """A plug that runs Tasmota."""
    fence: FenceAgent | None = None
    """A PDU or another device that has a fence agent."""
    commands: PowerCommands | None = None
    """Your own commands, for example for Home Assistant, Kasa or PiKVM."""
    by_hand: Literal[True] | None = None
    """blackstart asks you to pull the plug and to put it back."""
    reached_through: tuple[str, ...] | None = None
    """The nodes and guests that are needed to operate the switch, such as the guest that runs Home
    Assistant. It is required with ``commands``, and may be ``[]``."""

    @model_validator(mode="after")
    def _check_kind(self) -> PowerSwitch:
        declared = [kind for kind in KINDS if getattr(self, kind) is not None]
        if len(declared) != 1:
            found = " and ".join(declared) or "no kind of switch"
            raise ValueError(
                f"this power switch declares {found}; write exactly one of {', '.join(KINDS)}"
            )
        if self.commands is not None and self.reached_through is None:
            raise ValueError(
                "blackstart cannot tell which of your machines these commands need; add "
                "`reached_through: [NAME, ...]` beside `commands:`, or `reached_through: []`"
            )
        return self

    @property
    def kind(self) -> str:
        """The key that is declared: one of ``KINDS``."""
        return next(kind for kind in KINDS if getattr(self, kind) is not None)

    @property
    def device(self) -> Shelly | Tasmota | FenceAgent | PowerCommands | None:
        """The declared device, or ``None`` if a person pulls the plug."""
        return self.shelly or self.tasmota or self.fence or self.commands

    @property
    def hosts(self) -> tuple[str, ...]:
        """The addresses and host names that blackstart contacts to use this switch."""
        return self.device.hosts if self.device is not None else ()

    def on_by_hand(self, node: str) -> str:
        """Return the command or instruction with which a person restores the node's power."""
        return self.device.on_by_hand() if self.device is not None else f"# plug {node} back in"


def _outlet_key(switch: Document) -> object:
    """Return a value that is equal for two declarations of one outlet, or ``None`` if unknown."""
    for kind, output, first in (("shelly", "channel", 0), ("tasmota", "relay", 1)):
        plug = section(switch, kind)
        if address := text(plug, "address"):
            port = plug.get("port", HTTP_PORT)
            return f"{canonical_address(address)} {port} {plug.get(output, first)}"
    if fence := section(switch, "fence"):
        options = sorted(f"{name}={value}" for name, value in section(fence, "options").items())
        return (text(fence, "agent"), *options)
    commands = section(switch, "commands")
    return (text(commands, "off"), repr(dict(section(commands, "secrets")))) if commands else None


def _shared_outlets(document: Document) -> Iterator[InventoryProblem]:
    first: dict[object, str] = {}
    for name, node in entries(document, "nodes"):
        key = _outlet_key(section(node, "power_switch"))
        if key is not None and (other := first.setdefault(key, name)) != name:
            yield InventoryProblem(
                ("nodes", name, "power_switch"),
                f"{name} and {other} have the same power switch, so a drill would cut both",
                "give each node its own outlet",
                also=("nodes", other, "power_switch"),
            )


def _unknown_dependencies(document: Document) -> Iterator[InventoryProblem]:
    known = [*section(document, "nodes"), *section(document, "guests")]
    for name, node in entries(document, "nodes"):
        for index, other in string_items(section(node, "power_switch"), "reached_through"):
            if other not in known:
                path: Path = ("nodes", name, "power_switch", "reached_through", index)
                problem = f"'{other}' is not a node or guest of this inventory"
                yield InventoryProblem(path, problem, did_you_mean(other, known))


RULES: tuple[Rule, ...] = (_shared_outlets, _unknown_dependencies)
