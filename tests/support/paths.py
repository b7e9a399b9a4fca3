"""Directories from which tests locate files, whatever their own depth."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
"""The root of the repository."""
SHARED = ROOT.parent / "shared"
"""Vendors' schemas and recordings, which are kept beside the repository and may be absent."""
TESTS = ROOT / "tests"
