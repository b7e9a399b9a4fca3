"""Find the pending package and image upgrades of a running guest, without changing it.

Packages come from the guest's apt, using its current lists. Images come from the registries, which
are queried from this computer.

With containerd's image store, a locally built image cannot be told from a pulled one. Its service
needs ``pull_policy: never`` or a ``build:`` key to be skipped.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.drivers.guest_shell import GuestCommandRunner
from blackstart.drivers.sections import (
    LOGIN_S,
    ScriptSectionOutput,
    ShellScriptFile,
    max_duration_s,
    run,
    shell_section,
)
from blackstart.errors import DriverError, Unproven, Untrusted
from blackstart.predict.upgrades.downloads import (
    LOGIN_WANTED,
    NOT_FOUND,
    HttpError,
    fetch_mirror_list,
)
from blackstart.predict.upgrades.model import ContainerImage, DebianPackage, PendingGuestUpgrade
from blackstart.predict.upgrades.package_plan import packages_under_heading
from blackstart.predict.upgrades.pending import DAY_S
from blackstart.predict.upgrades.registry import (
    DockerRegistrySettings,
    OciImageManifest,
    OciImageReference,
    OciRegistryClient,
    remedy_for,
)

_SHELL = ShellScriptFile(__file__)
APT_SECONDS = {"installed": 20, "sources": 30, "plan": 120}
PROJECT = shell_section("project", 60, _SHELL("project"))
OLD_LISTS_DAYS = 3
MAX_MIRRORS = 4
Lines = tuple[str, ...]


def read_guest_upgrade(site: SiteDrivers, guest: str) -> PendingGuestUpgrade:
    """Return the pending upgrade of a declared guest. Raises ``Unproven`` with a remedy."""
    runner, address = _runner_for(site, guest), str(site.inventory.guests[guest].address)
    try:
        upgrade = read_package_upgrade(runner, guest, address)
        images: list[ContainerImage] = []
        notes = list(upgrade.notes)
        for label, declared in site.inventory.compose.items():
            if declared.host == guest:
                lines = _read_compose_project(runner, guest, declared.directory)
                project = _ComposeImages.read(label, address, lines)
                images += project.pending_images(declared.services)
                notes += project.notes
    except DriverError as error:
        raise Unproven(
            f"could not query the pending upgrades of {guest}: {error}",
            fix=_access_remedy(runner),
            because=error.because,
        ) from None
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        reason = str(error).partition("\n")[0]
        raise Unproven(
            f"could not parse the pending upgrades of {guest} ({reason})",
            fix="please report this with the guest's apt and Docker versions",
        ) from None
    return upgrade.model_copy(update={"images": tuple(images), "notes": tuple(notes)})


def _runner_for(site: SiteDrivers, guest: str) -> CommandRunner:
    inventory = site.inventory
    declared = inventory.guests[guest]
    if inventory.ssh_of(guest) is not None:
        return site.runner
    if declared.vmid is None or declared.kind is None or inventory.ssh_of(declared.node) is None:
        raise Unproven(
            f"cannot query the pending upgrades of {guest}: it has no ssh login, and is not on "
            "a Proxmox VE host with an ssh login",
            fix="give the guest `ssh: true` in the inventory",
        )
    return GuestCommandRunner(site.runner, declared.node, declared.vmid, declared.kind)


def _access_remedy(runner: CommandRunner) -> str:
    if not isinstance(runner, GuestCommandRunner):
        return "check that the guest is running and that its ssh login works"
    agent = "" if runner.kind == "lxc" else " with its guest agent"
    return f"check that the guest runs on {runner.node}{agent}, or declare it with `ssh: true`"


def _rewrite_loopback_url(url: str, guest_address: str) -> str:
    """Rewrite a URL on the guest's loopback interface to use the guest's address."""
    parts = urlsplit(url)
    try:
        if parts.hostname != "localhost" and not ip_address(parts.hostname or "").is_loopback:
            return url
    except ValueError:
        return url
    host = f"[{guest_address}]" if ":" in guest_address else guest_address
    return parts._replace(netloc=f"{host}:{parts.port}" if parts.port else host).geturl()


# --- Packages.

_URI = re.compile(r"'(.+)' (\S+) (\d+)(?: (\S*))?")
_SUMMARY = re.compile(r"\d+ upgraded, .* (\d+) to remove and \d+ not upgraded\.")
_PROXY = re.compile(r'Acquire::(https?)::Proxy(?:::(\S+))? "(.*)";', re.IGNORECASE)
_HTTP = ("http://", "https://")
_LEFT_OUT = {
    "The following packages have been kept back": "apt holds back",
    "The following upgrades have been deferred due to phasing": "deferred phased updates",
}


def _query_apt(
    runner: CommandRunner, guest: str, parts: Iterable[str], slowness: int
) -> Mapping[str, ScriptSectionOutput]:
    wanted = [shell_section(it, APT_SECONDS[it] * slowness, _SHELL(it)) for it in parts]
    return run(runner, guest, wanted, timeout_s=max_duration_s(wanted) + LOGIN_S)


def read_sources(runner: CommandRunner, guest: str, address: str, slowness: int = 1) -> AptSources:
    """Read a system's apt sources. Raises ``DriverError``."""
    answer = _query_apt(runner, guest, ["sources"], slowness)["sources"]
    return AptSources(guest, address, answer.output())


def read_package_upgrade(
    runner: CommandRunner, guest: str, address: str, slowness: int = 1
) -> PendingGuestUpgrade:
    """Return what ``apt-get dist-upgrade`` would do; ``slowness`` multiplies the timeouts.

    Raises ``Unproven``, ``DriverError``, and ``ValueError`` for unexpected output.
    """
    answers = _query_apt(runner, guest, APT_SECONDS, slowness)
    if answers["installed"].lines == ("no apt",):
        raise Unproven(
            f"{guest} has no apt: upgrades are rehearsed only for Debian, Ubuntu and their "
            "derivatives",
            fix=f"take a snapshot before you upgrade {guest}",
        )
    for answer in answers.values():
        if answer.error is not None:
            raise Unproven(
                f"apt on {guest} cannot plan an upgrade: {answer.error}",
                fix="run `apt-get --simulate dist-upgrade` there, and fix what it reports",
            )
    rows = (line.split() for line in answers["installed"].lines)
    installed = {row[1]: row[2] for row in rows if row[0] not in ("not-installed", "config-files")}
    sources, plan = AptSources(guest, address, answers["sources"].lines), answers["plan"].lines
    age_s = sources.age_s()
    removed = tuple(
        it.rstrip("*")
        for it in packages_under_heading(plan, "The following packages will be REMOVED")
    )
    counts = [int(match[1]) for match in map(_SUMMARY.fullmatch, plan) if match]
    if counts[:1] != [len(removed)]:
        raise ValueError("apt's summary does not match its list of removals")
    notes = [_describe_list_age(guest, age_s)]
    for heading, words in _LEFT_OUT.items():
        if names := packages_under_heading(plan, heading):
            notes.append(f"{words}: {', '.join(names)}")
    return PendingGuestUpgrade(
        guest=guest,
        packages=tuple(_parse_downloads(plan, sources, installed)),
        removed=removed,
        installed=installed,
        lists_age_s=age_s,
        notes=tuple(notes),
    )


def _describe_list_age(guest: str, age_s: float) -> str:
    days = int(age_s // DAY_S)
    age = {0: "less than a day", 1: "1 day"}.get(days, f"{days} days")
    advice = "; run `apt-get update` there to rehearse today's upgrades"
    return f"the newest package list of {guest} is {age} old" + advice * (days >= OLD_LISTS_DAYS)


def _parse_downloads(
    plan: Lines, sources: AptSources, installed: Mapping[str, str]
) -> Iterator[DebianPackage]:
    """Yield the packages to download, from the output of ``apt-get --print-uris``.

    If some files lack SHA-256, ``plan`` lists every file a second time with SHA-512.
    """
    files: dict[str, tuple[str, int, str]] = {}
    for line in (it for it in plan if it.startswith("'")):
        match = _URI.fullmatch(line)
        if match is None:
            raise ValueError("unexpected line from apt-get --print-uris")
        if match[2] not in files or not files[match[2]][2]:
            files[match[2]] = (match[1], int(match[3]), (match[4] or "").lower())
    for file, (uri, size, digest) in sorted(files.items()):
        name, version, architecture = map(unquote, file.rpartition(".")[0].split("_"))
        hold = f"or hold the package {name} on {sources.guest}"
        urls = sources.download_urls(uri)
        if not urls:
            raise Unproven(
                f"package {name} {version} comes from a {uri.partition(':')[0]}: source of "
                f"{sources.guest}, which this computer cannot fetch from",
                fix=f"serve that repository over http or https, {hold}",
            )
        if not digest:
            raise Unproven(
                f"{name} {version} cannot be verified: its repository lists neither SHA-256 nor "
                "SHA-512",
                fix=f"have the repository publish SHA-256 checksums, {hold}",
            )
        yield DebianPackage(
            name=name,
            version=version,
            architecture=architecture,
            file=file,
            size=size,
            digest=digest,
            urls=urls,
            proxy=sources.proxy(urls[0]),
            replaces=installed.get(f"{name}:{architecture}"),
        )


@dataclass
class AptSources:
    """The guest's apt repositories, with their package lists, mirrors and proxies."""

    guest: str
    address: str
    lines: Lines
    _mirrors: dict[str, list[str]] = field(default_factory=dict)

    def _tagged_rows(self, word: str, fields: int) -> list[list[str]]:
        rows = (line.split(" ", fields) for line in self.lines)
        return [row[1:] for row in rows if row[0] == word and len(row) == fields + 1]

    @cached_property
    def _package_list_targets(self) -> list[list[str]]:
        """Return (repository, suite, path in the suite, local file) for each package list."""
        return self._tagged_rows("source", 4)

    def age_s(self) -> float:
        """Return the age of the newest package list. Raises ``Unproven`` if a source has none.

        apt does not keep empty lists, so a source's Release file also counts.
        """
        if not self._package_list_targets:
            raise Unproven(
                f"{self.guest} has no package sources", fix="add a package source in /etc/apt"
            )
        changed = {path: int(time) for time, path in self._tagged_rows("list", 2)}
        lists = {it.partition("_Packages")[0] for it in changed if "_Packages" in it}
        has_lists: dict[str, bool] = {}
        for uri, suite, key, file in self._package_list_targets:
            releases = {
                f"{file.removesuffix(key.replace('/', '_'))}{it}Release" for it in ("In", "")
            }
            there = file.partition("_Packages")[0] in lists or bool(lists and releases & {*changed})
            source = f"{urlsplit(uri).netloc or uri} {suite}"
            has_lists[source] = has_lists.get(source, False) or there
        if missing := [source for source, there in has_lists.items() if not there]:
            raise Unproven(
                f"{self.guest} has no package lists for {', '.join(missing)}",
                fix="run `apt-get update` there, and remove any source that it cannot read",
            )
        ((now,),) = self._tagged_rows("now", 1)
        return max(0, int(now) - max(changed.values()))

    def index_url(self, uri: str) -> str | None:
        """Return the URL of a file that ``apt-get update`` requests, if a source contains it."""
        url = _rewrite_loopback_url(uri, self.address)
        repositories = {row[0].rstrip("/") + "/" for row in self._package_list_targets}
        roots = tuple(root for it in repositories for root in self.download_urls(it))
        escapes = re.search(r"(^|/)\.\.(/|$)|[?#\\]", unquote(url))
        return url if url.startswith(roots) and not escapes else None

    def download_urls(self, uri: str) -> tuple[str, ...]:
        """Return the URLs from which this computer can download apt's ``uri``."""
        urls = [uri]
        if uri.startswith("mirror"):
            roots = (row[0].rstrip("/") for row in self._package_list_targets)
            root = max((it for it in roots if uri.startswith(f"{it}/")), key=len)
            if root not in self._mirrors:
                self._mirrors[root] = _package_mirrors(self._mirror_list(root))
            urls = [it.rstrip("/") + uri.removeprefix(root) for it in self._mirrors[root]]
        usable = [_rewrite_loopback_url(it, self.address) for it in urls if it.startswith(_HTTP)]
        return tuple(usable[:MAX_MIRRORS])

    def _mirror_list(self, root: str) -> list[str]:
        scheme, _, place = root.partition(":")
        if scheme in ("mirror+file", "mirror+copy"):
            return [line for path, line in self._tagged_rows("mirror", 2) if path == place]
        url = f"{scheme.partition('+')[2] or 'http'}:{place}"
        try:
            lines = fetch_mirror_list(_rewrite_loopback_url(url, self.address))
        except DriverError as error:
            raise Unproven(
                f"the list of mirrors that {self.guest} uses cannot be fetched: {error}",
                fix=f"name a single mirror in the apt sources of {self.guest}",
            ) from None
        return [re.sub(r"://[^\s/]*@", "://", line) for line in lines]

    def proxy(self, url: str) -> str | None:
        """Return apt's proxy for a URL; https falls back to the http proxy, as in apt."""
        matches = (it for it in map(_PROXY.fullmatch, self.lines) if it and it[3])
        proxies = {(it[1].lower(), it[2]): it[3] for it in matches}
        parts = urlsplit(url)
        keys = [(it, host) for host in (parts.hostname, None) for it in (parts.scheme, "http")]
        proxy = next((proxies[key] for key in keys if key in proxies), "DIRECT")
        return _rewrite_loopback_url(proxy, self.address) if proxy.startswith(_HTTP) else None


def _package_mirrors(lines: list[str]) -> list[str]:
    """Return the mirrors in a list that serve packages, by priority (apt-transport-mirror(1))."""
    ranked = []
    for url, *tags in (it.split() for it in lines if it.strip() and not it.startswith("#")):
        priority = next((it[9:] for it in tags if re.fullmatch(r"priority:\d+", it)), "inf")
        if "type:index" not in tags or "type:deb" in tags:
            ranked.append((float(priority), url))
    return [url for _, url in sorted(ranked, key=lambda it: it[0])]


# --- Images.


def _read_compose_project(runner: CommandRunner, guest: str, directory: str) -> Lines:
    bound_s = max_duration_s([PROJECT]) + LOGIN_S
    answer = run(runner, guest, [PROJECT], arguments=[directory], timeout_s=bound_s)[PROJECT.name]
    if answer.error is not None:
        raise Unproven(
            f"could not read the Compose project in {directory} on {guest}: {answer.error}",
            fix="check that Docker is running and that `docker compose config` works in that "
            "directory",
        )
    return answer.lines


def parse_engine(info: str, platform: str) -> tuple[DockerRegistrySettings, str]:
    """Parse the ``engine`` and ``platform`` lines of the script ``project``, without their tags."""
    server, config, machine = json.loads(info)
    indexes = config["IndexConfigs"]
    if platform.endswith("/arm") and (arm := re.match(r"arm(v\d)", machine)):
        platform += f"/{arm[1]}"
    default_host = urlsplit(server).netloc
    engine = DockerRegistrySettings(
        default_name=next((it for it in indexes if indexes[it].get("Official")), default_host),
        default_host=default_host,
        mirrors=tuple(config.get("Mirrors") or ()),
        insecure=[name for name, index in indexes.items() if not index["Secure"]],
        insecure_networks=config.get("InsecureRegistryCIDRs") or (),
    )
    return engine, platform


def query_registries(
    engine: DockerRegistrySettings,
    address: str,
    reference: OciImageReference,
    known: set[str],
    platform: str,
) -> tuple[str, OciImageManifest | None]:
    """Look for a newer image; return the URL and result of the first server that answers."""
    errors: list[DriverError] = []
    for url in (_rewrite_loopback_url(it, address) for it in engine.urls(reference)):
        try:
            return url, OciRegistryClient(url).fetch_manifest_if_new(known, reference.tag, platform)
        except DriverError as error:
            errors.append(error)
    # If an insecure registry's certificate was refused, its plain http error is only noise.
    raise next((it for it in errors if isinstance(it, Untrusted)), errors[-1])


class _ComposeContainer(NamedTuple):
    service: str
    reference: str
    image_id: str


@dataclass
class _ComposeImages:
    """One Compose project: the images that its files name, and those that its containers use."""

    label: str
    address: str
    engine: DockerRegistrySettings
    platform: str
    services: Mapping[str, Mapping[str, str]]
    containers: list[_ComposeContainer]
    pulled_as: Mapping[str, list[str]]
    """The registry digests of each image, by image id; empty for a locally built or loaded one."""
    notes: list[str] = field(default_factory=list)

    @classmethod
    def read(cls, label: str, address: str, lines: Lines) -> _ComposeImages:
        def lines_with_tag(word: str) -> list[str]:
            return [it.removeprefix(f"{word} ") for it in lines if it.startswith(f"{word} ")]

        engine, platform = parse_engine(lines_with_tag("engine")[0], lines_with_tag("platform")[0])
        pulled_as = {
            image_id: [it.partition("@")[2] for it in digests or ()]
            for image_id, digests in map(json.loads, lines_with_tag("image"))
        }
        containers = [_ComposeContainer(*json.loads(it)) for it in lines_with_tag("container")]
        return cls(
            label, address, engine, platform, _parse_compose_services(lines), containers, pulled_as
        )

    def pending_images(self, declared: tuple[str, ...]) -> list[ContainerImage]:
        """Return the new images for the services that are declared or have a container."""
        images: dict[tuple[str, str], ContainerImage] = {}
        for service in dict.fromkeys((*declared, *sorted(it.service for it in self.containers))):
            image = self._pending_image(service)
            if image is None:
                continue
            if (same := images.get((image.name, image.manifest))) is not None:
                image = same.model_copy(update={"services": (*same.services, service)})
            images[image.name, image.manifest] = image
        return list(images.values())

    def _pending_image(self, service: str) -> ContainerImage | None:
        keys = self.services.get(service, {})
        text = keys.get("image", "")
        containers = [it for it in self.containers if it.service == service]
        unchanged = bool(containers) and all(it.reference == text for it in containers)
        never_pulled = unchanged and all(self.pulled_as.get(it.image_id) == [] for it in containers)
        try:
            reason = _why_not_pulled(keys, unchanged=unchanged, never_pulled=never_pulled)
        except ValueError as error:
            raise Unproven(
                f"{self.label}/{service}: {error}",
                fix="correct the Compose file, or set the variables in the project's .env file",
            ) from None
        if reason is not None:
            self.notes.append(f"{self.label}/{service} keeps its image: {reason}")
            return None
        reference = OciImageReference.parse(text)
        ids = {it.image_id for it in containers}
        known = {*ids, *self.pulled_as.get(min(ids), ())} if len(ids) == 1 else set()
        try:
            url, manifest = query_registries(
                self.engine, self.address, reference, known, keys.get("platform", self.platform)
            )
        except DriverError as error:
            unknown = isinstance(error, HttpError) and error.status in (*NOT_FOUND, *LOGIN_WANTED)
            if not (unknown and never_pulled):
                raise Unproven(
                    f"{self.label}/{service}: could not check image {text} for updates: {error}",
                    fix=remedy_for(error),
                ) from None
            self.notes.append(f"{self.label}/{service} keeps its image: {_LOCAL}, and {error}")
            return None
        if manifest is None:
            return None
        return ContainerImage(
            project=self.label,
            services=(service,),
            reference=text,
            name="{}/{}:{}".format(*self.engine.fully_qualified(reference)),
            url=url,
            manifest=manifest.digest,
            config=manifest.config.digest,
            size=sum(manifest.blob_sizes.values()),
        )


_LOCAL = "the image was built or loaded on the guest"


def _why_not_pulled(keys: Mapping[str, str], *, unchanged: bool, never_pulled: bool) -> str | None:
    """Return why a service's image would not be pulled, or ``None`` if it would.

    ``unchanged`` means that its containers already use the reference in the Compose file.
    """
    text, policy = keys.get("image", ""), keys.get("pull_policy", "")
    if "build" in keys:
        return "Compose builds the image"
    if not text:
        return "the Compose file does not define this service"
    if "@" in text or re.fullmatch(r"(sha256:)?[0-9a-f]{64}", text):
        note = "" if unchanged else ", and a change of the digest is not rehearsed"
        return f"the image is pinned by digest{note}"
    reference = OciImageReference.parse(text)
    present = policy in ("missing", "if_not_present") and unchanged and reference.tag != "latest"
    if present or policy in ("never", "build"):
        return f"the service has `pull_policy: {policy}`"
    return _LOCAL if never_pulled and not reference.host else None


def _parse_compose_services(lines: Lines) -> dict[str, dict[str, str]]:
    """Parse each service's settings from the filtered output of ``docker compose config``."""
    services: dict[str, dict[str, str]] = {}
    keys: dict[str, str] = {}
    within = False
    for line in lines:
        key, _, value = (it.strip(" \"'") for it in line.partition(":"))
        if not line.startswith(" "):
            within = key == "services"
        elif within and line.startswith("    "):
            keys[key] = value
        elif within:
            keys = services.setdefault(key, {})
    if not services:
        raise ValueError("Compose lists no services")
    return services
