"""Read the certificate of a TLS endpoint, and check whether it is valid.

An invalid certificate is the interesting case: after an address change, it still names the old
address. So if verification fails, a second connection is made without verification, only to read
the certificate. Nothing is sent after its handshake.
"""

import contextlib
import socket
import ssl
from collections.abc import Mapping
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from blackstart.drivers.base import Tunnel
from blackstart.drivers.https import VERIFY_FAILED, allow_private_cas, root_cause, trust_store
from blackstart.errors import DriverError, UsageError
from blackstart.model.site.sections import format_fingerprint
from blackstart.model.snapshots.facts import CertificateFacts, Observed
from blackstart.pace import paced

TIMEOUT_S = paced(5.0)
OWN_CERTIFICATE = "/etc/pve/local/pve-ssl.pem, or pveproxy-ssl.pem if that exists"


class TlsCertificateReader:
    """The ``CertificateReader`` implementation, based on the standard library's ``ssl``."""

    def __init__(
        self, *, timeout_s: float = TIMEOUT_S, tunnels: Mapping[str, Tunnel] | None = None
    ) -> None:
        """Set the timeout that applies to each connect and each handshake separately."""
        self._timeout_s = timeout_s
        self._tunnels = tunnels or {}

    def look(self, host: str, port: int, ca: Path | None) -> CertificateFacts:
        """Connect to ``host:port``, and describe the TLS certificate that it presents.

        ``verified`` is true if the CA signed it, its dates are valid, and its names include the
        address ``host``. If the endpoint does not answer, every fact is an error.
        """
        source = f"tls {host}:{port}"
        verified: Observed[bool]
        try:
            certificate = self._fetch_certificate(
                host, port, allow_private_cas(_verifying_context(ca))
            )
            verified = Observed(source=source, value=True)
        except ssl.SSLCertVerificationError as error:
            verified = Observed(source=f"{source}: {error.verify_message}", value=False)
            try:
                certificate = self._fetch_certificate(host, port, _unverified_context())
            except OSError as second:
                return _unreadable_certificate(source, root_cause(second), verified)
        except (OSError, UsageError) as error:
            return _unreadable_certificate(source, root_cause(error), None)
        try:
            return _certificate_facts(certificate, source, verified)
        except ValueError as error:
            return _unreadable_certificate(
                source, f"the certificate cannot be read: {error}", verified
            )

    def _connect(self, host: str, port: int) -> socket.socket:
        if host not in self._tunnels:
            return socket.create_connection((host, port), timeout=self._timeout_s)
        try:
            return self._tunnels[host](port, self._timeout_s)
        except DriverError as error:
            raise OSError(str(error)) from None

    def _fetch_certificate(self, host: str, port: int, context: ssl.SSLContext) -> x509.Certificate:
        with (
            self._connect(host, port) as plain,
            context.wrap_socket(plain, server_hostname=host) as wrapped,
        ):
            der = wrapped.getpeercert(binary_form=True)
        if der is None:
            raise OSError("the endpoint presents no certificate")
        try:
            return x509.load_der_x509_certificate(der)
        except ValueError as error:
            raise OSError(f"the certificate cannot be read: {error}") from error


def _verifying_context(ca: Path | None) -> ssl.SSLContext:
    store = Path(trust_store(ca))
    if store.is_dir():
        return ssl.create_default_context(capath=str(store))
    return ssl.create_default_context(cafile=str(store))


def _unverified_context() -> ssl.SSLContext:
    """Create a context without verification, for a connection over which nothing is sent."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _certificate_facts(
    certificate: x509.Certificate, source: str, verified: Observed[bool]
) -> CertificateFacts:
    names: list[str] = []
    with contextlib.suppress(x509.ExtensionNotFound):
        extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
        names = [str(name) for name in extension.value.get_values_for_type(x509.IPAddress)]
    return CertificateFacts(
        fingerprint_sha256=Observed(
            source=source, value=certificate.fingerprint(hashes.SHA256()).hex()
        ),
        addresses=Observed(source=source, value=tuple(sorted(names))),
        verified=verified,
    )


def _unreadable_certificate(
    source: str, error: str, verified: Observed[bool] | None
) -> CertificateFacts:
    return CertificateFacts(
        fingerprint_sha256=Observed(source=source, error=error),
        addresses=Observed(source=source, error=error),
        verified=verified or Observed(source=source, error=error),
    )


def untrusted_certificate_advice(host: str, port: int, error: str) -> str:
    """Suggest how to handle a rejected certificate; return an empty text for any other error.

    The advice shows the fingerprint that is presented now, possibly by an impostor, so the user
    must compare it with the one on the host before pinning it.
    """
    if VERIFY_FAILED not in error:
        return ""
    seen = TlsCertificateReader().look(host, port, None).fingerprint_sha256
    if seen.value is None:
        return ""
    return (
        f"the server presents a certificate with the fingerprint {format_fingerprint(seen.value)}: "
        "compare it with the one on the host itself (openssl x509 -noout -fingerprint -sha256 "
        f"-in CERTIFICATE; on Proxmox VE that is {OWN_CERTIFICATE}), then pin it as the "
        "fingerprint, or supply its CA"
    )
