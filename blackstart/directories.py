"""Default locations of results, relative to the working directory."""

from pathlib import Path

VERIFIED = Path("reports/verify")
"""The results of ``verify``, and what it keeps between runs."""
