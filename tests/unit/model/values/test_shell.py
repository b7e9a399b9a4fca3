"""A value in a command reaches the program as one unchanged argument."""

import subprocess

import pytest

from blackstart.model.values.shell import to_shell


@pytest.mark.parametrize(
    "value", ["", "web", "a b", "it's", "'; echo x; '", '$(id) `id` \\ "', "a\nb"]
)
def test_value_stays_one_argument(value):
    command = to_shell(t"printf '<%s>' {value}")
    assert subprocess.check_output(["sh", "-c", command], text=True) == f"<{value}>"


def test_raw_value_is_code_and_others_keep_their_format():
    program, seconds = "date -s", 5
    assert to_shell(t"{program:raw} {seconds:+d}") == "date -s '+5'"
