"""Checks the file for a benchmark's figure before the run, and saves the figure after it."""

from pathlib import Path

from matplotlib.backend_bases import FigureCanvasBase
from matplotlib.figure import Figure

from pghc.errors import BadInput
from pghc.host.output_files import check_writable, replacing


def figure_file(path: Path) -> Path:
    """The file that `save_figure` can write for ``path``. Raises `BadInput`."""
    file = path if path.suffix or path.is_dir() else path.with_name(f"{path.name.rstrip('.')}.png")
    check_writable(file, "figure")
    if file.suffix[1:].lower() not in FigureCanvasBase.get_supported_filetypes():
        raise BadInput(f"cannot draw {path}", "Use a name that ends in .png or .svg.")
    return file


def save_figure(figure: Figure, file: Path) -> None:
    with replacing(file, "figure") as new:
        figure.savefig(new)
