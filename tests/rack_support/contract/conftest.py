"""The fixtures of the Proxmox VE stand-in, shared with the drivers' contract tests."""

from tests.contract.conftest import api, pve_secrets, server, site, vendor

__all__ = ["api", "pve_secrets", "server", "site", "vendor"]
