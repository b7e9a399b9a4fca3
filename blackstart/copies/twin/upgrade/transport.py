"""Replace the http transport of a twin's apt, and download the files that it requests.

The twin's own apt chooses the files and verifies their signatures. This computer fetches only
files below the URLs of the given sources.
"""

from collections.abc import Iterable
from contextlib import closing, suppress
from dataclasses import dataclass, field
from io import BytesIO

from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Unproven
from blackstart.predict.upgrades.collect_guest import AptSources
from blackstart.predict.upgrades.downloads import HttpError, fetch_index
from blackstart.predict.upgrades.file_transfer import FileTransferArchive

SH = ShellScriptFile(__file__)
NOT_A_SOURCE = "blackstart fetches only files of the apt sources"


def add_method(parcel: FileTransferArchive) -> None:
    """Add the transport to a parcel, as the file ``method``."""
    parcel.add("method", BytesIO(f"#!/bin/sh\n{SH('method')}".encode()))


@dataclass
class AptTransportServer:
    """Answers the requests of the transport in a directory of the twin.

    Attributes:
        what: What the files are, for messages.
        most: The limit for the number of requests.
        fetched: The name of each file that was downloaded.
    """

    session: TwinSshSession
    sources: AptSources
    directory: str
    what: str
    most: int
    fetched: list[str] = field(default_factory=list)
    _count: int = 0

    def serve(self, requests: Iterable[str]) -> bool:
        """Answer each line of the script ``requests``, and report whether there was one."""
        earlier = self._count
        for request in requests:
            self._count += 1
            if self._count > self.most:
                raise Unproven(f"apt requested more than {self.most} {self.what}")
            self._reply(*request.split(" ", 1))
        return self._count > earlier

    def _reply(self, request: str, uri: str) -> None:
        url, reply = self.sources.index_url(uri), NOT_A_SOURCE
        with closing(FileTransferArchive()) as parcel:
            if url is not None:
                reply, proxy = "404 Not Found", self.sources.proxy(url)
                with suppress(HttpError), fetch_index(url, proxy, self.session.name) as file:
                    parcel.add(f"{request}.body", file)
                    self.fetched.append(url.rpartition("/")[2])
                    reply = "found"
            parcel.add(f"{request}.reply", BytesIO(reply.encode()))
            self.session.transfer(parcel, self.directory, self.what)
