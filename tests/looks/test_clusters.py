"""Clusters as people have them: each case names a check and what it must say."""

from pathlib import Path

import pytest

from .cluster import Case, cases

FILES = sorted(Path(__file__).with_name("clusters").glob("*.yaml"))
CASES = [
    pytest.param(case, id=f"{path.stem}: {case.what}") for path in FILES for case in cases(path)
]


@pytest.mark.extended(keep=1, per=lambda case: case.given["right"])
@pytest.mark.parametrize("case", CASES)
def test_the_check_says_what_is_right(case: Case) -> None:
    verdict, said = case.answer()
    assert verdict == case.given["right"], f"{case.given['check']} says {verdict}: {said}"
    assert case.given.get("says", "") in said
