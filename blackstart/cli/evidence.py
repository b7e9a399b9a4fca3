"""``blackstart evidence``: packs a drill into one file for an auditor, and checks such packs."""

from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.cli.options import drills_option
from blackstart.drills.safety.state_directory import user_at_host
from blackstart.errors import Unproven, UsageError
from blackstart.model.site.site_kind import TWIN_LIMITS
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.twin_drills import drill_directory
from blackstart.reports.evidence.pack import (
    MANIFEST,
    SIGNATURE,
    as_zip,
    is_of_twin_drill,
    pack,
    sign,
    unzip,
    verify_pack,
    verify_signature,
)
from blackstart.reports.findings.store import load_current_findings
from blackstart.runtime.permissions import write_private

KEY = click.Path(exists=True, dir_okay=False, path_type=Path)
OF_TWINS = f"TWIN: the real site was not tested. {TWIN_LIMITS}"


class _DefaultCommandGroup(click.Group):
    """A click group that treats ``blackstart evidence DRILL`` as ``evidence make DRILL``."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        known = args[0] in self.commands
        return super().resolve_command(ctx, args if known else ["make", *args])


@click.group(cls=_DefaultCommandGroup)
def evidence() -> None:
    """Pack a drill into one file for an auditor, or check a pack.

    \b
      blackstart evidence reports/drills/20261220-071413-test_node_reboot-pve1 -o pack.zip \\
          --key ~/.ssh/id_ed25519
      blackstart evidence verify pack.zip --signers allowed_signers
    """


@evidence.command()
@click.argument("drill")
@drills_option("The directory of stored drills.")
@click.option(
    "-o",
    "output",
    type=click.Path(path_type=Path, dir_okay=False),
    required=True,
    help="The zip file to write.",
)
@click.option("--key", type=KEY, help="Sign the evidence pack with this ssh private key.")
def make(drill: str, drills: Path, output: Path, key: Path | None) -> None:
    """Pack a drill into a zip file.

    DRILL is the drill's directory or its name. The pack holds the journal, the facts, the probe
    samples and a printable report. It also records the drill's position in the hash chain of all
    drills of the site, so a failed drill cannot be omitted unnoticed. Without --key, the pack
    reveals corruption but does not prove who made it.
    """
    directory = next(
        (it for it in (drill_directory(drills, drill), Path(drill)) if it.is_dir()), None
    )
    if directory is None:
        raise UsageError(
            f"there is no drill {drill} in {drills}; to list the drills, run: ls {drills}"
        )
    now = datetime.now(UTC).isoformat(timespec="seconds")
    directory = directory.absolute()
    store = load_current_findings(directory.parent, read_directory(directory).site)
    findings = (*store.past, *store.findings)
    files = dict(pack(directory, made_at=now, made_by=user_at_host(), findings=findings))
    if key is not None:
        files[SIGNATURE] = sign(files[MANIFEST], key)
    write_private(output, as_zip(files))
    unsigned = "" if key else "; NOT SIGNED (add --key to sign it)"
    click.echo(f"wrote {output} with {len(files)} files{unsigned}")
    if is_of_twin_drill(files):
        click.echo(OF_TWINS)


@evidence.command()
@click.argument("pack_file", metavar="PACK", type=click.Path(path_type=Path))
@click.option(
    "--signers", type=KEY, help="The trusted signers, in ssh-keygen's allowed_signers format."
)
def verify(pack_file: Path, signers: Path | None) -> None:
    """Check the integrity and signature of a pack.

    Exit code 0: the pack is intact; 3: it was modified, or --signers was given and the signature is
    missing or invalid.
    """
    files = unzip(pack_file)
    manifest = verify_pack(files)
    if signers is not None:
        if SIGNATURE not in files:
            raise Unproven(f"{pack_file} is not signed")
        _show_signer(files[MANIFEST], files[SIGNATURE], signers, manifest.made_at)
    elif SIGNATURE in files:
        click.echo("the evidence pack is signed; add --signers FILE to check the signature")
    else:
        click.echo("NOT SIGNED: the evidence pack is intact, but anyone could have made it")
    failed = sum(place.verdict != "pass" for place in manifest.chain)
    click.echo(
        f"{manifest.drill} on {manifest.site}, packed {manifest.made_at} by {manifest.made_by}"
    )
    if is_of_twin_drill(files):
        click.echo(OF_TWINS)
        return
    click.echo(
        f"chain: {len(manifest.chain)} drills of the site, none missing; {failed} did not pass"
    )


def _show_signer(manifest: bytes, signature: bytes, signers: Path, made_at: str) -> None:
    """Verify a pack's signature and print the signer.

    The key is checked as of the pack's date, so that a pack stays valid after the key expires.
    """
    try:
        made = min(datetime.fromisoformat(made_at).astimezone(UTC), datetime.now(UTC))
    except ValueError, OverflowError:
        raise Unproven(f"{MANIFEST}: made_at is not a valid time") from None
    click.echo(f"signed by {verify_signature(manifest, signature, signers, made)}")
    click.echo(f"the key's validity was checked as of {made.isoformat(timespec='seconds')}")
    try:
        verify_signature(manifest, signature, signers)
    except Unproven:
        click.echo(
            "THE SIGNING KEY HAS EXPIRED since the date of the pack, and that date is "
            "only the signer's claim"
        )
