"""A fix's label, host and sudo follow from its fields, which survive storage."""

import copy
import json
import pickle
import subprocess

import pytest

from blackstart.errors import Unproven
from blackstart.model.repairs.display import fix_lines
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.repairs.units import enable_linger, enable_units, start_units
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import FINDINGS
from blackstart.model.results.fixes import Fix, FixEffect, chain, join_fixes, label_of
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.verify.stored_findings import failure

KIND = FixKind("example", Proof.EXEMPT)
ENABLE = enable_units("it")


def test_label_does_not_depend_on_the_text():
    linger = enable_linger("it")
    assert label_of(str(linger)) == "inspect"
    line, _ = fix_lines(linger.on("nas").with_sudo(), "")
    assert line == "fix: sudo loginctl enable-linger it  # on nas"


@pytest.mark.parametrize(
    ("parts", "effect"),
    [
        ((start_units("a"), start_units("b")), FixEffect.TEMPORARY),
        ((ENABLE, start_units("b")), FixEffect.PERSISTENT),
        ((ENABLE, Fix.advice("add the route")), FixEffect.ADVICE),
        ((ENABLE.on("nas"), ENABLE.on("pve")), FixEffect.ADVICE),
    ],
)
def test_combined_fix_is_a_repair_only_if_it_is_complete(parts, effect):
    assert chain(*parts).data.effect == join_fixes(parts).data.effect == effect


def test_command_with_a_precondition_does_not_run_with_others():
    joined = join_fixes([ENABLE, start_units("web").as_advice("free its port first")])
    assert joined == "systemctl enable it  # free its port first: systemctl start web"


@pytest.mark.parametrize(
    "command",
    [
        "printenv WHO >{file}",
        "{{ false || printenv WHO >{file}; }}",
        'echo "$(printenv WHO)" >{file}',
        "true | printenv WHO >>{file}",
    ],
)
def test_sudo_covers_the_whole_command(command, tmp_path):
    fix = KIND.fix(command.format(file=tmp_path / "out")).with_sudo()
    subprocess.run(["sh", "-ec", f'sudo() {{ WHO=root "$@"; }}; {fix}'], check=True)
    assert (tmp_path / "out").read_text() == "root\n"
    assert fix.with_sudo() == fix


def test_command_that_needs_no_root_gets_no_sudo():
    fix = chain(KIND.fix("kubectl uncordon a", needs_root=False), ENABLE).with_sudo()
    assert fix == "kubectl uncordon a && sudo systemctl enable it"


def test_data_survives_json_beside_the_text():
    stored = FINDINGS.dump_json((failure(fix=ENABLE, because=FindingRootCause("a", "b", ENABLE)),))
    assert json.loads(stored)[0]["fix"] == "systemctl enable it"
    (loaded,) = FINDINGS.validate_json(stored)
    assert loaded.fix.data == loaded.because.fix.data == ENABLE.data


def test_data_survives_copies_and_errors():
    copies = copy.deepcopy(ENABLE), pickle.loads(pickle.dumps(ENABLE)), Unproven("", fix=ENABLE).fix
    assert {fix.data for fix in copies} == {ENABLE.data}


def test_judgement_stores_only_the_fields_that_are_set():
    plain = Judgement(name="came-back", target="nas", verdict=Verdict.FAIL, reason="it stopped")
    assert [*plain.model_dump()] == ["name", "target", "verdict", "reason", "evidence"]
    loaded = Judgement.model_validate_json(plain.with_fix(ENABLE).model_dump_json())
    assert (loaded.problem, loaded.fix.data) == ("it stopped", ENABLE.data)
