"""Point a twin's apt sources to another release, and fetch that release's package lists.

The twin's own ``apt-get update`` chooses the files and verifies their signatures. Its http
transport is replaced by a script that waits until this computer has supplied each file.
"""

from __future__ import annotations

import re
from contextlib import closing, suppress
from io import BytesIO
from itertools import count

from blackstart.drivers.sections import ShellFile
from blackstart.errors import Unproven
from blackstart.rehearsal.copy_shell import Parcel
from blackstart.rehearsal.upgrade import SHELL
from blackstart.twin.upgrade.session import Session
from blackstart.upgrades.collect_guest import AptSources, read_sources
from blackstart.upgrades.downloads import HttpError, fetch_index

SH = ShellFile(__file__)
DIRECTORY = "/var/cache/apt/blackstart-lists"
MOST_REQUESTS = 1000


def codename(session: Session) -> str:
    """Return the codename of the twin's release, or nothing."""
    return session.run(SH("codename")).strip()


def switch_release(session: Session, release: str, timeout_s: float) -> None:
    """Rewrite the sources and update the package lists. Raises ``Unproven`` and ``DriverError``."""
    present = codename(session)
    if not re.fullmatch(r"[a-z]+", present):
        raise Unproven(
            f"/etc/os-release on {session.name} has no codename to replace in its sources"
        )
    session.report(f"fetching the package lists of {release}")
    if present != release:
        session.run(SH("switch"), present, release)
    sources = read_sources(session.runner, session.name, session.address, session.slowness)
    with closing(Parcel()) as parcel:
        parcel.add("method", BytesIO(f"#!/bin/sh\n{SH('method')}".encode()))
        parcel.add_job_and_digests(SH("update"))
        session.transfer(parcel, DIRECTORY, "package lists")
    numbers = count(1)

    def serve() -> bool:
        requests = session.run(SH("requests"), DIRECTORY).splitlines()
        for request in requests:
            if next(numbers) > MOST_REQUESTS:
                raise Unproven(f"apt requested more than {MOST_REQUESTS} package lists")
            _reply(session, sources, *request.split(" ", 1))
        return bool(requests)

    code, log = session.run_job("lists", DIRECTORY, timeout_s, serve)
    if code:
        raise Unproven(
            f"`apt-get update` fails for {release}: {log.words}",
            fix=f"check the codename; on {session.name}, disable each source that does not offer "
            f"{release}, and install the release's signing keys",
        )
    session.run(SHELL("clean"), DIRECTORY)


def _reply(session: Session, sources: AptSources, request: str, uri: str) -> None:
    url = sources.index_url(uri)
    reply = b"blackstart fetches only files of the apt sources"
    with closing(Parcel()) as parcel:
        if url is not None:
            reply = b"404 Not Found"
            with suppress(HttpError), fetch_index(url, sources.proxy(url), session.name) as file:
                parcel.add(f"{request}.body", file)
                reply = b"found"
        parcel.add(f"{request}.reply", BytesIO(reply))
        session.transfer(parcel, DIRECTORY, "package lists")
