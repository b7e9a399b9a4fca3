"""Name the other end of a connection that leaves its host."""

from collections.abc import Mapping

from blackstart.observe.hoststate.model import HostState


def observed_peers(states: Mapping[str, HostState]) -> dict[str, str]:
    """Return a name such as "mosquitto on nas" for each ``ADDRESS:PORT`` of these hosts."""
    peers: dict[str, str] = {}
    for host, state in states.items():
        listeners = state.ports.value.listeners if state.ports.value else {}
        names = {
            key[:-4]: listener.unit.removesuffix(".service")
            for key, listener in listeners.items()
            if key.endswith("/tcp") and listener.unit.endswith(".service") and not listener.loopback
        }
        for key, container in (state.engines.value or {}).items():
            ports = (port for bindings in container.published.values() for _, port in bindings)
            names |= {str(port): f"container {key}" for port in ports}
        for address in state.uplink_addresses:
            peers |= {f"{address}:{port}": f"{name} on {host}" for port, name in names.items()}
    return peers
