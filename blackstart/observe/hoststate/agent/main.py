"""The agent's entry point."""

from __future__ import annotations

import time
from collections.abc import Callable

from blackstart.linux.dns_zones import ZoneRecord
from blackstart.observe.hoststate.agent.accounts import read_admins
from blackstart.observe.hoststate.agent.behaviour import read_behaviour
from blackstart.observe.hoststate.agent.boot_jobs import read_boot_jobs
from blackstart.observe.hoststate.agent.clients import start_clients
from blackstart.observe.hoststate.agent.daemons import read_daemons, read_programs
from blackstart.observe.hoststate.agent.data import read_databases, read_directories
from blackstart.observe.hoststate.agent.deferred import read_deferred_jobs
from blackstart.observe.hoststate.agent.ephemeral import add_ephemeral_databases
from blackstart.observe.hoststate.agent.jobs import Json, describe_error
from blackstart.observe.hoststate.agent.json_types import AgentRequest
from blackstart.observe.hoststate.agent.network_mounts import read_network_mounts
from blackstart.observe.hoststate.agent.pools import read_pool_branches
from blackstart.observe.hoststate.agent.request_plan import read_answers
from blackstart.observe.hoststate.agent.services import RunningServices
from blackstart.observe.hoststate.agent.shares import read_kernel_exports
from blackstart.observe.hoststate.agent.sockets import read_sockets
from blackstart.observe.hoststate.agent.stray_files import read_stray_files
from blackstart.observe.hoststate.agent.unsaved import read_unsaved_changes
from blackstart.observe.hoststate.agent.volumes import read_lost_volumes


def read(request: AgentRequest) -> Json:
    """Return the parts of the host's state that the shell script does not read.

    A topic whose reader raises is left out, and its error is listed in ``errors``.
    """
    services = RunningServices(request)
    errors: dict[str, str] = {}
    report: Json = {}

    def add(topic: str, reader: Callable[[RunningServices], object]) -> None:
        try:
            report[topic] = reader(services)
        except Exception as error:
            errors[topic] = f"the reader failed: {type(error).__name__}: {describe_error(error)}"

    add("containers", _read_containers)
    add("shares", _read_shares)
    add("maas_records", _read_maas_records)
    began = time.monotonic()
    wait_for_clients = start_clients(services)
    add("answers", read_answers)
    add("databases", read_databases)
    add("daemons", read_daemons)
    requests = began, time.monotonic()
    add("directories", read_directories)
    add_ephemeral_databases(services, report)
    add("lost_volumes", read_lost_volumes)
    add("network_mounts", read_network_mounts)
    add("pool_branches", lambda _: read_pool_branches(services.timeout_s))
    add("stray_files", read_stray_files)
    add("programs", read_programs)
    add("jobs", read_deferred_jobs)
    add("boot_jobs", read_boot_jobs)
    add("sockets", read_sockets)
    add("admins", lambda _: read_admins())
    add("behaviour", lambda _: read_behaviour(services, requests))
    if not request["omit_unsaved"]:
        add("unsaved", lambda _: read_unsaved_changes(services, report.get("behaviour", {})))
    add("clients", lambda _: wait_for_clients())
    return report | {"errors": errors, "gaps": services.gaps, "failures": services.failures}


def _read_containers(services: RunningServices) -> Json:
    return {
        key: {
            "engine": container["engine"],
            "name": container["name"],
            "image": container["image"],
            "published": container["published"],
            "peers": container["peers"],
            "one_off": container["one_off"],
            "on_demand": container["on_demand"],
            "health": container["health"],
            "user": container["user"],
            "restart": container["restart"],
            "addresses": [*container["addresses"]],
            "fixed_addresses": container["fixed_addresses"],
            "contested_addresses": container["contested_addresses"],
            "id": container["id"][:12],
            "image_id": container["image_id"],
        }
        for key, container in services.containers.items()
    }


def _read_maas_records(services: RunningServices) -> list[ZoneRecord]:
    configurations = services.configured.values()
    return [record for own in configurations for record in own.get("maas_records", ())]


def _read_shares(services: RunningServices) -> Json:
    shares = read_kernel_exports()
    for configuration in services.configured.values():
        shares |= configuration.get("shares", {})
    return {name: share["access"] for name, share in shares.items()}
