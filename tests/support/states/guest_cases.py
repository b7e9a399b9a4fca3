"""Healthy and broken states of guests."""

from blackstart.observe.hoststate.model import ListeningPorts
from tests.support.states.host_states import LISTENER, nginx, state

SERVING = state(**nginx("active"), ports=ListeningPorts(listeners={"80/tcp": LISTENER}))
BROKEN = state(**nginx("failed"), ports=ListeningPorts(listeners={}))
