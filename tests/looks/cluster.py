"""Shows the product a cluster that is well but for what a case says.

The healthy one is ``tests/sites/two-nodes``. A file of ``clusters`` has cases by what they are:

==============  ==============================================================================
check           the check that is asked, and its target
right           pass, fail, unproven; a check that does not apply counts as pass
says            words that the answer must have; none without it
there           paths that are on the nodes
inventory       entries that its owner has written otherwise
pve1, pve2      further sections of the node's ``.look`` file
any other key   an answer of the Proxmox VE API, by path: entries that are other, ``null`` for one
                that is gone. Items of a list are known by their first key. ``PATH =`` replaces all
==============  ==============================================================================
"""

import shutil
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from blackstart.errors import Found, Rejected, Unproven
from blackstart.model.hypervisors.guest_volumes import volumes_opened_at_start
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.builder import boot_inputs
from tests.support.checks.check_runner import CHECKS, call, checks_in
from tests.support.sites import site_loader

BASE = site_loader.HERE / "two-nodes"
NODES = ("pve1", "pve2")
ASKED = ("what", "check", "right", "says", "there", "inventory", *NODES)
KINDS = ("guest", "node_or_guest", "hypervisor", "machine", "host")


@dataclass(frozen=True)
class Case:
    """One cluster, the check that is asked, and the right answer."""

    what: str
    given: Mapping[str, Any]

    def answer(self) -> tuple[str, str]:
        """The verdict, and what was said."""
        name, _, target = self.given["check"].partition(" ")
        found = _checks()[name]
        with tempfile.TemporaryDirectory() as top:
            site = Path(top, "site")
            shutil.copytree(BASE, site)
            self._write(site)
            with site_loader.connect(site) as drivers:
                known = {
                    "inventory": drivers.inventory,
                    "facts": drivers.facts(),
                    "host_boot_facts": drivers.host_boots(),
                    "hypervisor_and_bmc_facts": drivers.readiness(),
                }
        known |= {
            "proxmox": known["hypervisor_and_bmc_facts"].proxmox,
            **dict.fromkeys(KINDS, target),
        }
        known["boot_graph"] = boot_graph(
            boot_inputs(
                *(known[key] for key in ("inventory", "facts", "host_boot_facts", "proxmox"))
            )
        )
        try:
            call(found, known)
        except Found as error:
            return "fail", str(error)
        except Unproven as error:
            return "unproven", str(error)
        except pytest.skip.Exception as error:
            return "pass", f"does not apply: {error.msg}"
        return "pass", ""

    def _write(self, site: Path) -> None:
        """The healthy site's files, changed."""
        inventory = site / "inventory.yaml"
        written = _other(_read(inventory), self.given.get("inventory", {}))
        inventory.write_text(yaml.dump(written, Dumper=yaml.CSafeDumper))
        answers = _read(site / "proxmox.yaml")
        healthy = site_loader.Api(
            site / "proxmox.yaml",
            site_loader.COMMON / "cluster.yaml",
            site_loader.COMMON / "proxmox.yaml",
        )
        changed = {}
        for key, change in self.given.items():
            path, replaced, _ = key.partition(" =")
            if key not in ASKED:
                changed[path] = change if replaced else _other(_asked(healthy, path), change)
        # The first path that fits is the answer.
        answers = changed | {key: it for key, it in answers.items() if key not in changed}
        text = yaml.dump(answers, Dumper=yaml.CSafeDumper, sort_keys=False)
        (site / "proxmox.yaml").write_text(text)
        there = self.given.get("there", ())
        configurations = [it for path, it in answers.items() if "/config" in path]
        paths = {it.volid for config in configurations for it in _opened(config) if it.is_path}
        for node in NODES:
            with (site / f"{node}.look").open("a") as look:
                look.write("== paths\n")
                look.writelines(f"{'yes' if it in there else 'no'} {it}\n" for it in sorted(paths))
                look.write(self.given.get(node, ""))


@cache
def _checks() -> Mapping[str, Any]:
    files = sorted(path.stem for path in CHECKS.glob("test_*.py"))
    return checks_in(*files)


def _read(path: Path) -> Any:
    return yaml.load(path.read_text(), yaml.CSafeLoader)


def _asked(api: site_loader.Api, path: str) -> Any:
    try:
        return api.get(path)
    except Rejected:
        return None


def _opened(config: Any) -> Iterator[Any]:
    if isinstance(config, dict):
        yield from volumes_opened_at_start({key: str(value) for key, value in config.items()})


def _other(healthy: Any, change: Any) -> Any:
    """What is healthy, but for a change."""
    if isinstance(healthy, dict) and isinstance(change, dict):
        merged = {**healthy, **{key: _other(healthy.get(key), it) for key, it in change.items()}}
        return {key: it for key, it in merged.items() if it is not None}
    if isinstance(healthy, list) and isinstance(change, list):
        left = list(healthy)
        for item in change:
            key = next(iter(item))
            same = [it for it in left if it.get(key) == item[key]]
            left = [it for it in left if it not in same]
            if item != {key: item[key]}:
                left.append(_other(same[0] if same else {}, item))
        return left
    return change


def cases(path: Path) -> Iterator[Case]:
    """Those of a file."""
    for what, given in _read(path).items():
        yield Case(what, given)
