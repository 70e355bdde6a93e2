"""Copy the programs into the images' build directories: servers.py CONDA_PLATFORM PYTHON_VERSION CONTEXTS."""

import shutil
import sys
from pathlib import Path

from pghc.errors import ClusterError
from pghc.host.postgres_settings import POSTGRES_VERSION
from pghc.host.programs import conda
from pghc.host.programs.zookeeper import cached_jars

#: For compilers and readers. conda-meta also contains paths of this machine, which would change the image's tag.
UNUSED = shutil.ignore_patterns("include", "*.a", "pkgconfig", "cmake", "man", "doc", "conda-meta", "__pycache__")


def say(text: str) -> None:
    sys.stderr.write(f"  images: {text}\n")


def copy_from_conda(name: str, spec: str, platform: str, target: Path) -> None:
    """The image's Dockerfile must put ``target`` into /opt, because the programs contain their own path."""
    programs = conda.install(name, [spec], say, conda.Container(platform, f"/opt/{target.name}"))
    shutil.copytree(programs.parent, target, symlinks=True, ignore=UNUSED)


def main(platform: str, python_version: str, contexts: str) -> None:
    copy_from_conda("Postgres", f"postgresql={POSTGRES_VERSION}", platform, Path(contexts, "postgres/postgres"))
    copy_from_conda("Python", f"python={python_version}", platform, Path(contexts, "pghc/python"))
    jars = Path(contexts, "zookeeper/jars")
    jars.mkdir()
    for jar in cached_jars(say):
        shutil.copy(jar, jars)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except ClusterError as error:
        sys.exit(f"error: {error.what}\n  {error.remedy}")
