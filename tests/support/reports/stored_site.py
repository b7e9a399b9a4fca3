"""Write the stored drills of a small site, whose hosts are judged by the real comparison."""

import json
from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path
from typing import Any

from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.safety.journal import DrillJournal
from blackstart.loader.inventory import parse
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.verdict import Judgement, worst
from blackstart.observe.hoststate.model import HostState
from blackstart.reports.drill.summary import write_summary
from tests.support.reports.drill_directory import WALL, ScriptedClock
from tests.support.states.came_back import judge_host

TEXT = """
site: home
domain: home.test
nodes:
  app:
    address: 192.0.2.10
    may_break: {cpu-load: {until: 2099-01-01}, disk-fill: {until: 2020-01-01}}
  nas: {address: 192.0.2.20}
"""
INVENTORY = parse(TEXT, "site.yaml")
TODAY = date(2026, 6, 1)
DAY_S = 86400
States = dict[str, dict[str, Any]]


def lasting(seconds: float, **values: Any) -> FaultStrength:
    """Return the strength of a NAS outage."""
    defaults = {"duration": 20.0, "protocols": ("nfs",)}
    return FaultStrength(values=defaults | {"duration": seconds, **values}, defaults=defaults)


def host(address: str, *units: str, **parts: Any) -> dict[str, Any]:
    running = {"active": "active", "sub": "running", "file": "enabled", "age_s": 9000}
    names = (f"{name}.service" for name in (*units, "ssh", "systemd-journald"))
    values = {
        "system": {"kernel": "6.1", "boot_id": "1"},
        "units": {"state": "running", "age_s": 9999, "units": {n: dict(running) for n in names}},
        "addresses": {f"{address}/24": {"name": "eth0"}},
        "containers": {},
        "edited": [],
        **parts,
    }
    return {part: {"value": value, "source": "test"} for part, value in values.items()}


def site_states() -> States:
    """Return two hosts: ledger uses NFS and music SMB, and shop is a client of PostgreSQL."""
    connection = {"peer": "postgresql.service", "address": "127.0.0.1", "port": 5432}
    remote = {"address": "192.0.2.10", "port": 5432}
    web = {
        "name": "blog-web-1",
        "image": "web",
        "image_id": "a1",
        "status": "running",
        "age_s": 999,
    }
    return {
        "app": host(
            "192.0.2.10",
            *("ledger", "music", "postgresql", "shop"),
            containers={"blog/web": web},
            ports={"listeners": {"5432/tcp": {"unit": "postgresql.service"}}},
            mounts={
                "/mnt/books": {"source": "192.0.2.20:/books", "type": "nfs4"},
                "/mnt/music": {"source": "//nas.lan/music", "type": "cifs"},
            },
            directories={
                name: {"owner": f"{name}.service", "role": "data", "path": path}
                | {"kind": "directory", "files": 50, "bytes": 5000}
                for name, path in (("ledger", "/mnt/books/2026"), ("music", "/mnt/music"))
            },
            behaviour={
                "now": 9999,
                "services": {
                    "shop.service": {"start": 9, "version": "v1", "connections": {"db": connection}}
                },
            },
        ),
        "nas": host(
            "192.0.2.20",
            *("nfs-server", "report"),
            behaviour={
                "now": 9999,
                "services": {"report.service": {"start": 9, "connections": {"db": remote}}},
            },
        ),
    }


def failing(*units: str) -> Callable[[States], None]:
    """Return a change in which these units of app have failed."""

    def change(states: States) -> None:
        for name in units:
            unit = states["app"]["units"]["value"]["units"][f"{name}.service"]
            unit |= {"active": "failed", "sub": "failed"}

    return change


@dataclass
class StoredSite:
    """Writes one drill a day into ``drills``, each beginning with ``states``."""

    drills: Path
    states: States = field(default_factory=site_states)
    count: int = 0

    def nas_outage(self, seconds: float, **more: Any) -> str:
        more.setdefault("values", lasting(seconds))
        changes = {"changes": [{"kind": "stop-unit", "unit": "nfs-server.service"}]}
        return self.drill("test_nas_stops[nas]", "nas-stop", "nas", parameters=changes, **more)

    def break_service(self, fault: str, name: str, kind: str = "unit", **more: Any) -> str:
        service = {"service": {"name": name, "kind": kind}}
        return self.drill(f"test_{fault}[app-{name}]", fault, "app", parameters=service, **more)

    def drill(
        self,
        scenario: str,
        fault: str,
        target: str,
        *,
        parameters: Mapping[str, Any] | None = None,
        values: FaultStrength | None = None,
        change: Callable[[States], object] = lambda _: None,
        back_s: Mapping[str, float] | None = None,
        extra: tuple[Judgement, ...] = (),
        begin: Mapping[str, Any] | None = None,
        more_steps: tuple[tuple[str, Mapping[str, Any]], ...] = (),
    ) -> str:
        """Write a drill and return its id. ``back_s`` has the outages of the target's services."""
        self.count += 1
        directory = self.drills / f"{self.count:04d}-{fault}"
        clock = ScriptedClock(wall_began=WALL + DAY_S * self.count)
        before = deepcopy(self.states)
        for state in before.values():
            state["taken_at"] = int(clock.wall())
        after = deepcopy(before)
        change(after)
        judgements, tables = list(extra), []
        for name in before:
            record = HostStatesAroundFault(
                *(HostState.model_validate(own[name]) for own in (before, after))
            )
            own, table = judge_host(INVENTORY, name, record, TODAY)
            judgements += own
            tables.append(table.model_dump(mode="json"))
        outages = tuple(
            ServiceOutage(service=name, down_s=0, lower_s=seconds, upper_s=seconds)
            for name, seconds in (back_s or {}).items()
        )
        timed = [
            HostOutages(host=name, budget_s=60, services=outages if name == target else ())
            for name in before
        ]
        named = {"fault": fault, "target": target}
        plan = {**named, "reversibility": "reversible", "blast_radius": [target], "rescue": []}
        subjects = [subject.model_dump() for subject in subjects_of(INVENTORY)]
        about = {"scenario": scenario, "site": "home", "targets": [target], "subjects": subjects}
        steps = [
            ("drill.begin", {**about, "fault": fault, "budget_s": 60.0, **(begin or {})}),
            *([("fault.strength", values.model_dump(mode="json"))] if values else []),
            ("fault.planned", {"plan": plan | {"parameters": parameters or {}}}),
            ("fault.injected", named),
            ("fault.active", named),
            ("fault.held", {"withheld_s": 0.0}),
            ("fault.healed", {}),
            ("fault.closed", {**named, "how": "reverted"}),
            ("services.timed", {"hosts": [own.model_dump(mode="json") for own in timed]}),
            ("hosts.compared", {"hosts": tables}),
            *more_steps,
            *(("judgement", judgement.model_dump(mode="json")) for judgement in judgements),
            ("drill.end", {"verdict": worst(judgement.verdict for judgement in judgements)}),
        ]
        journal = DrillJournal(directory, clock)
        for step, data in steps:
            if step == "fault.healed":
                clock.sleep(60)
            journal.write(step, **data)
        journal.close()
        hosts = {name: {"before": before[name], "after": after[name]} for name in before}
        (directory / "host-states.json").write_text(json.dumps({"format": 3, "hosts": hosts}))
        write_summary(directory)
        return directory.name
