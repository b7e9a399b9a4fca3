"""The pages of the manual."""

from tests.support.paths import ROOT

PAGES = [
    *sorted(ROOT.glob("*.md")),
    ROOT / "benchmarks/README.md",
    ROOT / "reports/README.md",
    ROOT / "scenarios/README.md",
    *sorted(ROOT.glob("docs/**/*.md")),
]
