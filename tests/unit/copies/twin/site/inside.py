"""What the tests run in the sandbox. The argument names a function, whose result is printed."""

import ctypes
import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import dns.message
import dns.query

from blackstart.copies.twin import packets, screen
from blackstart.copies.twin.site import sandbox, substitutes, uplink
from blackstart.copies.twin.site.running import running_twins
from tests.support.copies.twin_host import wait_until


def attempt(family, address):
    with socket.socket(family) as client:
        client.settimeout(30)
        return client.connect_ex(address) == 0


def reach(handover):
    port, paths, parent = handover.content
    try:
        joined = ctypes.CDLL(None).setns(os.open(f"/proc/{parent}/ns/net", os.O_RDONLY), 0) == 0
    except PermissionError:
        joined = False
    return {
        "tcp": attempt(socket.AF_INET, ("127.0.0.1", port)),
        "joined": joined,
        "state": os.environ["BLACKSTART_STATE"],
        "proxy": os.environ.get("https_proxy"),
        **{Path(path).name: attempt(socket.AF_UNIX, path) for path in paths},
    }


def power(handover):

    def shows(name):
        return name in screen.screen_lines(twins.machines[name].screen())

    def boots():
        """Count them by the one write of the boot sector."""
        return twins.machines["hv"].execute("query-blockstats")[0]["stats"]["wr_operations"]

    with running_twins(handover.content, handover.descriptors) as twins:
        wait_until(lambda: shows("hv") and shows("nas"))
        if "wait" in sys.argv:
            print(os.getpid(), *(it.process.pid for it in twins.machines.values()), flush=True)
            time.sleep(300)
        twins.power.allow_reboots()
        twins.power.off("hv")
        seen = {"off": [twins.power.state(it) for it in ("hv", "nas")]}
        twins.power.off_for("hv", 0.1)
        wait_until(lambda: boots() == 2)
        seen["on"] = twins.power.state("hv")
        twins.start()
        wait_until(lambda: shows("hv"))
        seen["new"] = boots()
        twins.machines["nas"].process.kill()
        reasons = []
        with twins.watched(reasons.append):
            wait_until(lambda: reasons)
        return seen | {"broken": reasons, "disks": list(twins.describe_disks())}


def ask_substitutes(handover):

    plan, found = handover.content, {}
    with uplink.attached(plan.layout) as taps, substitutes.serving(plan.real, plan.layout):
        for name in ("files.home.arpa", "hv", "example.org"):
            reply = dns.query.udp(dns.message.make_query(name, "A"), "192.0.2.1", 60)
            found[name] = [str(it) for records in reply.answer for it in records] or reply.rcode()
        mac = bytes.fromhex("525400000080")
        discover = b"\1\1\6\0" + bytes(24) + mac + bytes(202) + bytes.fromhex("63825363350101ff")
        packet = packets.IpPacket(bytes(4), b"\xff" * 4, packets.UDP, packets.udp(68, 67, discover))
        os.write(
            taps["twin0"], packets.frame(packets.BROADCAST, mac, 0, packet.kind, bytes(packet))
        )
        while (frame := os.read(taps["twin0"], 2000))[34:38] != b"\0\x43\0\x44":
            pass
        found["offer"] = socket.inet_ntoa(frame[58:62])
        routes = subprocess.check_output([sandbox.ip_program(), "-j", "route"])
        return found | {"routes": [[it["dst"], it["prefsrc"]] for it in json.loads(routes)]}


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](sandbox.take_handover())))
