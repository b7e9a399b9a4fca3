"""A host, two containers and a router in namespaces that have no way out.

The kernel, the C library and the agent are real. The list of containers stands in for an engine.
"""

import base64
import json
import os
import subprocess
import sys
import zlib
from contextlib import contextmanager
from pathlib import Path

from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate.reading import agent_runner

ENVIRONMENT = {"PATH": f"{Path(sys.executable).parent}:/usr/sbin:/sbin:{os.defpath}"}
PARTS = ("clients", "addresses", "routes", "sysctls", "engines", "ports")
SETUP = rf"""
mount -t tmpfs etc /etc; mount -t tmpfs run /run; mount -t sysfs sys /sys
for path in /usr/local/bin /usr/local/sbin /var/spool; do
    case $(readlink -f {sys.executable}) in $path/*) ;; *) mount -t tmpfs empty $path ;; esac
done
mkdir -p /etc/apt /etc/network /run/network; touch /run/network/ifstate
echo 'deb http://mirror.example.org/debian stable main' >/etc/apt/sources.list
printf 'nas.lan:/media /mnt nfs\n10.9.0.1:/backup /backup nfs\n' >/etc/fstab
printf 'search lan\nnameserver 192.0.2.1\nnameserver 192.0.2.2\n' >/etc/resolv.conf
echo 'hosts: files dns' >/etc/nsswitch.conf; echo '10.0.20.1 storage' >/etc/hosts
printf 'auto eth0 eth1\niface eth0 inet static\niface eth1 inet static\n  gateway 10.0.20.9\n' \
    >/etc/network/interfaces
echo 'mirror.example.org 203.0.113.80' >/etc/zone-203.0.113.53
echo 'mirror.example.org 203.0.113.80 nas.lan 192.0.2.1' |
    tee /etc/zone-192.0.2.1 >/etc/zone-192.0.2.2
echo 1 >/proc/sys/net/ipv4/ip_forward
ip netns add router
ip -batch - <<END
link set lo up
link add eth0 up type veth peer name lan netns router
link add eth1 up mtu 9000 type veth peer name side netns router
link add docker0 up type bridge
address add 192.0.2.10/24 dev eth0
address add 10.0.20.10/24 dev eth1
address add 172.17.0.1/16 dev docker0
route add default via 192.0.2.1 metric 100
END
ip -n router -batch - <<END
link set lo up
link set lan up
link set side up
address add 192.0.2.1/24 dev lan
address add 192.0.2.2/24 dev lan
address add 10.0.20.1/24 dev side
address add 10.9.0.1 dev lo
address add 203.0.113.53 dev lo
address add 203.0.113.80 dev lo
route add 172.17.0.0/16 via 192.0.2.10
END
ip netns exec router python3 -IS {Path(__file__).with_name("resolver.py")} \
    192.0.2.1 192.0.2.2 203.0.113.53 &
for n in 2 3; do
    mkdir -p /etc/netns/app$n; echo 'nameserver 203.0.113.53' >/etc/netns/app$n/resolv.conf
    touch /etc/netns/app$n/hosts; cp /etc/nsswitch.conf /etc/netns/app$n
    ip netns add app$n; ip link add veth$n up master docker0 type veth peer name eth0 netns app$n
    printf '%s\n' 'link set lo up' 'link set eth0 up' "address add 172.17.0.$n/16 dev eth0" \
        'route add default via 172.17.0.1' | ip -n app$n -batch -
    ip netns exec app$n sh -c "echo \$\$ >/run/app$n; exec sleep 600" &
done
until [ -e /run/queries ] && [ -s /run/app2 ] && [ -s /run/app3 ]; do sleep 0.05; done
echo ready; read -r _
"""
ENGINE = """
def engine_jobs(*_):
    def describe(n):
        attachment = {"IPAddress": f"172.17.0.{n}", "Gateway": "172.17.0.1"}
        return _describe({
            "Id": str(n), "Name": f"app{n}", "Config": {}, "HostConfig": {},
            "State": {"Pid": int(open(f"/run/app{n}").read())},
            "NetworkSettings": {"Networks": {"bridge": attachment}},
        }, "docker")
    return {"docker": lambda: {f"app{n}": describe(n) for n in (2, 3)}}
"""


def agent_with_engine(_package):
    modules = agent_runner.agent_modules()
    modules["blackstart.observe.hoststate.agent.containers"] += ENGINE
    return base64.b64encode(zlib.compress(json.dumps([*modules.items()]).encode())).decode()


class Lab:
    def __init__(self, pid):
        spaces = {"net": "net", "mount": "mnt", "pid": "pid_for_children"}
        self.enter = [
            "nsenter",
            *(f"--{key}=/proc/{pid}/ns/{name}" for key, name in spaces.items()),
        ]

    def run(self, host, command, *, timeout_s=60, stdin=""):
        done = subprocess.run(
            [*self.enter, "sh", "-c", command],
            input=stdin,
            env=ENVIRONMENT,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)

    def sh(self, script):
        result = self.run("lab", f"set -e; {script}")
        assert result.exit_code == 0, result.stderr
        return result.stdout


@contextmanager
def start_lab():
    command = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", SETUP]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT, text=True
    ) as process:
        assert process.stdout.readline() == "ready\n"
        yield Lab(process.pid)
