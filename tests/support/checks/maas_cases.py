"""Facts for the MAAS checks."""

from blackstart.model.network.maas_facts import MaasRackService, MaasVersion
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.maas_site import LAN, WELL

QUIET = WELL.model_copy(update={"auto_imports_images": seen(False, "maas config")})
OLD_VERSION = MaasVersion(text="3.4.0", series="3.4")
NESTED_SUBNETS = tuple(
    LAN.model_copy(update={"cidr": cidr}) for cidr in ("192.0.0.0/22", "192.0.2.0/23")
)
DNS = {"dns_rack": MaasRackService(status="dead", info="named is not running")}
