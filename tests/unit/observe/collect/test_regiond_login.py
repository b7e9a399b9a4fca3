"""The test of the database login in MAAS's regiond.conf, against a stand-in for PostgreSQL."""

import os
import sys
import time
from pathlib import Path

import pytest

from blackstart.drivers.sections import ShellScriptFile
from blackstart.observe.collect.host import config_tests, unit_settings
from blackstart.observe.collect.host.config_tests import parse_rejected_configs
from tests.support.hosts.local_runner import LocalRunner

UNIT = "maas-regiond.service"
# The script imports these two modules of the host's Python.
MODULES = {
    "psycopg2": """
class Error(Exception): pass
def connect(*, host, port, dbname, user, password, connect_timeout):
    if (host, port, dbname, user, password) != ("db", 5432, "maasdb", "maas", "right"):
        raise Error(f'FATAL:  password authentication failed for user "{user}"')
    return open("/dev/null")
""",
    "yaml": """
from ruamel.yaml import YAML, YAMLError
safe_load = YAML(typ="safe", pure=True).load
""",
}


def rejection(top: Path, conf: str, *, edited: bool = True) -> str | None:
    """Run the checker for regiond's unit, and return the reason why it rejects ``conf``."""
    for name, source in MODULES.items():
        (top / f"{name}.py").write_text(source)
    (top / "regiond.conf").write_text(conf)
    started = top / f"invocation:{UNIT}"
    started.touch()
    os.utime(started, (time.time() + (-60 if edited else 60),) * 2)
    shell = config_tests.shell_functions("dns")
    shell += ShellScriptFile(config_tests.__file__)("units", DAEMONS=config_tests.DAEMONS)
    settings = Path(unit_settings.__file__).with_suffix(".sh").read_text()
    helpers = settings[settings.index("has() {") : settings.index("each_service() {")]
    script = f"""{helpers}{shell}
nl='\n'; IFS=$nl; set -f; unit={UNIT} own_uid=0 search=$PATH program=/usr/sbin/regiond
variables=PYTHONPATH={top}$nl; choose_isolation() {{ :; }}; by_script 3>&1 | cat"""
    for old, new in {
        "/etc/maas/": f"{top}/",
        "/run/systemd/units/": f"{top}/",
        "/usr/bin/python3": sys.executable,
        "@SECONDS@": "60",
    }.items():
        script = script.replace(old, new)
    output = LocalRunner().run("here", script, timeout_s=90).stdout
    assert "s3cret" not in output
    found = parse_rejected_configs(tuple(output.replace(f"{top}/", "").splitlines()))
    return found.get(UNIT)


@pytest.mark.parametrize(
    ("conf", "expected"),
    [
        ("database_host: db\ndatabase_pass: right\n", None),
        ("vault_url: https://192.0.2.9\n", None),
        (
            "database_host: db\ndatabase_pass: s3cret\n",
            'regiond.conf: FATAL: password authentication failed for user "maas"',
        ),
        ("database_pass: 's3cret\n", "regiond.conf is not valid YAML"),
    ],
    ids=["right-password", "vault", "wrong-password", "invalid-yaml"],
)
def test_edited_login_is_tested(tmp_path: Path, conf: str, expected: str | None) -> None:
    assert rejection(tmp_path, conf) == expected


def test_login_that_regiond_started_with_is_not_tested(tmp_path: Path) -> None:
    assert rejection(tmp_path, "database_pass: s3cret\n", edited=False) is None
