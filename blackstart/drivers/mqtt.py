"""Publish messages to an MQTT broker with paho-mqtt."""

import json
import time
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import unquote, urlsplit

lazy from paho.mqtt.client import Client
lazy from paho.mqtt.enums import CallbackAPIVersion
lazy from paho.mqtt.reasoncodes import ReasonCode

from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.pace import paced, timeout_factor
from blackstart.runtime.redaction import without_secrets

TIMEOUT_S = paced(20.0)
"""The timeout for connecting and publishing all messages."""
PORTS = {"mqtt": 1883, "mqtts": 8883}


def publish(url: str, messages: Mapping[str, Any]) -> None:
    """Publish each message as retained JSON under its topic, with secrets removed.

    ``url`` is ``mqtt://USER:PASSWORD@HOST``, or ``mqtts://`` for TLS with a verified certificate.
    Raises ``DriverError``, or ``ModuleNotFoundError`` if paho-mqtt is not installed.
    """
    answer = gather(
        {url: lambda: _connect_and_publish(url, messages)}, workers=1, timeout_s=TIMEOUT_S
    )[url]
    if isinstance(answer, DriverError):
        raise answer


def _connect_and_publish(url: str, messages: Mapping[str, Any]) -> None:
    """Publish over one connection, and close it at the timeout.

    paho's ``publish.multiple`` reconnects forever. In a watch, it could retain an old state over
    a newer one long after the caller gave up.
    """
    deadline = time.monotonic() + TIMEOUT_S * timeout_factor()
    try:
        broker = urlsplit(url)
        port = broker.port or PORTS[broker.scheme]
        host = broker.hostname or ""
    except (ValueError, KeyError) as error:
        raise Rejected("invalid MQTT broker URL; write mqtt://HOST or mqtts://HOST") from error
    client = Client(CallbackAPIVersion.VERSION2)
    try:
        if broker.username:
            client.username_pw_set(unquote(broker.username), unquote(broker.password or ""))
        if broker.scheme == "mqtts":
            client.tls_set()
        _connect(client, host, port, deadline)
        _publish_retained(client, without_secrets(messages), deadline)
    except (OSError, ValueError) as error:
        raise Unreachable(f"the MQTT broker does not respond: {error}") from error
    finally:
        client.disconnect()


def _connect(client: Client, host: str, port: int, deadline: float) -> None:
    replies: list[ReasonCode] = []
    client.on_connect = lambda _client, _data, _flags, reason, _properties: replies.append(reason)
    client.connect(host, port)
    _loop_until(client, lambda: bool(replies), deadline)
    if replies[0].is_failure:
        raise Rejected(f"the MQTT broker refused the connection: {replies[0]}")


def _publish_retained(client: Client, messages: Mapping[str, Any], deadline: float) -> None:
    acknowledged: set[int] = set()
    client.on_publish = lambda _client, _data, mid, _reason, _properties: acknowledged.add(mid)
    for topic, payload in messages.items():
        client.publish(topic, json.dumps(payload), qos=1, retain=True)
    _loop_until(client, lambda: len(acknowledged) == len(messages), deadline)


def _loop_until(client: Client, is_done: Callable[[], bool], deadline: float) -> None:
    """Process network traffic until ``is_done()``; raise at the deadline or a lost connection."""
    while not is_done():
        failed = client.loop(max(deadline - time.monotonic(), 0))
        if time.monotonic() >= deadline:
            raise TimedOut("the MQTT broker did not reply in time")
        if failed and not is_done():
            raise Unreachable("the MQTT broker does not respond: the connection was lost")
