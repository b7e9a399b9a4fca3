"""The base class of the inventory's sections, and validated types for their values.

Every error quotes the value (unless it may be a secret) and shows the correct form.
"""

import re
from datetime import time
from ipaddress import IPv4Address, ip_address
from typing import Annotated
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    GetPydanticSchema,
    WithJsonSchema,
)
from pydantic_core import core_schema

from blackstart.model.values.ip_addresses import Ip, bracket_ipv6, endpoint_parts

_MAC = re.compile(r"^([0-9a-f]{2}:){5}[0-9a-f]{2}$")
_REFERENCE = re.compile(r"^(env:[A-Za-z_][A-Za-z0-9_]*|file:[~/].+|rack:[\w.+-]+)$")
_HOSTNAME = re.compile(r"^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$")
_LABEL = re.compile(r"^[A-Za-z0-9][A-Za-z0-9._-]*$")
_ENDPOINT = re.compile(r"^([0-9.]{7,15}|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5})$")
_PATH = re.compile(r"^(/[A-Za-z0-9][A-Za-z0-9._-]*)+$")
_TIME = re.compile(r"^([01][0-9]|2[0-3]):([0-5][0-9])$")
_INTERFACE = re.compile(r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,14}$")
_FINGERPRINT = re.compile(r"^[0-9a-f]{64}$")
_FQDN = re.compile(r"^([a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9])?\.)+[a-z0-9-]{2,63}$")


def _validate_mac(text: str) -> str:
    if not _MAC.fullmatch(text.lower()):
        raise ValueError(f"{text!r} is not a MAC address; write it as bc:24:11:0a:0b:0c")
    return text.lower()


def _validate_secret_reference(text: str) -> str:
    if not _REFERENCE.fullmatch(text):
        raise ValueError(
            _explain_invalid_reference(text)
            or "an inventory may only refer to a secret, not contain it; "
            "write env:NAME, file:/path or rack:NAME"
        )
    return text


def _explain_invalid_reference(text: str) -> str:
    """Explain what is wrong with a ``file:`` or ``env:`` reference, without quoting a secret."""
    if text.startswith("file:"):
        return "file: needs an absolute path; write file:/path or file:~/path"
    if text.startswith("env:"):
        return "env: needs a name of letters, digits and underscores; write env:NAME"
    return ""


def _validate_file_reference(text: str) -> str:
    if _REFERENCE.fullmatch(text) and text.startswith("env:"):
        raise ValueError(f"this key needs a file, but {text!r} is a variable; write file:/path")
    if not _REFERENCE.fullmatch(text):
        raise ValueError(
            _explain_invalid_reference(text)
            or "this setting needs a file; write file:/path or file:~/path"
        )
    return text


def hostname(text: str) -> str:
    """Validate a lower-case host name (RFC 1123). Raises ``ValueError``."""
    if not _HOSTNAME.fullmatch(text):
        raise ValueError(
            f"{text!r} is not a valid host name; use lower-case letters, digits and hyphens"
        )
    return text


def _validate_path(text: str) -> str:
    if not _PATH.fullmatch(text):
        raise ValueError(f"{text!r} {_explain_invalid_path(text)}")
    return text


def _explain_invalid_path(text: str) -> str:
    """Explain why a path is invalid, and how to correct it."""
    if not text.startswith("/"):
        return "is not an absolute path; write it as /mnt/nas, without spaces"
    if odd := re.search(r"[^A-Za-z0-9._/-]", text):
        what = "a space" if odd[0] == " " else repr(odd[0])
        allowed = "letters, digits, dots, hyphens and underscores"
        return f"contains {what}, which is not supported here; use a path of {allowed}"
    if not text.strip("/"):
        return "is the root directory, which is not supported here; name a directory below it"
    if text.endswith("/") or "//" in text:
        plain = "".join(f"/{part}" for part in text.split("/") if part)
        return f"has a trailing or double slash; write it as {plain}"
    return (
        "has a part that begins with a dot, hyphen or underscore; begin it with a letter or digit"
    )


def _validate_fqdn(text: str) -> str:
    if not _FQDN.fullmatch(text.rstrip(".").lower()):
        raise ValueError(
            f"{text!r} is not a fully qualified DNS name; write it as host.example.net"
        )
    return text.rstrip(".").lower()


def _validate_domain(text: str) -> str:
    """Validate a DNS domain. A single label is allowed, because many routers use ``lan``."""
    plain = text.rstrip(".").lower()
    return plain if _HOSTNAME.fullmatch(plain) else _validate_fqdn(text)


def validate_label(text: str) -> str:
    """Validate the name of an entry. Raises ``ValueError``."""
    if not _LABEL.fullmatch(text):
        raise ValueError(
            f"{text!r} is not a valid name; use letters, digits, dots, hyphens, underscores"
        )
    return text


def endpoint(text: str) -> str:
    """Validate an ``ADDRESS:PORT`` endpoint, with IPv6 in brackets. Raises ``ValueError``."""
    try:
        host, port = endpoint_parts(text if _ENDPOINT.fullmatch(text) else "")
        # Checking the octets' range is not enough: the C library reads a leading zero as octal.
        address = _require_host_address(ip_address(host))
    except ValueError:
        port = 0
    if not 1 <= port <= 65535:
        raise ValueError(f"{text!r} is not an endpoint; write address and port as 192.0.2.10:6443")
    return f"{bracket_ipv6(address)}:{port}" if address.version == 6 else text


class InvalidIpAddressError(ValueError):
    """Raised for text that is neither an IPv4 nor an IPv6 address."""


def _parse_ip(value: object) -> Ip:
    try:
        return ip_address(value)  # type: ignore[arg-type]
    except ValueError:
        raise InvalidIpAddressError(str(value)) from None


def _require_host_address(address: Ip) -> Ip:
    """Reject addresses that cannot identify one host: unspecified, multicast or reserved ones.

    Link-local IPv6 addresses are rejected too, because they mean another machine on each link.
    """
    unusable = address.is_unspecified or address.is_multicast
    unusable = unusable or (address.is_reserved and not address.is_loopback)
    if unusable or (address.version == 6 and address.is_link_local):
        example = "192.0.2.10" if address.version == 4 else "2001:db8::10"
        raise ValueError(f"'{address}' is not a usable host address; write it as {example}")
    return address


def _require_ipv4_host_address(address: IPv4Address) -> IPv4Address:
    _require_host_address(address)
    return address


def _validate_interface_name(text: str) -> str:
    if not _INTERFACE.fullmatch(text):
        raise ValueError(
            f"{text!r} is not a network interface; write it as `ip link` shows it: eno1"
        )
    return text


def _parse_time_of_day(value: object) -> time:
    match = _TIME.fullmatch(value) if isinstance(value, str) else None
    if match is None:
        raise ValueError(f"{value!r} is not a time of day; write it in quotes as '02:30'")
    return time(int(match[1]), int(match[2]))


def _validate_time_zone(text: str) -> str:
    try:
        ZoneInfo(text)
    except ZoneInfoNotFoundError, ValueError, OSError:  # `Europe` is a directory
        raise ValueError(f"{text!r} is not a time zone; write it as Europe/Berlin or UTC") from None
    return text


def fingerprint(text: str) -> str:
    """Normalise a certificate's SHA-256 fingerprint to lower-case hexadecimal.

    Accepts what ``openssl x509 -fingerprint -sha256`` prints, with or without colons. Raises
    ``ValueError``.
    """
    plain = text.replace(":", "").lower()
    if not _FINGERPRINT.fullmatch(plain):
        raise ValueError(
            f"{text!r} is not a SHA-256 fingerprint; write what this prints after '=': "
            "openssl x509 -noout -fingerprint -sha256 -in CERTIFICATE"
        )
    return plain


Mac = Annotated[str, AfterValidator(_validate_mac)]
Reference = Annotated[str, AfterValidator(_validate_secret_reference)]
FileReference = Annotated[str, AfterValidator(_validate_file_reference)]
# Only text is an address in a file; pydantic's union of both types would report two errors.
AnyAddress = Annotated[
    Ip,
    GetPydanticSchema(
        lambda _source, _handler: core_schema.json_or_python_schema(
            json_schema=core_schema.no_info_after_validator_function(
                _parse_ip, core_schema.str_schema()
            ),
            python_schema=core_schema.no_info_plain_validator_function(_parse_ip),
            serialization=core_schema.plain_serializer_function_ser_schema(str, when_used="json"),
        )
    ),
    WithJsonSchema({"type": "string", "format": "ip"}),
]
Address = Annotated[AnyAddress, AfterValidator(_require_host_address)]
AddressV4 = Annotated[IPv4Address, AfterValidator(_require_ipv4_host_address)]
Hostname = Annotated[str, AfterValidator(hostname)]
Fqdn = Annotated[str, AfterValidator(_validate_fqdn)]
Domain = Annotated[str, AfterValidator(_validate_domain)]
Label = Annotated[str, AfterValidator(validate_label)]
Endpoint = Annotated[str, AfterValidator(endpoint)]
Interface = Annotated[str, AfterValidator(_validate_interface_name)]
Fingerprint = Annotated[str, AfterValidator(fingerprint)]
Path = Annotated[str, AfterValidator(_validate_path)]
TimeOfDay = Annotated[time, BeforeValidator(_parse_time_of_day, json_schema_input_type=str)]
Zone = Annotated[str, AfterValidator(_validate_time_zone)]
Port = Annotated[int, Field(ge=1, le=65535)]


class InventorySection(BaseModel):
    """Base of every inventory section: strict and immutable."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)


def format_fingerprint(fingerprint: str) -> str:
    """Format a fingerprint as openssl(1) prints it, so that a user can compare the two."""
    digits = fingerprint.replace(":", "").upper()
    return ":".join(digits[at : at + 2] for at in range(0, len(digits), 2))


ShellLine = Annotated[str, Field(pattern=r"^[^\x00-\x1f\x7f]{1,2000}$")]
