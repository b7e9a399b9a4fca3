"""Point a twin's apt sources to another release, and fetch that release's package lists."""

import re
from contextlib import closing

from blackstart.copies.twin.upgrade import transport
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Unproven
from blackstart.predict.upgrades.collect_guest import read_sources
from blackstart.predict.upgrades.file_transfer import FileTransferArchive
from blackstart.predict.upgrades.jobs import SHELL

SH = ShellScriptFile(__file__)
DIRECTORY = "/var/cache/apt/blackstart-lists"
MOST_REQUESTS = 1000


def codename(session: TwinSshSession) -> str:
    """Return the codename of the twin's release, or nothing."""
    return session.run(SH("codename")).strip()


def switch_release(session: TwinSshSession, release: str, timeout_s: float) -> None:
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
    with closing(FileTransferArchive()) as parcel:
        transport.add_method(parcel)
        parcel.add_job_and_digests(SH("update"))
        session.transfer(parcel, DIRECTORY, "package lists")
    server = transport.AptTransportServer(
        session, sources, DIRECTORY, "package lists", MOST_REQUESTS
    )

    def serve() -> bool:
        return server.serve(session.run(transport.SH("requests"), DIRECTORY).splitlines())

    code, log = session.run_job("lists", DIRECTORY, timeout_s, serve)
    if code:
        raise Unproven(
            f"`apt-get update` fails for {release}: {log.words}",
            fix=f"check the codename; on {session.name}, disable each source that does not offer "
            f"{release}, and install the release's signing keys",
        )
    session.run(SHELL("clean"), DIRECTORY)
