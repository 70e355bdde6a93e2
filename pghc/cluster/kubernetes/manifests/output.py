"""The directory into which manifests are rendered. The user names it, so only rendered files are deleted there."""

from contextlib import suppress
from pathlib import Path

from pghc.errors import BadInput

#: Every rendered directory has this file, with the prefix of its namespaces.
MARK = "prefix"
#: The other rendered files: beside the mark, and in the directory of a region.
COMMON = ("clusters", "kustomization.yaml", "volumes.json")
REGIONAL = (
    "gateway/haproxy.cfg",
    "kustomization.yaml",
    "namespace.json",
    "postgres/*.conf",
    "services.json",
    "zookeeper/java.options",
    "zookeeper/zoo.cfg",
    "topology/topology.json",  # last, because it identifies a region's directory
)


def clear(target: Path) -> None:
    """Create the directory, or delete what was rendered into it before. Raises `BadInput` for another directory."""
    if target.exists() and not (target / MARK).is_file() and (not target.is_dir() or any(target.iterdir())):
        raise BadInput(
            f"{target} exists and holds no manifests of PGHC. Nothing was written", "Name a new or empty directory."
        )
    target.mkdir(parents=True, exist_ok=True)
    for name in COMMON:
        (target / name).unlink(missing_ok=True)
    for region in [file.parents[1] for file in target.glob(f"*/{REGIONAL[-1]}")]:
        for file in [file for pattern in REGIONAL for file in region.glob(pattern)]:
            file.unlink()
            with suppress(OSError):  # it holds other files
                file.parent.rmdir()
        with suppress(OSError):
            region.rmdir()
