"""A pack of evidence shows every later change, and the place of a drill among all of its site."""

import hashlib
import json
import re
import shutil
import subprocess
import zipfile
from collections.abc import Callable, Mapping, Sequence
from datetime import date
from html import unescape
from pathlib import Path
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.drills.safety.chain import next_chain_link
from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.evidence.pack import (
    FINDINGS,
    FORMAT,
    MANIFEST,
    PAGE,
    SIGNATURE,
    as_zip,
    pack,
    sign,
    unzip,
    verify_pack,
    verify_signature,
)
from blackstart.reports.evidence.page import TO_DO
from blackstart.reports.findings.store import load_current_findings
from blackstart.reports.findings.tracked_finding import TrackedFinding
from tests.support.reports.drill_directory import Story, make

ODD = "<script>alert('x')</script> & \x1b[31m"
LATE = Judgement(name="guests_boot", target="pve1", verdict=Verdict.FAIL, reason=ODD)


def drills(folder: Path, count: int = 4) -> list[Path]:
    """Drills of one site in a chain; the second failed."""
    made = []
    for number in range(count):
        link = next_chain_link(folder, "rack").document()
        story = Story(extra=(LATE,) if number == 1 else (), chain=link)
        made.append(make(folder, story, number))
        write_summary(made[-1])
    return made


def packed(directory: Path, findings: Sequence[TrackedFinding] = ()) -> dict[str, bytes]:
    told = {"made_at": "2026-01-02T00:00:00+00:00", "made_by": "ops@home"}
    return dict(pack(directory, **told, findings=findings))


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("evidence")


@pytest.fixture(scope="module")
def whole(folder: Path) -> dict[str, bytes]:
    """The pack of the third of four drills."""
    return packed(drills(folder / "drills")[2])


@pytest.fixture(scope="module")
def key(folder: Path) -> Path:
    if shutil.which("ssh-keygen") is None:
        pytest.skip("ssh-keygen is not here")
    for name in ("key", "other"):
        made = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / name]
        subprocess.run(made, check=True, timeout=60)
    public = (folder / "key.pub").read_text()
    (folder / "signers").write_text(f"ops@home {public}")
    return folder / "key"


def test_evidence_pack_has_the_drill_files_and_its_position_in_the_drill_history(
    whole: dict[str, bytes],
) -> None:
    manifest = verify_pack(whole)
    assert [(place.number, place.verdict) for place in manifest.chain] == [
        (1, "pass"),
        (2, "fail"),
        (3, "pass"),
        (4, "pass"),
    ]
    assert "number 3 of 4 on this site" in whole[PAGE].decode()
    assert re.search(r"web<small> \(HTTP\)</small></th>.*?≤ 80s</td>", whole[PAGE].decode()), (
        "timeline"
    )
    assert {"drill/journal.jsonl", "drill/samples.json", "drill/summary.json"} <= set(whole)


@pytest.mark.extended
def key_rows(files: dict[str, bytes]) -> dict[str, str]:
    table = files[PAGE].decode().partition("</table>")[0]
    return dict(re.findall(r"<tr><td>(.*?)</td><td>(.*?)</td>", table))


def findings_under(files: dict[str, bytes], title: str) -> dict[str, str]:
    """Return the text of each finding below a heading, by its name and state."""
    text = files[PAGE].decode().partition(f"<h2>{title}</h2>")[2].partition("<h2>")[0]
    return dict(re.findall(r"<h3>(.*?)</h3>(.*?)</ul>", text))


def test_packs_of_a_failure_and_of_its_retest_say_what_became_of_each_finding(
    folder: Path, whole: object
) -> None:
    _, failed, retest, later = sorted((folder / "drills").iterdir())
    (late,) = load_current_findings(folder / "drills", "rack").findings
    owned = late.model_copy(update={"owner": "anna", "due": date(2026, 1, 31)})
    fixed = [
        owned.model_copy(update={"item": f"hosts/pve1/units/{unit}"}).closed_at(
            late.seen, retest.name
        )
        for unit in ("a.service", "b.service")
    ]
    for drill in (failed, retest):
        files = packed(drill, fixed)
        verify_pack(files)
        shown = findings_under(files, "Findings of this drill")
        assert [*shown] == ["a.service on pve1: closed", "b.service on pve1: closed"]
        assert all(failed.name in text and retest.name in text for text in shown.values())
        assert len(json.loads(files[FINDINGS])) == 2
        assert f'id="{TO_DO}"' not in files[PAGE].decode()
    assert f'id="{TO_DO}"' in packed(failed, [owned])[PAGE].decode()
    files = packed(later, [owned, *fixed])
    (text,) = findings_under(files, "Other open findings of the site").values()
    assert "anna" in text
    assert "2026-01-31" in text
    assert [finding["due"] for finding in json.loads(files[FINDINGS])] == ["2026-01-31"]


def test_page_begins_with_its_origin_the_faults_the_objective_and_the_stand_ins(
    tmp_path: Path,
) -> None:
    files = packed(make(tmp_path, Story(held_s=0.0, renewals={"docker1": 100.0})))
    rows, summary = key_rows(files), json.loads(files["drill/summary.json"])
    assert rows["Broken on purpose"] == "reboot pve1, then lease-renewal docker1"
    assert format_duration(summary["headline"]["budget_s"]) in rows["Objective"]
    assert format_duration(summary["headline"]["recovery_s"]) in rows["Recovery time"]
    assert rows["Stand-ins"] == "; ".join(summary["parts"]["stand_in"]) != ""
    introduction = files[PAGE].decode().partition("<table")[0]
    assert "ops@home" in introduction
    assert "2026-01-02" in introduction


def test_signature_is_checked_by_the_command_on_the_page(
    whole: dict[str, bytes], folder: Path, key: Path, tmp_path: Path
) -> None:
    (command,) = re.findall(r">(ssh-keygen .*?)</code>", whole[PAGE].decode())
    (tmp_path / "allowed_signers").write_bytes((folder / "signers").read_bytes())
    (tmp_path / SIGNATURE).write_bytes(sign(whole[MANIFEST], key))
    script = ["sh", "-c", unescape(command).replace("NAME", "ops@home")]
    for manifest, is_valid in ((whole[MANIFEST], True), (b"{}", False)):
        (tmp_path / MANIFEST).write_bytes(manifest)
        result = subprocess.run(script, cwd=tmp_path, capture_output=True, check=False)
        assert (result.returncode == 0) is is_valid


@pytest.mark.parametrize("headline", [{"recovery_s": 1.0}, None])
def test_headline_must_match_the_journal_and_only_earlier_formats_may_lack_it(
    whole: dict[str, bytes], headline: object
) -> None:
    summary = json.loads(whole["drill/summary.json"]) | {"headline": headline}
    content = json.dumps(
        summary if headline else {k: v for k, v in summary.items() if k != "headline"}
    )
    manifest = json.loads(whole[MANIFEST])
    manifest["files"]["drill/summary.json"] = hashlib.sha256(content.encode()).hexdigest()
    files = whole | {"drill/summary.json": content.encode()}
    with pytest.raises(Unproven, match="does not match"):
        verify_pack(files | {MANIFEST: json.dumps(manifest).encode()})
    if headline is None:
        assert verify_pack(files | {MANIFEST: json.dumps(manifest | {"format": 7}).encode()})


def test_intact_evidence_pack_verifies_but_a_truncated_or_extended_one_does_not(
    whole: dict[str, bytes], tmp_path: Path
) -> None:
    content = as_zip(whole)
    file = tmp_path / "pack.zip"
    file.write_bytes(content)
    assert verify_pack(unzip(file)).drill.endswith("pve1")
    for changed in (content[:-1], content + b"\0", content * 2, b"", b"PK"):
        file.write_bytes(changed)
        with pytest.raises(BlackstartError):
            verify_pack(unzip(file))


def edited(
    whole: Mapping[str, bytes], edit: Callable[[list[dict[str, object]]], object]
) -> dict[str, bytes]:
    manifest = json.loads(whole[MANIFEST])
    edit(manifest["chain"])
    return {**whole, MANIFEST: json.dumps(manifest).encode()}


def renumbered(chain: list[dict[str, object]]) -> None:
    """The failed drill is gone, and the others close the gap."""
    chain.pop(1)
    for number, place in enumerate(chain, start=1):
        place["number"] = number


@pytest.mark.parametrize(
    ("edit", "said"),
    [
        (lambda chain: chain.pop(1), "drill 2 of rack is missing"),
        (lambda chain: chain.pop(0), "before number 2 are missing"),
        (renumbered, "does not follow"),
        (lambda chain: chain.insert(1, chain.pop(2)), "missing from the chain"),
        (lambda chain: chain[2].update(head="0" * 64, then="0" * 64), "does not follow"),
    ],
)
def test_evidence_verification_detects_a_dropped_swapped_or_renumbered_drill(
    whole: dict[str, bytes], edit: Callable[[list[dict[str, object]]], object], said: str
) -> None:
    with pytest.raises(Unproven, match=said):
        verify_pack(edited(whole, edit))


def test_evidence_verification_detects_a_site_name_that_differs_from_the_journal(
    whole: dict[str, bytes],
) -> None:
    manifest = {**json.loads(whole[MANIFEST]), "site": "home"}
    with pytest.raises(Unproven, match="does not match the pack's journal"):
        verify_pack({**whole, MANIFEST: json.dumps(manifest).encode()})


@pytest.mark.extended
def test_deleted_failed_drill_leaves_a_gap_in_the_evidence_chain(tmp_path: Path) -> None:
    made = drills(tmp_path)
    shutil.rmtree(made[1])
    with pytest.raises(Unproven, match="drill 2 of rack is missing"):
        verify_pack(packed(made[3]))


def test_evidence_verification_detects_a_summary_that_its_journal_does_not_support(
    whole: dict[str, bytes],
) -> None:
    better = whole["drill/summary.json"].replace(b"rack", b"home")
    manifest = json.loads(whole[MANIFEST])
    files = {**whole, "drill/summary.json": better}
    manifest["files"]["drill/summary.json"] = hashlib.sha256(better).hexdigest()
    with pytest.raises(Unproven, match="does not match the pack's journal"):
        verify_pack({**files, MANIFEST: json.dumps(manifest).encode()})


def with_summary(whole: dict[str, bytes], summary: object) -> dict[str, bytes]:
    content, manifest = json.dumps(summary).encode(), json.loads(whole[MANIFEST])
    manifest["files"]["drill/summary.json"] = hashlib.sha256(content).hexdigest()
    return {**whole, "drill/summary.json": content, MANIFEST: json.dumps(manifest).encode()}


def test_evidence_summary_with_the_wording_of_another_version_still_verifies(
    whole: dict[str, bytes],
) -> None:
    summary = json.loads(whole["drill/summary.json"])
    summary["reason"], summary["guests"][0]["note"] = "all 26 judgements hold", "back in budget"
    assert verify_pack(with_summary(whole, summary)).site == "rack"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "change",
    [
        lambda it: it.update(verdict="unproven"),
        lambda it: it["guests"][0].update(within=None),
        lambda it: it["probes"][0].update(distrusted="too few samples"),
        lambda it: it["invariants"][0].update(reason="something else"),
        lambda it: it.update(guests=None),
        dict.clear,
    ],
)
def test_evidence_summary_with_altered_results_does_not_verify(
    whole: dict[str, bytes], change
) -> None:
    summary = json.loads(whole["drill/summary.json"])
    change(summary)
    with pytest.raises(Unproven, match="does not match the pack's journal"):
        verify_pack(with_summary(whole, summary))


@pytest.mark.parametrize("name", ["drill/../../outside", "/outside", "drill", "nul\0"])
def test_untrusted_evidence_pack_cannot_write_outside_its_directory(
    whole: dict[str, bytes], name: str
) -> None:
    manifest = json.loads(whole[MANIFEST])
    manifest["files"][name] = hashlib.sha256(b"x").hexdigest()
    if name == "drill":  # the name of the directory itself
        del manifest["files"][name]
        manifest["drill"] = "../outside"
    files = whole if name == "drill" else {**whole, name: b"x"}
    with pytest.raises(Unproven, match="outside its directory"):
        verify_pack({**files, MANIFEST: json.dumps(manifest).encode()})


def test_compressed_evidence_pack_is_rejected_as_a_possible_zip_bomb(tmp_path: Path) -> None:
    with zipfile.ZipFile(tmp_path / "bomb.zip", "w", zipfile.ZIP_DEFLATED) as bomb:
        bomb.writestr("manifest.json", "0" * 10**6)
    with pytest.raises(Unproven, match="it is compressed"):
        unzip(tmp_path / "bomb.zip")


@pytest.mark.extended
def test_signature_check_detects_a_rewritten_evidence_manifest(
    whole: dict[str, bytes], key: Path, folder: Path
) -> None:
    signature = sign(whole[MANIFEST], key)
    assert verify_signature(whole[MANIFEST], signature, folder / "signers") == "ops@home"
    backdated = whole[MANIFEST].replace(b"2026-01-02", b"2025-01-02")
    with pytest.raises(Unproven, match="not valid"):
        verify_signature(backdated, signature, folder / "signers")
    with pytest.raises(Unproven, match="not signed by anyone"):
        verify_signature(
            whole[MANIFEST], sign(whole[MANIFEST], folder / "other"), folder / "signers"
        )
    with pytest.raises(UsageError, match="cannot sign"):
        sign(whole[MANIFEST], folder / "signers")


def test_evidence_page_escapes_text_from_the_site(folder: Path) -> None:
    failed = packed(sorted((folder / "drills").iterdir())[1])
    text = failed[PAGE].decode()
    assert "<script>" not in text
    assert "\x1b" not in text
    assert "&lt;script&gt;alert('x')&lt;/script&gt; &amp;" in text
    assert re.search(r"https?://", text) is None, "it asks no other server"
    ElementTree.fromstring(re.sub(r"<(meta|img|wbr)([^>]*)>", r"<\1\2/>", text.split("\n", 1)[1]))


def test_evidence_command_creates_and_verifies_a_pack(
    key: Path, folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    drill = min(path.name for path in (folder / "drills").iterdir())
    given = ["evidence", drill, "--drills", str(folder / "drills"), "-o", "pack.zip"]

    def run(*words: str) -> tuple[int, str]:
        done = CliRunner().invoke(blackstart, words)
        if isinstance(done.exception, BlackstartError):
            return done.exception.exit_code, str(done.exception)
        return done.exit_code, done.output

    check_it = ("evidence", "verify", "pack.zip", "--signers", str(folder / "signers"))
    assert run(*given) == (0, "wrote pack.zip with 6 files; NOT SIGNED (add --key to sign it)\n")
    assert run(*check_it[:3])[1].startswith(
        "NOT SIGNED: the evidence pack is intact, but anyone could have made it"
    )
    assert run(*check_it) == (3, "pack.zip is not signed")
    assert run(*given, "--key", str(key))[0] == 0
    code, said = run(*check_it)
    assert code == 0
    assert said.startswith("signed by ops@home\n")
    assert said.endswith("chain: 4 drills of the site, none missing; 1 did not pass\n")
    assert SIGNATURE in unzip(Path("pack.zip"))
    assert run("evidence", "nothing", "-o", "x.zip")[0] == 2
    assert run("evidence", "verify", "missing.zip")[0] == 2
    later = {MANIFEST: json.dumps({"format": FORMAT + 1}).encode()}
    Path("pack.zip").write_bytes(as_zip(later))
    assert run(*check_it[:3]) == (
        2,
        "this pack was made by a later version of blackstart; verify it with that version",
    )


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("option", "encoding", "outcome"),
    [
        ('valid-before="20260105"', "utf-8", "expired"),
        ('valid-after="20251230"', "utf-16", "valid"),
        ('valid-before="20251230"', "utf-8", "nobody"),
        ('valid-after="20260105"', "utf-8", "nobody"),
    ],
)
def test_signing_key_validity_is_checked_at_the_date_of_the_evidence_pack(
    *, whole: dict[str, bytes], key: Path, tmp_path: Path, option: str, encoding: str, outcome: str
) -> None:
    file, signers = tmp_path / "pack.zip", tmp_path / "signers"
    file.write_bytes(as_zip({**whole, SIGNATURE: sign(whole[MANIFEST], key)}))
    signers.write_text(f"ops@home {option} {key.with_suffix('.pub').read_text()}", encoding)
    done = CliRunner().invoke(blackstart, ["evidence", "verify", str(file), f"--signers={signers}"])
    if outcome == "nobody":
        assert f"not signed by anyone in {signers} as of 2026-01-02" in str(done.exception)
    else:
        assert done.exit_code == 0
        assert done.output.startswith(
            "signed by ops@home\nthe key's validity was checked as of 2026-01-02"
        )
        assert ("HAS EXPIRED" in done.output) == (outcome == "expired")
