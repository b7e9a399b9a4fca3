"""A twin whose programs are shell stand-ins, so that the real scripts run without QEMU."""

import json
import socket
import struct
import subprocess
from dataclasses import dataclass, field
from ipaddress import ip_address
from types import SimpleNamespace

import dns.message
import dns.rcode

from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.blame.usage import HostResourcesInUse
from blackstart.copies.twin.judge import excuse_late
from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate.model import ContainerState
from tests.support.copies import twin_host
from tests.support.copies.twin_states import FAILED, RUNNING, baseline, snapshot

NAS, RESOLVER = "192.0.2.50", "192.0.2.53"
HOST_RESOLVES = {"nas.lan": (NAS,), "example.org": ("203.0.113.5",)}
PROGRAMS = {
    "journalctl": 'for last; do :; done; cat -- "${last#--unit=}.log"',
    "systemctl": """
        for last; do :; done
        case $* in
        list-jobs*) cat jobs ;;
        start*) echo "$last" >>started ;;
        "show -p Result"*) cat "$last.shown" ;;
        *"show -p Id"*)
            while [ "$1" != -- ]; do shift; done
            shift; cat "$1.status"; shift
            for unit; do echo; cat "$unit.status"; done ;;
        esac""",
    "docker": """
        for last; do :; done
        case $* in
        start*) echo "$last" >>started ;;
        logs*) cat "$last.log" ;;
        *json*) cat "$last.status" ;;
        esac""",
    # Prints what observer.pl would for the services that are started or running.
    "perl": """
        stop=$PWD/stop; cd "$HOME"; [ ! -e no-perl ] || exit
        cp running started; n=0
        for it; do case $it in
            cgroup=*) echo "watching $n"; names="$names ${it##*/}"; n=$((n + 1)) ;;
            path=*) echo "planted ${it#*=}" | tee -a planted ;;
        esac; done
        echo ready; until [ -e "$stop" ]; do sleep; done; n=0
        for name in $names; do
            if grep -qx "$name" started; then
                while read -r packet; do echo "packet $n $packet"; done <"$name.packets"
                while read -r path; do
                    grep -qx "planted $path" planted && echo "followed $path"
                done <"$name.paths"
            fi
            n=$((n + 1))
        done
        echo end""",
    "sleep": "exec /bin/sleep 0.01",
    **dict.fromkeys(("dmesg", "find", "sed", "df", "systemd-analyze"), ":"),
}


def packet(protocol, remote, payload, *, outgoing=True):
    ends = [ip_address(it).packed for it in (twin_host.ADDRESS, remote)][:: 1 if outgoing else -1]
    header = struct.pack("!BxH5xB2x4s4s", 0x45, 20 + len(payload), protocol, *ends)
    return outgoing, header + payload


def connect(address, port, *, accepted=False):
    """Return the packets of a TCP handshake."""
    segment = struct.Struct("!HH8xBB6x").pack
    syn = packet(socket.IPPROTO_TCP, address, segment(40000, port, 0x50, 0x02))
    reply = packet(socket.IPPROTO_TCP, address, segment(port, 40000, 0x50, 0x12), outgoing=False)
    return [syn, reply] if accepted else [syn]


def look_up(name, reply=None, server=RESOLVER, port=53, kind="A"):
    """Return the packets of a DNS query, and of a reply with this response code."""

    def datagram(ports, message, **more):
        wire = message.to_wire()
        header = struct.pack("!HHH2x", *ports, 8 + len(wire))
        return packet(socket.IPPROTO_UDP, server, header + wire, **more)

    query = dns.message.make_query(name, kind)
    response = dns.message.make_response(query)
    response.set_rcode(dns.rcode.from_text(reply or "NOERROR"))
    packets = [datagram((40000, port), query), datagram((53, 40000), response, outgoing=False)]
    return packets if reply else packets[:1]


@dataclass
class Program:
    """How a unit or container behaves in the twin. By default it exits after a second."""

    log: tuple = ()
    packets: list = field(default_factory=list)
    opens: tuple = ()
    status: dict = field(default_factory=dict)
    shown: str = ""

    def unit_status(self, name):
        failed = {
            "Id": name,
            "ActiveState": "failed",
            "SubState": "failed",
            "Result": "exit-code",
            "Slice": "system.slice",
            "InactiveExitTimestampMonotonic": 1_000_000,
            "ExecMainExitTimestampMonotonic": 2_000_000,
        }
        return "".join(f"{key}={value}\n" for key, value in (failed | self.status).items())

    def container_status(self, name):
        row = {
            "id": name,
            "state": "exited",
            "started": "2999-01-01T00:00:00.123456789Z",
            "finished": "2999-01-01T00:00:01Z",
            "error": "",
            "code": 1,
            "killed": False,
            "restarts": 0,
            "devices": [],
            "requests": None,
            "runtime": "runc",
        }
        return json.dumps([*(row | self.status).values()]) + "\n"


UP = {"ActiveState": "active", "SubState": "running", "Result": "success"}


class Twin:
    """Runs commands in a directory with the stand-ins. ``commands`` has all that it was sent."""

    def __init__(self, directory):
        self.directory, self.commands = directory, []
        for name, text in PROGRAMS.items():
            (directory / name).write_text(f"#!/bin/sh\n{text}\n")
            (directory / name).chmod(0o755)

    def run(self, _host, command, *, timeout_s, stdin):
        self.commands.append(f"{command} {stdin}")
        done = subprocess.run(
            ["sh", "-c", command],
            input=stdin,
            cwd=self.directory,
            env={"PATH": f"{self.directory}:/usr/bin:/bin", "HOME": str(self.directory)},
            capture_output=True,
            text=True,
            check=False,
            timeout=timeout_s,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)

    def install(self, programs):
        for name, it in programs.items():
            is_unit = name.endswith(".service")
            files = {
                "log": "".join(f"{'[  9.1] app[7]: ' * is_unit}{line}\n" for line in it.log),
                "packets": "".join(f"{int(out)} {data.hex()}\n" for out, data in it.packets),
                "paths": "".join(f"{path}\n" for path in it.opens),
                "status": it.unit_status(name) if is_unit else it.container_status(name),
                "shown": it.shown,
            }
            for suffix, text in files.items():
                (self.directory / f"{name}.{suffix}").write_text(text)
        running = (name for name, it in programs.items() if it.status == UP)
        (self.directory / "running").write_text("".join(f"{it}\n" for it in running))

    def examiner(self, before, *, dropped=(), record=None, **usage):
        containers = {f"container {it}": "/{id}" for it in before.containers.value}
        live = LiveHostFacts(
            HostResourcesInUse(cgroups=containers, **usage),
            lambda names: {it: HOST_RESOLVES.get(it, ()) for it in names},
            record,
        )
        plan = SimpleNamespace(
            kernel=None, emulator=SimpleNamespace(kvm=True), memory_mib=32, host=twin_host.host()
        )
        cache = SimpleNamespace(changed=list)
        machine = SimpleNamespace(plan=plan, network=twin_host.link(*dropped), cache=cache)
        return TwinFailureDiagnoser(machine, before, live)

    def explain(self, programs, host=None, twin=None, **evidence):
        """Return the losses of a twin in which these programs have failed, unless they are ``UP``.

        ``host`` and ``twin`` have other parts of the two states.
        """
        self.install(programs)
        units = {name: it for name, it in programs.items() if name.endswith(".service")}
        containers = {
            it: ContainerState(name=it, image=it, image_id="1", status="running", restart="always")
            for it in programs
            if it not in units
        }
        was = {"units": dict.fromkeys(units, RUNNING), "containers": containers, "listeners": {}}
        now = {name: RUNNING if it.status == UP else FAILED for name, it in units.items()}
        before = snapshot(**was | (host or {}))
        after = snapshot(**{"units": now, "listeners": {}, "boot_id": "twin"} | (twin or {}))
        losses, _ = baseline(before).compare(after)
        explained = self.examiner(before, **evidence).explain(losses, self, "nas")
        return [excuse_late(it, slow=False) for it in explained]


def reasons(losses):
    """Return why each loss is unproven; ``None`` for a failure."""
    return {it.subject: it.lack and it.lack.reason for it in losses}
