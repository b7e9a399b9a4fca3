"""Facts for the MAAS checks."""

from __future__ import annotations

from blackstart.model.network.maas_facts import MaasRackService
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.maas_site import WELL

QUIET = WELL.model_copy(update={"auto_imports_images": seen(False, "maas config")})
DNS = {"dns_rack": MaasRackService(status="dead", info="named is not running")}
