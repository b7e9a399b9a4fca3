"""Healthy and broken states of guests."""

from blackstart.observe.hoststate.model import Ports
from tests.support.states.host_states import LISTENER, nginx, state

SERVING = state(**nginx("active"), ports=Ports(listeners={"80/tcp": LISTENER}))
BROKEN = state(**nginx("failed"), ports=Ports(listeners={}))
