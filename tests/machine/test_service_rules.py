"""The general rules for services, with their real scripts on a real systemd.

All services start healthy. Each then drifts in one way, and the host is read once.
"""

import os
import shutil
import time

import pytest

from blackstart.drivers.sections import run
from blackstart.observe.collect.host.boot import SECTIONS, parse_boot_facts
from blackstart.observe.collect.host.services import STARTUP_S
from tests.support.checks.host_boots import answers
from tests.support.machines.machine import machine

pytestmark = pytest.mark.integration

UNITS = "/etc/systemd/system"
NAMES = ("refused", "unit_needs", "unit_loading", "changed_services")
SLEEP = "ExecStart=/bin/sleep infinity"
PYTHON = "/usr/bin/python3"
FILES = """
cd /var; mkdir -p app/lib app/data app/closed app/gone log/web
for name in mode crlf wrapped unparsable renewed; do
    printf '#!/bin/sh\\nexec sleep infinity\\n' >app/$name; chmod 755 app/$name
done
for name in imports:helper optional:os syntax:os settings:os comments:os; do
    printf 'import time, %s\\nCONFIG = "/var/app/%s-config.json"\\ntime.sleep(1e6)\\n' \\
        "${name#*:}" "${name%:*}" >"app/${name%:*}.py"
done
touch app/lib/helper.py app/env app/optional.env app/a.env app/gone/app.yaml
echo '{}' | tee app/settings-config.json >app/comments-config.json
cp /bin/sleep app/linked
mkdir -p spool/cron/crontabs; echo '@reboot /var/app/job >/dev/null' >spool/cron/crontabs/root
touch app/job
# Stand-ins for daemons: binaries whose "configuration" is a script that obeys the test option.
for name in dnsmasq nginx dhcpd; do cp /bin/dash app/$name; done
echo '[ "$1" = --test ] || exec sleep infinity' >app/dns.conf
echo '[ "$1" = -t ] || exec sleep infinity' >app/web.conf
printf '#!/bin/sh\\n[ $# -eq 0 ] || touch /var/app/started\\nexec sleep infinity\\n' >app/haproxy
chmod 755 app/haproxy
echo true >app/dhcpd.conf; echo 'sleep infinity; true' >app/serve
"""


def drop_in(name, *lines):
    text = "\\n".join(lines)
    return f"mkdir -p {UNITS}/{name}.service.d; printf '{text}\\n' >{UNITS}/{name}.service.d/9.conf"


def python(name):
    return (f"ExecStart={PYTHON} -B /var/app/{name}.py", "Environment=PYTHONPATH=/var/app/lib")


# Name: the lines of [Service], the drift, and what is reported.
NEEDS = {
    "user": ((SLEEP,), drop_in("user", "[Service]", "User=left"), ("user", "left")),
    "group": (
        (SLEEP,),
        drop_in("group", "[Service]", "SupplementaryGroups=root left"),
        ("group", "left"),
    ),
    "dynamic": ((SLEEP,), drop_in("dynamic", "[Service]", "User=left", "DynamicUser=yes"), None),
    "env": ((SLEEP, "EnvironmentFile=/var/app/env"), "rm env", ("file", "/var/app/env")),
    "optional": ((SLEEP, "EnvironmentFile=-/var/app/optional.env"), "rm optional.env", None),
    "each@a": (
        (SLEEP, "EnvironmentFile=/var/app/%i.env"),
        "rm a.env",
        ("file", "/var/app/a.env"),
    ),
    "reset": (
        (SLEEP, "EnvironmentFile=/var/app/env"),
        drop_in("reset", "[Service]", "EnvironmentFile="),
        None,
    ),
    "sandbox": (
        (SLEEP,),
        drop_in("sandbox", "[Service]", "ReadWritePaths=-/var/a \\\\", " /var/b"),
        ("directory", "/var/b"),
    ),
    "state": (
        (SLEEP,),
        drop_in("state", "[Service]", "StateDirectory=new", "WorkingDirectory=/var/lib/new"),
        None,
    ),
    "closed": (
        (SLEEP, "User=nobody", "WorkingDirectory=/var/app/closed"),
        "chmod 700 closed",
        ("access", "/var/app/closed"),
    ),
    "mode": (("ExecStart=/var/app/mode",), "chmod -x mode", ("mode", "/var/app/mode")),
    "crlf": (("ExecStart=/var/app/crlf",), "sed -i 's/$/\\r/' crlf", ("interpreter", "/bin/sh?")),
    "wrapped": (
        ("ExecStart=/var/app/wrapped",),
        "sed -i s/sleep/slep/ wrapped",
        ("program", "slep"),
    ),
    "unparsable": (
        ("ExecStart=/var/app/unparsable",),
        "sed -i '1a if true' unparsable",
        ("syntax", "/var/app/unparsable"),
    ),
    "renewed": (("ExecStart=/var/app/renewed",), "sed -i '1a umask 022' renewed", None),
    "linked": (
        ("ExecStart=/var/app/linked infinity",),
        "sed -i s/libc.so.6/libq.so.6/g linked",
        ("library", "libq.so.6"),
    ),
    "config": (
        ("ExecStart=/bin/sh -c 'exec sleep infinity' --config=/var/app/gone/app.yaml",),
        "rm gone/app.yaml",
        ("file", "/var/app/gone/app.yaml"),
    ),
    "cron": ((SLEEP,), "rm job", ("program", "/var/app/job")),
    "imports": (python("imports"), "rm lib/helper.py", ("module", "helper")),
    "wildcard": (
        python("imports"),
        drop_in("wildcard", "[Service]", "EnvironmentFile=-/var/app/*.env"),
        None,
    ),
    "tolerant": (
        python("optional"),
        "sed -i '1a try: import extra\\nexcept ImportError: pass' optional.py",
        None,
    ),
    "syntax": (python("syntax"), "echo 'def (' >>syntax.py", ("syntax", "/var/app/syntax.py")),
    "settings": (
        python("settings"),
        "echo '{\"a\": secret}' >settings-config.json",
        ("syntax", "/var/app/settings-config.json"),
    ),
    "comments": (python("comments"), "echo '{\"a\": [1,], /* b */}' >comments-config.json", None),
}
LOADING = {
    "second": ((SLEEP,), drop_in("second", "[Service]", SLEEP), ("invalid", "second.service")),
    "replaced": ((SLEEP,), drop_in("replaced", "[Service]", "ExecStart=", SLEEP), None),
    "unknown": ((SLEEP,), drop_in("unknown", "[Service]", "Restrat=always"), None),
    "masked": ((SLEEP,), f"ln -sf /dev/null {UNITS}/masked.service", ("masked", "masked.service")),
    "dependent": (
        (SLEEP,),
        drop_in("dependent", "[Unit]", "Requires=masked.service"),
        ("masked", "masked.service"),
    ),
    "wanting": ((SLEEP,), drop_in("wanting", "[Unit]", "Wants=masked.service"), None),
    "orphan": (
        (SLEEP,),
        drop_in("orphan", "[Unit]", "Requires=gone.service"),
        ("missing", "gone.service"),
    ),
}
CHECKED = {
    "dns": (
        ("ExecStart=/var/app/dnsmasq $CONFIG", "Environment=CONFIG=/var/app/dns.conf"),
        "echo 'echo warning: old option; echo bad option at line 3; exit 1' >dns.conf",
        "bad option at line 3",
    ),
    "web": (
        ("ExecStart=/var/app/nginx /var/app/web.conf",),
        "echo 'touch /var/app/written /run/written; echo x >/var/log/web/log' >web.conf",
        None,
    ),
    "maas-dhcpd": (
        ("ExecStart=/bin/sh -ec 'exec /var/app/dhcpd /var/app/serve -cf /var/app/dhcpd.conf'",),
        "echo 'echo banner; echo /etc/x line 1: unknown option; echo secret; exit 1' >dhcpd.conf",
        "/etc/x line 1: unknown option",
    ),
    "script": (("ExecStart=/var/app/haproxy",), ":", None),
}
EVERY = NEEDS | LOADING | CHECKED | {"untouched": ((SLEEP,), ":", None)}


def do(host, line):
    result = host.run("any", f"set -e; {line}", timeout_s=120)
    assert result.exit_code == 0, (line, result.stderr)


def read(host):
    sections = [it for it in SECTIONS if it.name in NAMES]
    said = run(host, "any", sections, timeout_s=240)
    assert "secret" not in str(said)
    return parse_boot_facts("a1", {**answers(), **said})


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    if not os.access(PYTHON, os.X_OK) or shutil.which("systemd-analyze") is None:
        pytest.skip("needs Debian's Python and systemd-analyze: apt install python3 systemd")
    with machine(tmp_path_factory.mktemp("rules") / "disk") as booted:
        do(booted, FILES)
        booted.program("dhcpd", '[ "$1 $2 $3" = "-t -4 -cf" ] && . "$4"')
        for name, (lines, _, _) in EVERY.items():
            file = booted.disk / "units" / f"{name.replace('@a', '@')}.service"
            file.write_text("\n".join(["[Service]", "Type=exec", *lines, ""]))
        do(booted, f"systemctl daemon-reload; systemctl start {' '.join(EVERY)}")
        yield booted


@pytest.fixture(scope="module")
def readings(host):
    """Return the facts before and after all drifts."""
    before = read(host)
    time.sleep(STARTUP_S)
    do(host, "; ".join(["cd /var/app", *(drift for _, drift, _ in EVERY.values())]))
    return before, read(host)


def test_healthy_host_has_no_service_configuration_problems(readings):
    facts = readings[0]
    assert (facts.config_errors.value, facts.unchecked_configs.value) == ({}, {})
    assert (facts.missing_service_dependencies.value, facts.rejected_units.value) == ((), ())
    assert facts.services_changed_since_start.value == ()


def expected(cases):
    return {f"{name}.service": result for name, (_, _, result) in cases.items() if result}


def test_missing_prerequisites_of_services_are_reported_once_per_unit(readings):
    found = sorted(
        (it.unit, (it.kind, it.name)) for it in readings[1].missing_service_dependencies.value
    )
    assert len(found) == len(dict(found))
    assert dict(found) == expected(NEEDS)


def test_units_that_systemd_rejects_are_reported_with_the_cause(readings):
    found = {it.unit: (it.reason, it.culprit) for it in readings[1].rejected_units.value}
    assert found == expected(LOADING)


def test_config_validators_run_with_the_arguments_from_the_service_unit(readings):
    assert (readings[1].config_errors.value, readings[1].unchecked_configs.value) == (
        expected(CHECKED),
        {},
    )


def test_config_validators_write_nothing_and_start_no_daemon(host, readings):
    written = "/var/app/written /run/written /var/log/web/log /var/app/started"
    assert host.run("any", f"ls -d {written}", timeout_s=30).stdout == ""


def test_services_whose_files_changed_after_startup_are_listed(readings):
    found = {it.unit: it.files for it in readings[1].services_changed_since_start.value}
    assert found["renewed.service"] == ("/var/app/renewed",)
    assert found["dns.service"] == ("/var/app/dns.conf",)
    assert found["comments.service"] == ("/var/app/comments-config.json",)
    assert found["replaced.service"] == (f"{UNITS}/replaced.service.d/9.conf",)
    assert "untouched.service" not in found


def test_rescue_target_as_the_default_boot_target_is_reported(host, readings):
    host.unit("rescue.target", "[Unit]")
    do(host, "systemctl set-default rescue.target")
    (section,) = (it for it in SECTIONS if it.name == "unit_loading")
    facts = parse_boot_facts("a1", {**answers(), **run(host, "any", [section], timeout_s=60)})
    found = [it.culprit for it in facts.rejected_units.value if it.reason == "target"]
    assert found == ["rescue.target"]


def test_restarted_service_is_no_longer_listed_as_changed_since_startup(host, readings):
    do(host, "systemctl restart renewed")
    (section,) = (it for it in SECTIONS if it.name == "changed_services")
    facts = parse_boot_facts("a1", {**answers(), **run(host, "any", [section], timeout_s=60)})
    units = {it.unit for it in facts.services_changed_since_start.value}
    assert "dns.service" in units
    assert "renewed.service" not in units


def test_file_that_a_service_has_written_itself_is_not_listed_as_a_change(host, readings):
    def changed_units(author):
        do(host, drop_in("untouched", f"# Written by {author}"))
        (section,) = (it for it in SECTIONS if it.name == "changed_services")
        facts = parse_boot_facts("a1", {**answers(), **run(host, "any", [section], timeout_s=60)})
        return {it.unit for it in facts.services_changed_since_start.value}

    assert "untouched.service" in changed_units("hand")
    assert "untouched.service" not in changed_units("sleep")


def test_cycle_through_a_boot_target_counts_only_for_units_that_the_boot_starts(host, readings):
    def cycles():
        (section,) = (it for it in SECTIONS if it.name == "unit_loading")
        facts = parse_boot_facts("a1", {**answers(), **run(host, "any", [section], timeout_s=60)})
        return [it.unit for it in facts.rejected_units.value if it.reason == "cycle"]

    alone = ("[Unit]", "DefaultDependencies=no")
    host.unit("early.target", *alone)
    host.unit("boot.target", *alone, "Requires=early.target")
    host.unit("web.service", *alone, "Requires=early.target", "[Service]", SLEEP)
    do(host, "systemctl set-default boot.target; systemctl start early.target web")
    order = ("[Unit]", "After=early.target", "Before=early.target")
    do(host, drop_in("web", *order))
    assert cycles() == []
    do(host, f"mkdir {UNITS}/boot.target.wants; ln -s ../web.service {UNITS}/boot.target.wants/")
    assert "web.service" in cycles()
