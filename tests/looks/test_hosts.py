"""Hosts as people have them: each case names a check and what it must say."""

import pytest

from tests.support.checks.look_files import Look, _host
from tests.support.common.printed_commands import commands, useless


@pytest.mark.extended(keep=1, per=lambda look: (look.check, look.right))
def test_the_check_says_what_is_right(look: Look) -> None:
    verdict, said = look.answer()
    assert verdict == look.right, f"{look.what}\n{look.check} says {verdict}: {said}"
    assert look.says in said
    if any(commands(said)):
        assert not list(useless(said, _host(look.parts))), said
