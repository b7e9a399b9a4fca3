"""A site as a device of Home Assistant, told to a real broker on this computer."""

import asyncio
import json
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
lazy from paho.mqtt.subscribe import simple

from blackstart.drivers import mqtt
from blackstart.drivers.timeouts import gather, in_background
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.reports.drill.summary import write_summary
from blackstart.runtime.shipped import resolve_shipped
from blackstart.verify.automation import publish as monitoring
from tests.support.reports.drill_directory import Story, make

pytestmark = pytest.mark.integration

CONNACK_ACCEPTED = b"\x20\x02\x00\x00"
CONNACK_NOT_AUTHORIZED = b"\x20\x02\x00\x05"
ENTITIES = 6
KEPT_S = 60.0
"""paho waits for ever for a message that the broker does not have."""
pytest.importorskip("paho.mqtt", reason="paho-mqtt comes with the extra mqtt")


@pytest.fixture
def broker() -> Iterator[int]:
    """The port of a broker."""
    server = pytest.importorskip("amqtt.broker", reason="the broker comes with the extra dev")
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port: int = free.getsockname()[1]
    anonymous = "amqtt.plugins.authentication.AnonymousAuthPlugin"
    config = {
        "listeners": {"default": {"type": "tcp", "bind": f"127.0.0.1:{port}"}},
        "plugins": {anonymous: {"allow_anonymous": True}},
    }
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()

    async def started() -> Any:
        made = server.Broker(config)
        await made.start()
        return made

    running = asyncio.run_coroutine_threadsafe(started(), loop).result(60)
    yield port
    asyncio.run_coroutine_threadsafe(running.shutdown(), loop).result(60)
    loop.call_soon_threadsafe(loop.stop)
    thread.join(60)
    loop.close()


def kept(port: int, topics: list[str], count: int) -> dict[str, Any]:
    """What the broker keeps, as Home Assistant gets it when it starts."""
    asked = {"client_id": uuid4().hex, "msg_count": count, "retained": True}
    found = gather(
        {"broker": lambda: simple(topics, hostname="127.0.0.1", port=port, **asked)},
        workers=1,
        timeout_s=KEPT_S,
    )["broker"]
    assert not isinstance(found, DriverError), found
    every = found if isinstance(found, list) else [found]
    return {item.topic: json.loads(item.payload) for item in every}


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Inventory:
    monkeypatch.chdir(tmp_path)
    write_summary(make(tmp_path / "drills", Story(held_s=0.0)))
    return load(resolve_shipped("inventory/rack.yaml"))


def declared(site: Inventory, folder: Path, url: str) -> Inventory:
    (folder / "mqtt").write_text(url)
    (folder / "mqtt").chmod(0o600)
    return site.model_copy(update={"mqtt": f"file:{folder / 'mqtt'}"})


def test_home_assistant_finds_the_site_and_its_state(
    broker: int, site: Inventory, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    given = declared(site, tmp_path, f"mqtt://127.0.0.1:{broker}")
    monitoring.publish_results(given, tmp_path / "drills")
    assert capsys.readouterr().err == ""
    found = kept(broker, ["blackstart/#", "homeassistant/#"], ENTITIES + 1)
    state = found.pop("blackstart/rack/state")
    assert (state["problem"], state["drill"], state["verify"]) == ("ON", "pass", None), "it is old"
    assert state["recovery"] == pytest.approx(83, abs=1)
    assert len({item["unique_id"] for item in found.values()}) == ENTITIES
    for topic, item in found.items():
        prefix, kind, node, key, last = topic.split("/")
        assert (prefix, node, last) == ("homeassistant", "blackstart_rack", "config")
        assert kind in {"sensor", "binary_sensor"}
        assert item["value_template"] == f"{{{{ value_json.{key} }}}}"
        assert key in state
        assert item["state_topic"] == "blackstart/rack/state"
        if item.get("device_class") == "enum" and state[key] is not None:
            assert state[key] in item["options"]


def test_no_secret_reaches_the_broker(broker: int) -> None:
    odd = 'password=hunter2 -----BEGIN PRIVATE KEY-----\nabc "quoted"'
    mqtt.publish(f"mqtt://127.0.0.1:{broker}", {"odd/state": {"reason": odd, "token": "abcdefgh"}})
    (got,) = kept(broker, ["odd/state"], 1).values()
    assert got == {"reason": "password=<secret>", "token": "<secret>"}


def test_a_broker_that_cannot_be_told_ends_nothing(
    site: Inventory, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"mqtt://ops:hunter2-x@127.0.0.1:{closed.getsockname()[1]}"
        monitoring.publish_results(declared(site, tmp_path, url), tmp_path / "drills")
        with pytest.raises(Unreachable):
            mqtt.publish(url, {"a": {}})
    said = capsys.readouterr().err
    assert "the MQTT broker does not respond" in said
    assert "hunter2" not in said


@pytest.mark.parametrize("url", ["http://127.0.0.1", "nothing", "mqtt://[::bad", "mqtt://h:port"])
def test_what_is_no_broker_is_told(url: str) -> None:
    with pytest.raises(Rejected, match="write mqtt://HOST"):
        mqtt.publish(url, {"a": {}})


def test_connection_is_closed_after_a_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """A client that kept waiting could later retain its old state over a newer one."""
    monkeypatch.setattr(mqtt, "TIMEOUT_S", 0.3)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        with pytest.raises(TimedOut):
            mqtt.publish(f"mqtt://127.0.0.1:{silent.getsockname()[1]}", {"old/state": {}})
        connection, _ = silent.accept()
    connection.settimeout(30)  # less than paho's keepalive, which would also close it
    with connection, connection.makefile("rb") as stream:
        assert b"old/state" not in stream.read()


@pytest.mark.parametrize(
    ("reply", "error", "message"),
    [
        pytest.param(CONNACK_NOT_AUTHORIZED, Rejected, "Not authorized", id="login-refused"),
        pytest.param(b"", Unreachable, "connection was lost", id="closed-before-login"),
        pytest.param(CONNACK_ACCEPTED, Unreachable, "connection was lost", id="closed-after-login"),
    ],
)
def test_closed_connection_is_reported_and_not_retried(
    reply: bytes, error: type[DriverError], message: str
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"mqtt://127.0.0.1:{server.getsockname()[1]}"
        published = in_background(lambda: mqtt.publish(url, {"a": {}}))
        connection, _ = server.accept()
        with connection:
            connection.recv(1024)
            connection.sendall(reply)
        with pytest.raises(error, match=message):
            published.result()
