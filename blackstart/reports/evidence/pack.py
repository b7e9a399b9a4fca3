"""Creates and verifies evidence packs: a drill's files, and its place in the site's chain of
drills.

A pack is a reproducible ZIP file (no compression, fixed dates), so that any changed byte is
detected. ``manifest.json`` has the SHA-256 of each file and the chain of drills. An ssh signature
of the manifest shows who made the pack, and that it was not replaced.
"""

import hashlib
import io
import json
import subprocess
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory
from typing import Any

from pydantic import Field, TypeAdapter, ValidationError

from blackstart.drills.safety import journal
from blackstart.drills.safety.chain import numbered_drills
from blackstart.errors import JournalError, Unproven, UsageError
from blackstart.model.values.encodings import decode
from blackstart.model.values.observed import Record
from blackstart.pace import paced
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.summary import FILE_NAME as SUMMARY
from blackstart.reports.drill.summary import DrillSummary, summary_of, verbatim_summary
from blackstart.reports.evidence.pack_page import concerns, pack_page
from blackstart.reports.evidence.page import format_utc_timestamp
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.reports.history.record import MissedScheduledRun, missed_runs
from blackstart.runtime.redaction import mask_record

FORMAT = 8
"""The format of new packs; older ones stay readable. Format 2 added notifications and ``missed``.
Since format 3, the generated sentences in ``summary.json`` may differ between versions.
Format 4 added the path, cause and fix of a failure, and the result and attachments of the test.
Formats 5 to 7 contain a drill of format 3 to 5. Format 8 added ``headline`` to the summary."""
MANIFEST, SIGNATURE, PAGE, DRILL = "manifest.json", "manifest.json.sig", "report.html", "drill/"
FINDINGS = "findings.json"
_FINDINGS = TypeAdapter(tuple[TrackedFinding, ...])
LARGEST = 1 << 30
"""The size limit of a pack that is read, in bytes."""
_DATE = (1980, 1, 1, 0, 0, 0)


class HashChainEntry(Record):
    """One drill in the hash chain that links all drills of a site.

    - ``verdict``: ``unproven`` if the drill did not finish.
    - ``head``: the last hash of its journal.
    - ``then``: what that hash was when the next drill began.
    - ``after``: the hash that this drill recorded for the previous one.
    """

    number: int
    drill: str
    verdict: str
    head: str
    then: str
    after: str


class EvidenceManifest(Record):
    """The manifest of an evidence pack. ``files`` has SHA-256 sums by name; ``made_at`` is in UTC.

    ``missed`` are scheduled runs that never began, and so are not in the chain.
    """

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    site: str
    drill: str
    made_at: str
    made_by: str
    files: dict[str, str]
    chain: tuple[HashChainEntry, ...]
    missed: tuple[MissedScheduledRun, ...] = ()


def pack(
    directory: Path, *, made_at: str, made_by: str, findings: Sequence[TrackedFinding] = ()
) -> Mapping[str, bytes]:
    """Return the files of an unsigned evidence pack by name; ``findings`` are those of the site.

    Raises ``JournalError`` if any journal of the site is damaged, and ``UsageError`` for a
    simulated drill. A twin drill is not part of the site's chain, so its pack has none.
    """
    recorded = read_directory(directory)
    summary = summary_of(recorded)
    if summary.simulated:
        raise UsageError(
            f"{directory.name} is a simulated drill, so it is not evidence of a real site; "
            "choose a drill that ran without --simulated"
        )
    files = {
        f"{DRILL}{path.relative_to(directory)}": path.read_bytes()
        for path in sorted(directory.rglob("*"))
        if path.is_file() and not path.is_symlink()
    }
    files[f"{DRILL}{SUMMARY}"] = _serialise_summary(
        facts_of(verbatim_summary(recorded), directory).stored_summary()
    )
    places = () if summary.twin else tuple(_chain_entries(directory.parent, summary.site))
    packed_findings = tuple(
        finding
        for finding in findings
        if finding.closed is None or concerns(finding, directory.name)
    )
    findings_json = _FINDINGS.dump_json(packed_findings, indent=1).decode()
    files[FINDINGS] = f"{mask_record(findings_json)}\n".encode()
    missed = () if summary.twin else missed_runs(directory.parent, summary.site)
    standing = _describe_chain_position(places, directory.name)
    origin = f"{made_by} made this pack on {format_utc_timestamp(made_at)}."
    files[PAGE] = pack_page(
        recorded, summary, origin=origin, standing=standing, findings=packed_findings, missed=missed
    ).encode()
    manifest = EvidenceManifest(
        site=summary.site,
        drill=directory.name,
        made_at=made_at,
        made_by=made_by,
        files={name: _sha256_hex(content) for name, content in files.items()},
        chain=places,
        missed=missed,
    )
    return {MANIFEST: f"{manifest.model_dump_json(indent=1)}\n".encode(), **files}


def _serialise_summary(summary: DrillSummary) -> bytes:
    """Serialise a summary for a pack, without the forecast, which is no evidence about the site."""
    proven = summary.model_copy(update={"forecast": None, "score": None})
    return f"{proven.model_dump_json(indent=1, by_alias=True)}\n".encode()


def _summary_matches(stored: bytes | None, summary: DrillSummary) -> bool:
    """Return whether a pack's stored ``summary.json`` agrees with one rebuilt from its journal.

    Generated sentences are not compared, because they differ between versions of blackstart. Like
    ``report.html``, they are protected only by the checksums and the signature.
    """
    try:
        return _summary_without_wording(stored or b"") == _summary_without_wording(
            _serialise_summary(summary)
        )
    except ValueError, LookupError, TypeError:
        return False


def _summary_without_wording(content: bytes) -> dict[str, Any]:
    document: dict[str, Any] = json.loads(content)
    del document["reason"]
    for guest in document["guests"]:
        del guest["note"]
    for probe in document["probes"]:
        probe["distrusted"] = probe["distrusted"] is not None
    return document


def _sha256_hex(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _chain_entries(drills: Path, site: str) -> Iterator[HashChainEntry]:
    every = tuple(numbered_drills(drills, site))
    found_next = [*(link.hash for _, link in every[1:]), ""]
    for (directory, link), following in zip(every, found_next, strict=False):
        reading = journal.read(directory / journal.FILE_NAME)
        entries = reading.entries
        head = entries[-1].hash
        yield HashChainEntry(
            number=link.number,
            drill=directory.name,
            verdict=journal.recorded_verdict(reading).value,
            head=head,
            then=following if any(entry.hash == following for entry in entries) else head,
            after=link.hash,
        )


def _describe_chain_position(places: Sequence[HashChainEntry], drill: str) -> str:
    own = [place.number for place in places if place.drill == drill]
    return f"number {own[0]} of {places[-1].number} on this site" if own else "not numbered"


def as_zip(files: Mapping[str, bytes]) -> bytes:
    """Return the files as a reproducible ZIP archive."""
    held = io.BytesIO()
    with zipfile.ZipFile(held, "w", zipfile.ZIP_STORED) as target:
        for name in sorted(files):
            target.writestr(zipfile.ZipInfo(name, _DATE), files[name])
    return held.getvalue()


def unzip(file: Path) -> Mapping[str, bytes]:
    """Read the files of a pack. Raises ``UsageError`` if it is missing, ``Unproven`` if changed."""
    try:
        if file.stat().st_size > LARGEST:
            raise UsageError(f"{file} is larger than {LARGEST >> 20} MiB, the limit for a pack")
        content = file.read_bytes()
    except OSError as error:
        raise UsageError(
            f"{file}: {error.strerror}; pass a file that blackstart evidence wrote"
        ) from error
    try:
        with zipfile.ZipFile(io.BytesIO(content)) as source:
            held = source.infolist()
            whole = sum(item.file_size for item in held) <= len(content)
            if not whole or any(item.compress_type != zipfile.ZIP_STORED for item in held):
                raise zipfile.BadZipFile("it is compressed, which evidence packs never are")
            files = {item.filename: source.read(item) for item in held}
    except (zipfile.BadZipFile, NotImplementedError, RuntimeError, ValueError, EOFError) as error:
        raise Unproven(f"{file}: the pack is damaged: {error}") from error
    if as_zip(files) != content:
        raise Unproven(f"{file}: the pack was changed after it was made, or is not blackstart's")
    return files


def verify_pack(files: Mapping[str, bytes]) -> EvidenceManifest:
    """Verify a pack's checksums, chain and summary; return its manifest or raise ``Unproven``."""
    manifest = _parse_manifest(files)
    held = {
        name: _sha256_hex(it) for name, it in files.items() if name not in {MANIFEST, SIGNATURE}
    }
    if wrong := sorted(set(held.items()) ^ set(manifest.files.items())):
        names = ", ".join(dict.fromkeys(name for name, _ in wrong))
        raise Unproven(f"files in the pack were changed, added or removed: {names}")
    _check_chain(manifest)
    if outside := [name for name in (manifest.drill, *files) if not _is_safe_relative_path(name)]:
        raise Unproven(f"the pack has a path that leads outside its directory: {outside[0]!r}")
    with TemporaryDirectory() as scratch:
        directory = Path(scratch) / manifest.drill
        for name, content in files.items():
            if name.startswith(DRILL):
                path = directory / name.removeprefix(DRILL).lstrip("/")
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
        try:
            recorded = read_directory(directory)
            recomputed = verbatim_summary(recorded)
            if manifest.format >= 8:
                recomputed = facts_of(recomputed, directory).stored_summary()
        except (JournalError, ValueError, LookupError) as error:
            raise Unproven(f"the pack's journal is invalid: {error}") from error
    if recomputed.simulated:
        raise Unproven("the pack's drill was simulated, so it is not evidence of a real site")
    if (
        not _summary_matches(files.get(f"{DRILL}{SUMMARY}"), recomputed)
        or recomputed.site != manifest.site
    ):
        raise Unproven(f"{DRILL}{SUMMARY} does not match the pack's journal")
    own = [place for place in manifest.chain if place.drill == manifest.drill]
    if own and own[0].head != recorded.journal.entries[-1].hash:
        raise Unproven(
            f"the pack's journal does not match drill {own[0].number} in the chain of "
            "journal hashes"
        )
    return manifest


def is_of_twin_drill(files: Mapping[str, bytes]) -> bool:
    """Return whether a pack that has passed ``verify_pack`` is that of a twin drill."""
    return bool(json.loads(files[f"{DRILL}{SUMMARY}"]).get("twin"))


def _is_safe_relative_path(name: str) -> bool:
    """Return whether an untrusted file name from a pack stays inside the extraction directory."""
    path = PurePosixPath(name)
    return name.isprintable() and not path.is_absolute() and ".." not in path.parts


def _parse_manifest(files: Mapping[str, bytes]) -> EvidenceManifest:
    try:
        document: Any = json.loads(files[MANIFEST])
        if isinstance(document, dict) and document.get("format", 0) > FORMAT:
            raise UsageError(
                "this pack was made by a later version of blackstart; verify it with that version"
            )
        return EvidenceManifest.model_validate(document)
    except (KeyError, TypeError, ValueError, ValidationError) as error:
        raise Unproven(f"{MANIFEST} is missing or damaged") from error


def _check_chain(manifest: EvidenceManifest) -> None:
    """Raise ``Unproven`` unless the drills count up from 1 and each refers to the one before."""
    for before, place in zip(manifest.chain, manifest.chain[1:], strict=False):
        if place.number != before.number + 1:
            raise Unproven(
                f"drill {before.number + 1} of {manifest.site} is missing from the "
                "chain of journal hashes"
            )
        if place.after != before.then:
            raise Unproven(
                f"drill {place.number} does not follow drill {before.number} in the "
                "chain of journal hashes"
            )
    if manifest.chain and manifest.chain[0].number != 1:
        raise Unproven(f"the drills before number {manifest.chain[0].number} are missing")
    if manifest.chain and manifest.chain[0].after:
        raise Unproven(f"the chain's first drill of {manifest.site} refers to an earlier drill")


# --- Signatures with ssh keys, made and checked by ssh-keygen(1) itself: any reviewer has it.

NAMESPACE = "blackstart"
"""The ssh signature namespace, so that signatures made for other purposes do not count."""
SIGN_S, CHECK_S = paced(120.0), paced(20.0)
"""The timeouts of ssh-keygen; to sign, the user may have to type a passphrase or touch a key."""


def sign(content: bytes, key: Path) -> bytes:
    """Sign content with an ssh key. Raises ``UsageError`` with ssh-keygen's error message."""
    done = _run_ssh_keygen(["sign", "-n", NAMESPACE, "-f", str(key)], content, SIGN_S)
    if done.returncode != 0 or not done.stdout:
        raise UsageError(f"cannot sign with {key}: {_last_line(done.stderr)}")
    return done.stdout


def verify_signature(
    content: bytes, signature: bytes, signers: Path, at: datetime | None = None
) -> str:
    """Verify a signature, and return the signer's name in the allowed signers file.

    The key must have been valid at the time ``at``, by default now. Raises ``Unproven``.
    """
    with TemporaryDirectory() as scratch:
        held, allowed = Path(scratch, "signature"), Path(scratch, "allowed_signers")
        held.write_bytes(signature)
        allowed.write_text(decode(signers.read_bytes(), "replace").replace("\r\n", "\n"))
        for time in _verify_time_options(at):
            given = ["-f", str(allowed), "-s", str(held), *time]
            found = _run_ssh_keygen(["find-principals", *given], b"", CHECK_S)
            if b"verify-time" not in found.stderr:
                break
        names = found.stdout.decode(errors="replace").splitlines()
        if found.returncode != 0 or not names:
            when = f" as of {at.isoformat()}" if at else ""
            # The lines before the last say which key has expired.
            stderr = found.stderr.decode(errors="replace").replace(str(allowed), str(signers))
            reason = "; ".join(stderr.strip().splitlines()[-2:]) or "no reason given"
            raise Unproven(f"the pack was not signed by anyone in {signers}{when}: {reason}")
        valid = _run_ssh_keygen(
            ["verify", *given, "-I", names[0], "-n", NAMESPACE], content, CHECK_S
        )
    if valid.returncode != 0:
        reason = _last_line(valid.stderr or valid.stdout).replace(str(allowed), str(signers))
        raise Unproven(f"the signature is not valid: {reason}")
    return names[0]


def _verify_time_options(at: datetime | None) -> list[list[str]]:
    """Return the ``verify-time`` options to try: UTC, then local time for OpenSSH before 9.1."""
    if at is None:
        return [[]]
    times = f"{at.astimezone(UTC):%Y%m%d%H%M%S}Z", f"{at.astimezone():%Y%m%d%H%M%S}"
    return [[f"-Overify-time={time}"] for time in times]


def _run_ssh_keygen(
    words: list[str], content: bytes, timeout_s: float
) -> subprocess.CompletedProcess[bytes]:
    try:
        return subprocess.run(
            ["ssh-keygen", "-Y", *words],
            input=content,
            capture_output=True,
            timeout=timeout_s,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UsageError(f"ssh-keygen: {error}; install the OpenSSH client") from error


def _last_line(said: bytes) -> str:
    lines = said.decode(errors="replace").strip().splitlines()
    return lines[-1] if lines else "no reason given"
