"""Which listening ports must come back, and how they are parsed."""

import pytest

from blackstart.drivers.sections import UnexpectedOutputError
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ListeningPort,
    ListeningPorts,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.subjects.ports import PORTS, lasting_listeners
from tests.support.states.host_states import state
from tests.support.states.subject_cases import (
    Case,
    case,
    engines,
    lost,
    note,
    parse,
    table,
    unit,
    units,
    warning,
)

NONE = {"ports": ListeningPorts(listeners={})}


def listener(*addresses, **fields):
    return ListeningPort(**{"program": "app", "unit": "a.service", "addresses": addresses} | fields)


def port(key="80/tcp", *addresses, random_from=32768, **fields):
    return {
        "ports": ListeningPorts(
            listeners={key: listener(*addresses, **fields)}, random_from=random_from
        )
    }


def test_listening_port_is_attributed_to_the_innermost_systemd_unit():
    found = parse(
        PORTS,
        "range 20000",
        "owner\ttcp\t80\tweb\tserver\t/user@1.service/app.slice/outer.service/web.service/init",
        "owner\tudp\t53\tdns\t/",
        "tcp: 0: 00000000:0050 00000000:0000 0A 0",
        "tcp: 1: 0100007F:0050 00000000:0000 0A 0",
        "tcp: 2: 00000000:0051 00000000:0000 07 0",
        "udp: 0: 0100007F:0035 00000000:0000 07 0",
    )
    assert found == ListeningPorts(
        listeners={
            "80/tcp": listener("0.0.0.0", "127.0.0.1", program="web\tserver", unit="web.service"),
            "53/udp": listener("127.0.0.1", program="dns", unit="", loopback=True),
        },
        random_from=20000,
    )


def test_unknown_line_in_the_port_listing_is_rejected():
    with pytest.raises(UnexpectedOutputError):
        parse(PORTS, "surprise")


SESSION = "session-1.scope"
SOCKET = {"a.socket": unit(triggers=("a.service",))}


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        (port(), True),
        (port(unit=SESSION), True),
        (port(unit=SESSION, loopback=True), False),
        (port("53/udp", unit=SESSION), False),
        (port(loopback=True), True),
        (port(loopback=True, unit=""), False),
        (port(unit=""), True),
        (port("5900/tcp", loopback=True), False),
        (port("5900/tcp"), True),
        (port("51820/udp"), True),
        (port("51820/tcp"), False),
        (port("32768/tcp"), False),
        (port("32767/tcp"), True),
        (port("2000/tcp", random_from=2000), True),
        (port("2000/tcp", random_from=2000, program="rpc.statd"), False),
        (port("2001/tcp", random_from=2000, program=""), False),
        (port("1999/tcp", random_from=2000, program=""), True),
        (port("1999/udp", random_from=2000), True),
        (port("2000/udp", random_from=2000), False),
        (port("999/udp", program="rpcbind"), False),
        (port("68/udp"), False),
        (port(loopback=True) | units(), True),
        (port(loopback=True) | units({"a.service": unit()}), True),
        (port(loopback=True) | units({"a.service": unit(file="static")}), False),
        (port(loopback=True) | units({"a.service": unit(), **SOCKET}), False),
        (port() | units({"a.service": unit(file="static")}), True),
    ],
)
def test_random_and_on_demand_ports_are_not_expected_after_a_boot(parts, expected):
    assert bool(lasting_listeners(state(**parts))) is expected


@pytest.mark.parametrize(
    ("key", "program", "expected"),
    [("6379/tcp", "redis", True), ("6379/tcp", "sshd", False), ("40000/tcp", "node", False)],
)
def test_loopback_port_of_a_daemon_is_expected_without_systemd(key, program, expected):
    before = state(**port(key, loopback=True, unit="", program=program))
    assert bool(lasting_listeners(before.model_copy(update={"runs_systemd": False}))) is expected


def asked(number):
    question = ServiceProbeRequest(
        id="q", protocol="http", endpoint="", owner="a.service", port=number
    )
    return {"answers": {"q": ServiceProbeExchange(question=question, answer=ServiceProbeReply())}}


def published(number, **fields):
    return engines(web={"published": {"8080/tcp": (("0.0.0.0", number),)}, **fields})


PROXY = port(program="docker-proxy")
TIMER = units({"a.timer": unit(triggers=("a.service",))})


@table(
    case(
        "closed",
        port("80/tcp", "::"),
        NONE,
        lost(
            "port 80/tcp (app) no longer listens",
            fix="systemctl status -- a.service",
            before="listens on ::",
            owner="a.service",
            final=False,
        ),
    ),
    case(
        "no owner",
        port(program="", unit=""),
        NONE,
        lost("80/tcp no longer listens", fix="ss -lntup"),
    ),
    case(
        "started by hand",
        port(unit=SESSION),
        NONE,
        lost("in a login session", final=True, fix_is_preventive=True),
    ),
    case("started by hand again", port(unit=SESSION), port(unit=SESSION)),
    case("container", PROXY | published(80), NONE, lost(owner="container web")),
    case("unknown container", PROXY | published(81), NONE, lost(owner="a container")),
    case("idle container", PROXY | published(80, on_demand=True), NONE),
    case(
        "beside an idle container",
        {
            "ports": ListeningPorts(
                listeners={"80/tcp": listener(program="conmon"), "81/tcp": listener()}
            )
        }
        | published(80, on_demand=True),
        NONE,
        lost(subject="81/tcp"),
    ),
    case("timer job", port(), NONE | TIMER, note("loopback only): 80/tcp (app)")),
    case("temporary", port("32767/tcp", loopback=True, unit=""), NONE, note("32767/tcp (app)")),
    case("temporary and still open", port(loopback=True, unit=""), port(loopback=True, unit="")),
    case("random", port("32768/tcp"), NONE),
    case("temporary UDP", port("68/udp"), NONE),
    case("local high port", port("40000/tcp", loopback=True) | asked(40000), NONE),
    case("published high port", port("40000/tcp", program="conmon") | asked(40000), NONE),
    case("queried temporary port", port() | asked(80), NONE | TIMER, note()),
    case("new", NONE, port(), note("new ports: 80/tcp (app)")),
    case("new after a boot", NONE, port(), warning("on the network"), note(), rebooted=True),
    case("new and local after a boot", NONE, port(loopback=True), note(), rebooted=True),
    case("new and random", NONE, port("40000/tcp"), rebooted=True),
)
def test_port_that_stopped_listening_is_a_regression_unless_ephemeral_or_opened_on_demand(row):
    row.check()


A, B = "192.0.2.10", "192.0.2.11"
UPLINK = {
    "addresses": {f"{it}/24": AddressInterfaceInfo(name="eth0") for it in (A, B, "2001:db8::1")},
    "routes": {"default via 192.0.2.1": "eth0"},
}


def on(*addresses):
    return port("80/tcp", *addresses) | UPLINK


@table(
    case("to loopback", port(), port(loopback=True), lost("now listens on loopback only")),
    case("from loopback", port(loopback=True), port(), lost("now listens on the network")),
    case("same address", on(A), on(A)),
    case("to every address", on(A), on("0.0.0.0")),
    case("addresses unknown", on(A), on()),
    case("to another address", on(A), on(B), lost(f"no longer listens on {A}")),
    case("one of two addresses", on(A, B), on(A), lost(f"no longer listens on {B}")),
    case("from every address to the uplink", on("0.0.0.0"), on(A)),
    case("from every address to another", on("::"), on("10.0.0.1"), lost(f"on {A}, {B}")),
    case("not on the uplink before", on("10.0.0.1"), on("10.0.0.2")),
)
def test_port_that_now_listens_on_other_addresses_is_a_regression(row):
    row.check()


@pytest.mark.parametrize(("file", "is_lasting"), [("static", False), ("enabled", True)])
def test_port_of_a_dbus_service_is_expected_after_a_boot_only_if_the_service_is_enabled(
    file, is_lasting
):
    ports = ListeningPorts(
        listeners={"27500/tcp": ListeningPort(program="passimd", unit="passim.service")}
    )
    host = state(ports=ports, **units({"passim.service": unit(file=file, type="dbus")}))
    assert bool(lasting_listeners(host)) is is_lasting


def test_fix_for_a_closed_port_of_a_systemd_user_unit_suggests_enabling_linger():
    before = port(unit="sync.service") | units({"user@1000.service": unit()})
    expected = lost("loginctl(1))", fix="journalctl -n 50 _SYSTEMD_USER_UNIT=sync.service")
    Case(before, NONE, (expected,), {}, rebooted=False).check()
