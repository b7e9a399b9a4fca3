"""Failing cases for the checks of a host's boot."""

from tests.support.checks.host_drifts import RED as HOST_RED
from tests.support.checks.host_drifts import crypttab
from tests.support.checks.start_drifts import START_RED
from tests.support.checks.storage_drifts import STORAGE_RED

RED = [*HOST_RED, *STORAGE_RED, *START_RED]

# crypttab has no line on the healthy host, so what else its check reads shows with one.
ENCRYPTED = crypttab("c UUID=1 none nofail")
