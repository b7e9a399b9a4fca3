"""``rehearse`` compares the data of an undeclared service in a real guest with that of its backup.

One hypervisor of the rack is enough, without a virtual machine; only its image must be built.
"""

import shlex
import time
from collections.abc import Iterator

import pytest

from tests.support.machines.running_site import NODE, running_site
from tests.support.rack.upgrade_runner import SETUP_S, Bench, bench

OPEN = "import sqlite3, time; db = sqlite3.connect('/var/lib/{}/data.db', isolation_level=None)"
UNIT = f"""\
[Service]
StateDirectory=%N
ExecStart=python3 -c "{OPEN.format("%N")}; db.execute('create table if not exists t (v)'); \\
    time.sleep(86400)"
[Install]
WantedBy=multi-user.target
"""

pytestmark = pytest.mark.topology(None)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    """Start a site whose guest ``app1`` has no ssh login, and runs a service with a database."""
    directory = tmp_path_factory.mktemp("data")
    with (
        running_site(directory, "maas", "app1") as running,
        bench(running.on, running.network, running.inventory, directory) as made,
    ):
        made.declare({"guests/app1/ssh": False, "guests/app1/may_break": {}})
        add_service(made, "ledger")
        yield made


def add_service(site: Bench, name: str) -> None:
    install = f"printf %s {shlex.quote(UNIT)} >/etc/systemd/system/{name}.service"
    wait = f"until [ -s /var/lib/{name}/data.db ]; do sleep 0.2; done"
    site.on("app1", f"{install} && systemctl enable --now {name} && {wait}", SETUP_S)


def set_rows(site: Bench, name: str, count: int) -> None:
    fill = f"'insert into t values (randomblob(200));' * {count}"
    script = f"{OPEN.format(name)}; db.executescript('begin; delete from t;' + {fill} + 'commit')"
    site.on("app1", f"python3 -c {shlex.quote(script)}", SETUP_S)


def back_up(site: Bench) -> None:
    site.on(NODE.name, "/usr/lib/blackstart-rack/backup-guests", SETUP_S)


def rehearse(site: Bench) -> tuple[int, str]:
    place = site.place()
    code, _ = site.typed("rehearse", "app1", "--arm", site.inventory.site, place=place)
    return code, " ".join((place / "terminal").read_text().split())


def test_backup_with_an_empty_database_fails(site: Bench) -> None:
    set_rows(site, "ledger", 0)
    back_up(site)
    set_rows(site, "ledger", 50)
    code, output = rehearse(site)
    assert code == 1
    assert "in the copy, ledger: /var/lib/ledger had the SQLite database" in output


def test_restore_test_passes_when_rows_and_a_service_were_added_after_the_backup(
    site: Bench,
) -> None:
    set_rows(site, "ledger", 100)
    back_up(site)
    set_rows(site, "ledger", 3000)
    time.sleep(5)  # the ages of a backup and of a unit are accurate only to a few seconds
    add_service(site, "diary")
    set_rows(site, "diary", 1000)
    code, output = rehearse(site)
    assert code == 0
    assert output.count("except what is newer") == 1
    assert "(diary.service)" in output
