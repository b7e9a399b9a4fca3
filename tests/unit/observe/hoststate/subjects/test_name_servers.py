"""A host that comes back with other name servers gets a warning."""

import subprocess

import pytest

from blackstart.observe.hoststate.subjects.clients import NAME_SERVERS
from tests.support.states.subject_cases import case, parse, table, warning

ROUTER, PI_HOLE, ADVERTISED = "192.0.2.1", "192.0.2.53", "2001:db8::1"
STUB = "nameserver 127.0.0.53\noptions edns0\n"


@pytest.mark.parametrize(
    ("own", "resolved", "expected"),
    [
        (f"# nameserver {ROUTER}\nnameserver\t{PI_HOLE} # DNS", None, (PI_HOLE,)),
        (f"nameserver {PI_HOLE}\n", f"nameserver {ROUTER}\n", (PI_HOLE,)),
        (STUB, f"nameserver {ROUTER}\nnameserver {PI_HOLE}\n", (ROUTER, PI_HOLE)),
        (STUB, None, ()),
        (None, f"nameserver {ROUTER}\n", ()),
    ],
)
def test_script_lists_the_servers_that_lookups_go_to(tmp_path, own, resolved, expected):
    script = NAME_SERVERS.sections[0].line
    for index, (path, text) in enumerate(
        {"/etc/resolv.conf": own, "/run/systemd/resolve/resolv.conf": resolved}.items()
    ):
        file = tmp_path / str(index)
        script = script.replace(path, str(file))
        if text is not None:
            file.write_text(text)

    output = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)

    assert parse(NAME_SERVERS, *output.stdout.splitlines()) == expected


def uses(*servers):
    return {"name_servers": servers}


@table(
    case("reordered", uses(ROUTER, PI_HOLE), uses(PI_HOLE, ROUTER)),
    case("added", uses(ROUTER), uses(ROUTER, PI_HOLE)),
    case("not advertised yet", uses(ROUTER, ADVERTISED), uses(ROUTER)),
    case("in a twin", uses(PI_HOLE), uses(ROUTER), isolated=True),
    case("replaced", uses(PI_HOLE), uses(ROUTER), warning(before=PI_HOLE, after=ROUTER)),
    case("one of two", uses(PI_HOLE, ROUTER), uses(ROUTER), warning(before=PI_HOLE)),
    case("none is left", uses(ADVERTISED), uses(), warning("it has no name server")),
)
def test_missing_name_server_is_a_warning(row):
    row.check()
