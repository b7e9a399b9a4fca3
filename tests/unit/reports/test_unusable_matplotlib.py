"""A drill keeps its verdict if matplotlib is installed but cannot be loaded."""

import os
import subprocess
import sys

import pytest

from blackstart.reports.drill.directory import NO_PICTURES

PROGRAM = """
import pathlib, types
from blackstart.reports.drill import files
files._draw_charts(types.SimpleNamespace(directory=pathlib.Path()), None)
"""


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("error_type", ["RuntimeError", "ImportError"])
def test_charts_are_omitted_with_the_reason(tmp_path, error_type):
    message = "NumPy was built with\nbaseline optimizations"
    (tmp_path / "matplotlib.py").write_text(f"raise {error_type}({message!r})")
    environment = os.environ | {"PYTHONPATH": str(tmp_path)}
    subprocess.run([sys.executable, "-c", PROGRAM], cwd=tmp_path, env=environment, check=True)
    assert (tmp_path / NO_PICTURES).read_text().endswith("built with baseline optimizations\n")
