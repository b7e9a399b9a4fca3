"""The agent's entry point."""

from __future__ import annotations

import time

from blackstart.observe.hoststate.agent.accounts import read_admins
from blackstart.observe.hoststate.agent.behaviour import read_behaviour
from blackstart.observe.hoststate.agent.clients import start_clients
from blackstart.observe.hoststate.agent.daemons import read_daemons, read_programs
from blackstart.observe.hoststate.agent.data import read_databases, read_directories
from blackstart.observe.hoststate.agent.deferred import read_deferred_jobs
from blackstart.observe.hoststate.agent.jobs import Json
from blackstart.observe.hoststate.agent.network_mounts import read_network_mounts
from blackstart.observe.hoststate.agent.request_plan import read_answers
from blackstart.observe.hoststate.agent.services import RunningServices
from blackstart.observe.hoststate.agent.shares import read_kernel_exports
from blackstart.observe.hoststate.agent.sockets import read_sockets


def read(request: Json) -> Json:
    """Return the parts of the host's state that the shell script does not read."""
    services = RunningServices(request)
    shares = read_kernel_exports()
    for found in services.configured.values():
        shares |= found.get("shares", {})
    began = time.monotonic()
    wait_for_clients = start_clients(services)
    answers, databases = read_answers(services), read_databases(services)
    daemons = read_daemons(services)
    requests = began, time.monotonic()
    return {
        "containers": {
            key: {
                name: it[name]
                for name in ("engine", "name", "image", "published", "one_off", "on_demand")
            }
            | {"health": it["health"], "user": it["user"], "id": it["id"][:12]}
            | {"restart": it["restart"], "compose_edit": it["compose_edit"]}
            | {"addresses": [*it["addresses"]], "peers": it["peers"]}
            for key, it in services.containers.items()
        },
        "answers": answers,
        "shares": {name: it["access"] for name, it in shares.items()},
        "databases": databases,
        "directories": read_directories(services),
        "network_mounts": read_network_mounts(services),
        "daemons": daemons,
        "programs": read_programs(services),
        "jobs": read_deferred_jobs(services),
        "sockets": read_sockets(services),
        "admins": read_admins(),
        "behaviour": read_behaviour(services, requests),
        "clients": wait_for_clients(),
        "gaps": services.gaps,
        "failures": services.failures,
    }
