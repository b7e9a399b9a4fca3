"""Publish messages to an MQTT broker with paho-mqtt."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote, urlsplit

from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected, Unreachable
from blackstart.pace import paced
from blackstart.runtime.redaction import without_secrets

TIMEOUT_S = paced(20.0)
"""The timeout for connecting and publishing all messages."""
PORTS = {"mqtt": 1883, "mqtts": 8883}


def publish(url: str, messages: Mapping[str, Any]) -> None:
    """Publish each message as retained JSON under its topic, with secrets removed.

    ``url`` is ``mqtt://USER:PASSWORD@HOST``, or ``mqtts://`` for TLS with a verified certificate.
    Raises ``DriverError``, or ``ModuleNotFoundError`` if paho-mqtt is not installed.
    """
    import paho.mqtt.publish  # noqa: F401, PLC0415 - fail early if it is missing

    answer = gather(
        {url: lambda: _connect_and_publish(url, messages)}, workers=1, timeout_s=TIMEOUT_S
    )[url]
    if isinstance(answer, DriverError):
        raise answer


def _connect_and_publish(url: str, messages: Mapping[str, Any]) -> None:
    from paho.mqtt import MQTTException  # noqa: PLC0415
    from paho.mqtt.publish import multiple  # noqa: PLC0415

    try:
        broker = urlsplit(url)
        port = broker.port or PORTS[broker.scheme]
        host = broker.hostname or ""
    except (ValueError, KeyError) as error:
        raise Rejected("invalid MQTT broker URL; write mqtt://HOST or mqtts://HOST") from error
    user = {"username": unquote(broker.username or ""), "password": unquote(broker.password or "")}
    # paho's type hints require a CA file, but without one it uses the system's CAs.
    access: Mapping[str, Any] = {
        "auth": user if user["username"] else None,
        "tls": {} if broker.scheme == "mqtts" else None,
    }
    try:
        multiple(
            [
                {"topic": topic, "payload": json.dumps(text), "qos": 1, "retain": True}
                for topic, text in without_secrets(messages).items()
            ],
            hostname=host,
            port=port,
            **access,
        )
    except MQTTException as error:
        raise Rejected(f"the MQTT broker refused the connection or a message: {error}") from error
    except (OSError, ValueError) as error:
        raise Unreachable(f"the MQTT broker does not respond: {error}") from error
