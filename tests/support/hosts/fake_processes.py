"""Run the agent's discovery and requests on described processes, without a connection."""

import os
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from blackstart.observe.hoststate.agent import request_plan as asking
from blackstart.observe.hoststate.agent import services
from blackstart.observe.hoststate.agent.containers import _describe
from blackstart.observe.hoststate.agent.processes import HostProcess, ListeningSocket
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.answers import ANSWERS
from tests.support.agent.fake_host import agent_request
from tests.support.states.host_states import state

HOST = "192.0.2.10"
BRIDGE = {"IPAddress": "172.20.0.5", "Gateway": "172.20.0.1", "IPPrefixLen": 16}


@dataclass
class Program:
    """A process that ``listens`` at each ``ADDRESS:PORT/TRANSPORT``.

    With a ``network`` it runs in a container, which Docker knows unless it ``is_rootless``.
    """

    command: str
    listens: str = ""
    unit: str = ""
    network: dict | None = None
    published: dict = field(default_factory=dict)
    labels: dict = field(default_factory=dict)
    is_rootless: bool = False
    in_pod: bool = False

    @property
    def name(self):
        return self.command.split()[0]

    def sockets(self):
        for text in self.listens.split():
            address, port, transport = text.replace("/", ":").split(":")
            yield ListeningSocket(transport, address or "0.0.0.0", int(port), f"socket:[{text}]")

    def process(self, pid):
        container = "" if self.network is None else f"{pid:x}" * 64
        process = HostProcess(
            pid, 0, self.name[:15], self.unit or f"{self.name}.service", container
        )
        vars(process).update(
            in_pod=self.in_pod,
            arguments=self.command.split(),
            environment={},
            program=self.name,
            descriptors=[socket.inode for socket in self.sockets()],
            link=lambda name: str(pid if container else Path("/proc/self", name).readlink()),
        )
        return process

    def inspect(self, pid):
        ports = {key: port and [{"HostPort": port}] for key, port in self.published.items()}
        return {
            "Id": f"{pid:x}" * 64,
            "Name": f"/{self.name}",
            "State": {"Pid": pid},
            "HostConfig": {},
            "Config": {"Image": self.name, "Labels": self.labels},
            "NetworkSettings": {"Ports": ports, "Networks": {"default": self.network}},
        }


def read_host(*programs, baseline=None, **options):
    """Return the state of a host that started these programs in order, and the requests sent."""
    by_pid, sent = dict(enumerate(programs, 1)), []
    on_host = [socket for own in programs if own.network is None for socket in own.sockets()]
    containers = {
        program.name: _describe(program.inspect(pid), "docker")
        for pid, program in by_pid.items()
        if program.network is not None and not (program.is_rootless or program.in_pod)
    }
    request = agent_request(addresses=[HOST, BRIDGE["Gateway"]], uplinks=[HOST], indirect=False)
    if baseline:
        exchanges = baseline.answers.value.items()
        request["questions"] = {key: old.question.as_question() for key, old in exchanges}

    def run_jobs(jobs, _):
        return {key: job() for key, job in jobs.items()}

    def ask(question, *_):
        sent.append(question)
        is_http = question["protocol"] == "http"
        return {"status": 200, "final": 200} if is_http else {"result": "NOERROR"}

    with (
        patch.multiple(asking, run_jobs=run_jobs, ask=ask, read_text=lambda _: ""),
        patch.multiple(
            services,
            run_jobs=run_jobs,
            list_processes=lambda: [program.process(pid) for pid, program in by_pid.items()],
            listening_sockets=lambda pid: by_pid[pid].sockets() if pid in by_pid else on_host,
            engine_jobs=lambda *_: {"docker": containers.copy},
            _namespace=str,
            read_disks=dict,
            mounts_of=lambda _: [],
            enter_root=str,
            os=SimpleNamespace(chdir=str, geteuid=int, readlink=os.readlink),
        ),
    ):
        host = services.RunningServices(request | options)
        answers = ANSWERS.parse(HostScriptOutput({}, {"answers": asking.read_answers(host)}))
    return state(answers=answers).model_copy(update={"gaps": host.gaps}), sent
