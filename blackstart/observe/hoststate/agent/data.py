"""Read the databases and directories of every service and container."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from blackstart.linux.databases import queryable_engine
from blackstart.observe.hoststate.agent.databases import read_server
from blackstart.observe.hoststate.agent.directories import (
    MOST_PER_OWNER,
    WORKING_DIRECTORY,
    ProcessPathReader,
    is_owner_with_data,
    used_paths,
    volume_paths,
)
from blackstart.observe.hoststate.agent.jobs import READ_HANGS, TIMED_OUT, Job, Json, run_jobs
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of
from blackstart.observe.hoststate.agent.services import RunningServices
from blackstart.observe.hoststate.agent.shares import read_kernel_exports


def read_databases(services: RunningServices) -> Json:
    """Return each database server with the sizes of its databases."""
    jobs: dict[str, Job] = {}
    servers: dict[str, Json] = {}
    for owner, processes in services.owners.items():
        pids = {it.pid for it in processes if queryable_engine(it.name)}
        for process in (it for it in processes if it.pid in pids and it.parent not in pids):
            engine = queryable_engine(process.name)
            key = f"{owner} {engine}"
            own = [it for it in services.endpoints if it.process is process and "tcp" in it.inner]
            container = services.container_of(owner)
            inside = [*container["addresses"]] if container else []
            disposable = container["disposable"] if container else ()
            address = inside[0] if inside else own[0].address if own else ""
            excluded = {it.port for it in own} & {*services.request["exclude_ports"]}
            is_locked = key in services.request["hold"]
            servers[key] = {"owner": owner, "engine": engine}
            servers[key]["path"] = process.link("cwd")
            servers[key]["refused"] = is_locked
            may_connect = services.request["requests"] and not (is_locked or excluded)
            if any(is_below(process.link("cwd"), it) for it in services.request["exclude_paths"]):
                servers[key]["skipped"] = "compare.exclude_paths"
            elif any(is_below(process.link("cwd"), mount) for mount in disposable):
                servers[key]["skipped"] = "its data is in an emptyDir"
            elif reason := services.disks.reason_to_spare(
                mount_at(process.link("cwd"), mounts_of(process.pid))
            ):
                servers[key]["skipped"] = reason
            else:
                jobs[key] = partial(read_server, process, address, may_connect=may_connect)
    results = run_jobs(jobs, 3 * services.timeout_s)
    return {key: it | results.get(key, {}) for key, it in servers.items()}


def _wanted_paths(services: RunningServices) -> Iterator[Json]:
    """Yield each path to read with its ``owner``, ``role`` and ``pid``."""
    for name, share in read_kernel_exports().items():
        role = name.partition(" to ")[0]
        yield {"owner": "nfs-server.service", "role": role, "path": share["path"], "pid": 1}
    for owner, processes in services.owners.items():
        container = services.container_of(owner)
        if not container and not is_owner_with_data(owner):
            continue
        found, first = services.configured.get(owner, {}), processes[0].pid
        volumes = container["volumes"] if container else {}
        disposable = container["disposable"] if container else ()
        earlier = services.request["paths"].get(owner, {})
        mounted = volume_paths(volumes, mounts_of(first), earlier) if volumes else []
        paths = [{**it, "pid": first} for it in mounted]
        named = [(name, it["path"], first) for name, it in found.get("shares", {}).items()]
        named += [(f"web root {it}", it, first) for it in found.get("roots", ())]
        for role, path, pid in (*named, *used_paths(processes, services.disks)):
            covered = (*volumes, *(it["path"] for it in paths))
            inferred = role.startswith(("open files", "state in", "setting"))
            known = any(is_below(path, it) if inferred else path == it for it in covered)
            inside = any(is_below(path, mount) for mount in (*volumes, *disposable))
            if path.startswith("/") and not (known or inside or re.search(r"[$%]", path)):
                paths.append({"role": role, "path": path, "pid": pid})
        # A web server's first process is root, and leaves the requests to its children.
        workers = [
            it.pid for it in processes if it.parent == first and it.name == processes[0].name
        ]
        for item in paths:
            if workers and item["role"].startswith("web root "):
                item["worker"] = workers[-1]
        paths = paths[: MOST_PER_OWNER + len(mounted)]
        # A directory that the service has stopped using, or has not opened yet, is still read.
        roles = {it["role"] for it in paths}
        paths += [
            {"role": role, "path": path, "pid": first, "unused": True}
            for role, path in earlier.items()
            if role not in roles and not role.startswith(WORKING_DIRECTORY)
        ]
        yield from ({"owner": owner, **it} for it in paths)


def read_directories(services: RunningServices) -> Json:
    """Return what each owner sees at each of its paths."""
    wanted = {f"{it['owner']} {it['role']}": it for it in _wanted_paths(services)}
    found = _read_paths(services, wanted)
    linked = _linked_paths(wanted, found)
    moved = {key: it for key, it in linked.items() if it["path"] != wanted.get(key, {}).get("path")}
    found |= _read_paths(services, moved)
    earlier, directories = services.request["paths"], {}
    for key, item in (wanted | linked).items():
        # An argument that only looks like a path may be a secret, so it does not leave the host.
        if found[key].get("kind") != "missing" or item["role"] in earlier.get(item["owner"], ()):
            fields = (item | found[key]).items()
            internal = ("pid", "worker", "links")
            directories[key] = {name: it for name, it in fields if name not in internal}
    return directories


def _linked_paths(wanted: Mapping[str, Json], found: Mapping[str, Json]) -> dict[str, Json]:
    """Return the paths at which the directories of services continue, unless they are read anyway.

    A container has nothing but its volumes, and the mounts inside those are among ``wanted``.
    """
    used = {key: it for key, it in wanted.items() if not it.get("unused")}
    known = {(it["owner"], it["path"]) for it in used.values()}
    return {
        f"{it['owner']} {role}": {
            "owner": it["owner"],
            "role": role,
            "path": path,
            "pid": it["pid"],
        }
        for key, it in used.items()
        for role, path in found[key].get("links", {}).items()
        if not it["owner"].startswith("container ") and (it["owner"], path) not in known
    }


def _read_paths(services: RunningServices, wanted: Mapping[str, Json]) -> dict[str, Json]:
    """Read each path in the view of its process; one on a network mount gets its own job."""

    def job(keys: Sequence[str], *, remote: bool) -> Job:
        pid, excluded = wanted[keys[0]]["pid"], services.request["exclude_paths"]
        paths = {wanted[key]["role"]: wanted[key] for key in keys}
        return partial(ProcessPathReader(pid, services.disks, excluded).read, paths, remote=remote)

    groups: dict[str, list[str]] = {}
    for key, item in wanted.items():
        # Entering a working directory can hang like any read, so each has a job of its own.
        alone = item["role"].startswith(WORKING_DIRECTORY)
        groups.setdefault(key if alone else f"{item['owner']} {item['pid']}", []).append(key)
    jobs = {name: job(keys, remote=False) for name, keys in groups.items()}
    results = run_jobs(jobs, 3 * services.timeout_s)
    found = {
        key: results[name].get(wanted[key]["role"]) or _failure(results[name])
        for name, keys in groups.items()
        for key in keys
    }
    jobs = {key: job([key], remote=True) for key, it in found.items() if it.get("remote")}
    for key, result in run_jobs(jobs, services.timeout_s).items():
        found[key] = result.get(wanted[key]["role"]) or _failure(result) | {"is_remote": True}
    return found


def _failure(result: Json) -> Json:
    reason = result["failed"]
    if reason == TIMED_OUT:
        return {"error": READ_HANGS}
    return {"error": reason.lower()} if "tale" in reason else {"skipped": reason.lower()}
