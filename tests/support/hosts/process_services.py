"""Describe real processes as services for the agent's behaviour readers."""

from types import SimpleNamespace

from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.processes import HostProcess
from tests.support.agent.fake_host import agent_request


def services_of(excluded=(), **pids):
    return SimpleNamespace(
        owners={
            f"{name}.service": [HostProcess(pid, 0, name, "", "")] for name, pid in pids.items()
        },
        containers={},
        container_of=lambda _: {},
        disks=FilesystemDeviceIndex({}, []),
        request=agent_request(exclude_paths=excluded, watch_writes=False),
    )
