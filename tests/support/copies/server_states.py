"""States of a server and its site, for comparisons with a twin."""

from blackstart.observe.hoststate.model import (
    DatabaseContents,
    DatabaseServer,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)


def site(status, upstreams=(), name="photos.lan"):
    key = f"80/tcp http {name} /"
    about = {"protocol": "http", "endpoint": "80/tcp", "owner": "nginx.service", "port": 80}
    question = ServiceProbeRequest(id=key, name=name, path="/", upstreams=upstreams, **about)
    answer = (
        ServiceProbeReply(error=status)
        if isinstance(status, str)
        else ServiceProbeReply(status=status, final=status)
    )
    return {key: ServiceProbeExchange(question=question, answer=answer)}


def server(engine, path, **database):
    found = DatabaseServer(
        owner="db.service", engine=engine, path=path, databases={"0": DatabaseContents(**database)}
    )
    return {f"db.service {engine}": found}
