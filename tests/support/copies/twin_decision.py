"""Derive the decision of ``verify`` from a twin's trial."""

from datetime import date

from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import decide
from blackstart.model.site.inventory import Inventory
from tests.support.copies.twin_states import SITE


def decision(found, act="reboot:nas", **more):
    inventory = Inventory.model_validate(SITE | more)
    return decide(found, parse_act(act, inventory), inventory, date(2030, 1, 1)).word
