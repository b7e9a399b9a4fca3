"""Fixtures for tests that judge an edited copy of a healthy site."""

import shutil
from contextlib import contextmanager
from datetime import date

import pytest
import yaml

from blackstart.connect import wiring
from blackstart.loader.inventory import load
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import FINDINGS, decide
from blackstart.verify.verification.preconditions import PROBLEMS, precondition_findings
from tests.support.checks.check_runner import CHECKS
from tests.support.common.installed_plugins import NO_AUTOLOAD, InstalledPlugins
from tests.support.sites import site_loader


@pytest.fixture
def before_reboot(tmp_path, monkeypatch):
    """Return a function that runs every check and precondition, and decides on ``before``.

    The function edits a copy of ``site``. ``api`` and ``inventory`` replace top-level keys of
    those files, ``sections`` adds output to every host, ``host_sections`` adds it to the named
    hosts, and ``facts`` replaces fields of the site's facts.
    """

    def run(
        *,
        site="ceph",
        api=None,
        sections=None,
        host_sections=None,
        inventory=None,
        facts=None,
        before="reboot:pve1",
        checks=CHECKS,
    ):
        path, findings = tmp_path / "site", tmp_path / "findings.json"
        shutil.copytree(site_loader.HERE / site, path, dirs_exist_ok=True)
        for name, changes in {"proxmox.yaml": api or {}, "inventory.yaml": inventory or {}}.items():
            document = yaml.load((path / name).read_text(), yaml.CSafeLoader)
            # The changes come first, because the first pattern that matches a path answers it.
            (path / name).write_text(yaml.safe_dump(changes | document | changes, sort_keys=False))
        for file in path.glob("*.look"):
            own = (sections or {}) | (host_sections or {}).get(file.stem, {})
            added = (f"== {name}\n{text}\n" for name, text in own.items())
            file.write_text(file.read_text() + "".join(added))

        @contextmanager
        def connect(*_, **__):
            with site_loader.connect(path) as connected:
                collect = connected.facts
                connected.facts = lambda *a, **k: collect(*a, **k).model_copy(update=facts or {})
                yield connected

        monkeypatch.setattr(wiring, "connect", connect)
        declared = load(path / "inventory.yaml")
        operation = parse_act(before, declared)
        arguments = [str(checks), f"--inventory={path}/inventory.yaml", f"--findings={findings}"]
        problems = tmp_path / "problems.json"
        arguments += ["-pblackstart.plugin.preconditions", f"--preconditions={problems}"]
        arguments.append(f"--preconditions-of={operation}")
        for file in (findings, problems):
            file.unlink(missing_ok=True)
        arguments += ["-q", "--tb=no", "--assert=plain", "--together", "--capture=no", NO_AUTOLOAD]
        arguments += ["-pno:cacheprovider", "-pno:logging", "-pno:unraisableexception"]
        pytest.main(arguments, plugins=[InstalledPlugins()])
        checked = FINDINGS.validate_json(findings.read_bytes())
        unmet = PROBLEMS.validate_json(problems.read_bytes())
        found = (*checked, *precondition_findings(unmet, operation, declared, checked))
        return decide(found, operation, declared, date.min)

    return run
