"""The rack's own MAAS: its first state, with keys made up here."""

from blackstart.drivers.maas.api import MaasApiKey
from blackstart.practice.rack.seed import dns, maas
from blackstart.practice.rack.standins.maas.first_state import InitialMaasSettings, first_state
from blackstart.practice.rack.standins.maas.store import State
from blackstart.practice.rack.topology import PVE

ADMINISTRATOR = MaasApiKey("c1aaaaaaaaaaaaaaaa", "t1bbbbbbbbbbbbbbbb", "s1cccccccccccccccc")
ONLOOKER = MaasApiKey("c2aaaaaaaaaaaaaaaa", "t2bbbbbbbbbbbbbbbb", "s2cccccccccccccccc")


def _text(key: MaasApiKey) -> str:
    return f"{key.consumer}:{key.token}:{key.secret}"


SETTINGS = InitialMaasSettings(
    pool=maas.POOL,
    lease_s=PVE.lease_s,
    names=dns.addresses(PVE),
    aliases=dns.aliases(PVE),
    administrators_key=_text(ADMINISTRATOR),
    onlookers_key=_text(ONLOOKER),
    omapi_secret="c2VjcmV0IG9mIGRoY3Bk",
)


def racks_state() -> State:
    """What MAAS knows when the rack is first built."""
    return first_state(PVE, SETTINGS)
