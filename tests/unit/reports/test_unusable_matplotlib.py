"""A drill keeps its verdict if matplotlib is installed but cannot be loaded."""

import builtins
from types import SimpleNamespace

import pytest

from blackstart.reports.drill import files
from blackstart.reports.drill.directory import NO_PICTURES


@pytest.mark.parametrize("error_type", [RuntimeError, ImportError])
def test_charts_are_omitted_with_the_reason(tmp_path, monkeypatch, error_type):
    real_import = builtins.__import__

    def import_on_old_cpu(name, *args, **kwargs):
        if name == "blackstart.reports.drill":
            raise error_type("NumPy was built with\nbaseline optimizations")
        return real_import(name, *args, **kwargs)

    monkeypatch.setattr(builtins, "__import__", import_on_old_cpu)
    files._draw_charts(SimpleNamespace(directory=tmp_path), None)
    assert (tmp_path / NO_PICTURES).read_text().endswith("built with baseline optimizations\n")
