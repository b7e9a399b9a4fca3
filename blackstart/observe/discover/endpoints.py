"""Parses the API and host addresses that a user passes to ``discover``."""

import re
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from urllib.parse import SplitResult, parse_qsl, urlsplit

from blackstart.errors import UsageError
from blackstart.model.values.ip_addresses import address_or_none
from blackstart.runtime.redaction import mask_and_shorten, mask_log_line

PROXMOX_PORT = 8006
_HOST = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,252}")
_USER = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.\\@+$-]{0,63}")
_LIBVIRT_DRIVERS = ("qemu", "kvm")
_OVER_SSH = ("ssh", "libssh", "libssh2")
_OWN_PATHS = ("", "api2", "api2/json")


@dataclass(frozen=True, slots=True)
class ApiEndpoint:
    """The host (IPv6 without brackets) and port of an API."""

    host: str
    port: int

    @property
    def ip(self) -> IPv4Address | IPv6Address | None:
        """The host as an IP address; ``None`` if it is a name."""
        return address_or_none(self.host)

    @property
    def stable_ip(self) -> str | None:
        """The host's IP address, or ``None`` if it is a name or a link-local IPv6 address.

        An inventory can use neither of those as an address.
        """
        found = self.ip
        if found is None or (found.version == 6 and found.is_link_local):
            return None
        return str(found)


@dataclass(frozen=True, slots=True)
class LibvirtUrl:
    """A parsed libvirt URL: the ssh login (``user`` may be empty) and its key files."""

    user: str
    host: str
    port: int | None
    key: str | None
    known_hosts: str | None


def parse_proxmox_url(text: str) -> ApiEndpoint:
    """Parse a Proxmox VE URL such as ``https://192.0.2.11:8006``. Raises ``UsageError``.

    The scheme, port and final slash are optional, and a URL copied from a browser works too.
    """
    parts = _split_url(_add_https_scheme(text.strip()), "--proxmox")
    if parts.scheme != "https":
        raise UsageError("--proxmox: tokens are sent only over https://; write https://HOST:8006")
    if parts.path.strip("/") not in _OWN_PATHS:
        raise UsageError(f"--proxmox: remove the path {parts.path!r}; write https://HOST:8006")
    return ApiEndpoint(str(parts.hostname), parts.port or PROXMOX_PORT)


def parse_ssh_destination(text: str, option: str = "--host") -> tuple[str, str, int | None]:
    """Parse ``[USER@]HOST[:PORT]`` into the user (or empty), host and port (or ``None``).

    An IPv6 address needs brackets before a port. Raises ``UsageError``.
    """
    user, _, place = text.strip().rpartition("@")
    with suppress(ValueError):
        return _validate_user(user, option), str(IPv6Address(place.strip("[]"))), None
    host, colon, port = place.rpartition(":") if ":" in place else (place, "", "")
    plain, excerpt = host.strip("[]"), mask_and_shorten(text, 80)
    if not (_HOST.fullmatch(host) or (host.startswith("[") and ApiEndpoint(plain, 0).ip)):
        what = f"{option}: {excerpt!r} is not a valid host"
        raise UsageError(f"{what}; write it as root@192.0.2.21 or root@[2001:db8::21]:2222")
    if colon and not (port.isdecimal() and 0 < int(port[:6]) < 65536):
        raise UsageError(f"{option}: {excerpt!r} has an invalid port; use a port from 1 to 65535")
    return _validate_user(user, option), plain, int(port) if colon else None


def parse_libvirt_url(text: str) -> LibvirtUrl:
    """Parse a libvirt URL such as ``qemu+ssh://root@192.0.2.21/system``. Raises ``UsageError``.

    blackstart runs virsh on the host itself, so only ssh URLs are accepted.
    """
    example = "write qemu+ssh://root@HOST/system"
    try:
        parts = urlsplit(text.strip())
        given = dict(parse_qsl(parts.query))
    except ValueError:
        raise UsageError(f"--libvirt: the URL is malformed; {example}") from None
    who, _, place = parts.netloc.rpartition("@")
    if ":" in who:
        raise UsageError("--libvirt: the URL contains a password; remove it")
    driver, _, transport = parts.scheme.partition("+")
    if driver not in _LIBVIRT_DRIVERS:
        raise UsageError(f"--libvirt: unsupported URL scheme ({parts.scheme or 'none'}); {example}")
    if not place:
        raise UsageError(f"--libvirt: {mask_and_shorten(text, 80)} has no host; {example}")
    if transport not in _OVER_SSH:
        raise UsageError(f"--libvirt: hosts are read over ssh, not {transport or 'TLS'}; {example}")
    if parts.path != "/system":
        session = "guests of a /session connection do not start with their host"
        what = session if parts.path == "/session" else "the URL must end with /system"
        raise UsageError(f"--libvirt: {what}; {example}")
    if given.get("no_verify", "0") != "0" or given.get("known_hosts_verify") == "ignore":
        raise UsageError(
            "--libvirt: host keys are always verified; remove no_verify and known_hosts_verify "
            "from the URL"
        )
    user, host, port = parse_ssh_destination(parts.netloc, "--libvirt")
    return LibvirtUrl(user, host, port, given.get("keyfile"), given.get("known_hosts"))


def _validate_user(text: str, option: str) -> str:
    if text and not _USER.fullmatch(text):
        excerpt = mask_log_line(f"{text}@").removesuffix("@")[:80]  # the @ marks a password
        raise UsageError(f"{option}: {excerpt!r} is not a user name; write it as root@192.0.2.21")
    return text


def maas_url(text: str) -> str:
    """Validate a MAAS URL, adding ``/MAAS`` if it is missing. Raises ``UsageError``.

    The scheme is required, because it decides whether the key is sent encrypted.
    """
    example = "write https://192.0.2.53:5443/MAAS"
    parts = _split_url(text.strip(), "--maas")
    if parts.scheme not in ("http", "https"):
        raise UsageError(f"--maas: the URL must begin with https:// or http://; {example}")
    if parts.path.strip("/") not in ("", "MAAS"):
        raise UsageError(f"--maas: remove the path {parts.path!r}; {example}")
    return f"{parts.scheme}://{parts.netloc}/MAAS"


def _add_https_scheme(text: str) -> str:
    if "://" in text:
        return text
    with suppress(ValueError):
        return f"https://[{IPv6Address(text)}]"
    return f"https://{text}"


def _split_url(url: str, option: str) -> SplitResult:
    """Split a URL. Errors do not quote it, because it may contain credentials."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise UsageError(f"{option}: the URL is malformed; write https://HOST:PORT") from None
    if "@" in parts.netloc:
        raise UsageError(f"{option}: the URL contains credentials; remove them")
    if port == 0 or ("://" in url and not parts.hostname):
        raise UsageError(f"{option}: the URL has no valid host or port; write https://HOST:PORT")
    return parts
