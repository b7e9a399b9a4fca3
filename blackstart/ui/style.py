"""The style of all pictures: one palette, legible without colour, reproducible files."""

from contextlib import AbstractContextManager
from io import BytesIO
from pathlib import Path
from typing import Any

import matplotlib as mpl
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure

from blackstart.runtime.files import replacing

# Okabe and Ito's palette for the colour-blind (jfly.uni-koeln.de/color).
DOWN = "#D55E00"
MAYBE_DOWN = "#F5C08A"
UP = "#0072B2"
GOOD = "#009E73"
MAYBE_GOOD = "#9ED9C5"
INK = "#222222"
FAINT = "#777777"
BANDS = ("#FFFFFF", "#ECEFF3")
PNG_DPI = 130
SCALING = b'style="max-width: 100%; height: auto" preserveAspectRatio="xMinYMin meet"'

_SETTINGS: Any = {
    "font.family": "DejaVu Sans",
    "font.size": 9.0,
    "svg.fonttype": "path",
    "svg.hashsalt": "blackstart",
    "hatch.linewidth": 0.6,
    "axes.edgecolor": FAINT,
}


def figure_style() -> AbstractContextManager[None]:
    """Return a context in which figures are drawn and saved in this style."""
    return mpl.rc_context(_SETTINGS)


def new_figure(width_in: float, height_in: float) -> Figure:
    """Return an empty figure of this size, independent of any display."""
    figure = Figure(figsize=(width_in, height_in), facecolor="white")
    FigureCanvasAgg(figure)
    return figure


def save_svg(figure: Figure, path: Path) -> None:
    """Write an SVG file atomically. It shrinks to fit a narrow window."""
    drawn = BytesIO()
    figure.savefig(drawn, format="svg", dpi=PNG_DPI, metadata={"Date": None})
    with replacing(path) as file:
        file.write(drawn.getvalue().replace(b"<svg ", b"<svg " + SCALING + b" ", 1))


def save(figure: Figure, directory: Path, name: str) -> tuple[Path, Path]:
    """Write NAME.svg and NAME.png, each atomically, and return their paths."""
    svg, png = directory / f"{name}.svg", directory / f"{name}.png"
    save_svg(figure, svg)
    with replacing(png) as file:
        figure.savefig(file, format="png", dpi=PNG_DPI, metadata={"Software": None})
    return svg, png
