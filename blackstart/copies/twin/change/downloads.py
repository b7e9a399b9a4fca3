"""Download the packages and container images that a change needs, and send them to the twin."""

from contextlib import closing
from dataclasses import replace

from blackstart.copies.twin.upgrade import transport
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import DriverError, Unproven
from blackstart.predict.upgrades.collect_guest import parse_engine, query_registries, read_sources
from blackstart.predict.upgrades.downloads import NOT_FOUND, HttpError
from blackstart.predict.upgrades.file_transfer import FileTransferArchive
from blackstart.predict.upgrades.jobs import SHELL
from blackstart.predict.upgrades.model import ContainerImage
from blackstart.predict.upgrades.registry import OciImageReference, fetch_image, remedy_for

SH = ShellScriptFile(__file__)
PACKAGES, IMAGES = "/var/cache/apt/blackstart-change", "/var/cache/blackstart-images"
MOST_REQUESTS = 5000


def offer_packages(session: TwinSshSession) -> transport.AptTransportServer:
    """Let the twin's apt download from its present sources, while ``serve`` is being called."""
    if not session.run(SH("has_apt")):
        raise Unproven(f"{session.name} has no apt, which --download-packages needs")
    sources = read_sources(session.runner, session.name, session.address, session.slowness)
    with closing(FileTransferArchive()) as parcel:
        transport.add_method(parcel)
        session.transfer(parcel, PACKAGES, "apt's transport")
    session.run(SH("use_transport"), PACKAGES)
    quiet = replace(session, report=lambda _stage: None)
    return transport.AptTransportServer(quiet, sources, PACKAGES, "files for apt", MOST_REQUESTS)


def serve(apt: transport.AptTransportServer) -> bool:
    """Answer apt's open requests, and report whether it had any. Raises ``DriverError``."""
    return apt.serve(apt.session.run_once(transport.SH("requests"), PACKAGES).splitlines())


def load_image(session: TwinSshSession, text: str, number: int, timeout_s: float) -> None:
    """Download an image as the twin's Docker would, and load it there. Raises ``Unproven``."""
    session.report(f"downloading {text}")
    with closing(FileTransferArchive()) as parcel:
        with fetch_image(_find_image(session, text)) as file:
            parcel.add("image.tar", file)
        parcel.add_job_and_digests(SHELL("prologue") + SH("load"))
        session.transfer(parcel, IMAGES, text)
    code, log = session.run_job(f"image-{number}", IMAGES, timeout_s)
    session.run(SHELL("clean"), IMAGES)
    if code:
        raise Unproven(f"the twin's Docker cannot load {text}: {log.words}")


def _find_image(session: TwinSshSession, text: str) -> ContainerImage:
    try:
        engine, platform = parse_engine(*session.run(SH("engine")).splitlines())
    except (Unproven, ValueError, LookupError, TypeError) as error:
        raise Unproven(f"--download-image needs a running Docker in the twin ({error})") from None
    reference = OciImageReference.parse(text)
    try:
        url, manifest = query_registries(engine, session.address, reference, set(), platform)
    except DriverError as error:
        is_unknown = isinstance(error, HttpError) and error.status in NOT_FOUND
        fix = "check its name and tag" if is_unknown else remedy_for(error).partition("; set ")[0]
        raise Unproven(f"{text} cannot be fetched: {error}", fix=fix) from None
    assert manifest is not None
    return ContainerImage(
        project="",
        services=(),
        reference=text,
        name="{}/{}:{}".format(*engine.fully_qualified(reference)),
        url=url,
        manifest=manifest.digest,
        config=manifest.config.digest,
        size=sum(manifest.blob_sizes.values()),
    )
