"""Copies the lessons and the benchmarks into a built package, which pyproject.toml cannot express.

An editable installation finds them in the checkout.
"""

import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

#: For each directory of the repository, the files that go into the package's directory of the same name.
CARRIED = {
    "notebooks": [
        "*.md",
        "*.svg",
        "experiment.ipynb",
        "[0-9]-*/*.ipynb",
        "project/*.ipynb",
        "project/*.py",
        "solutions/*.py",
        "solutions/*.md",
    ],
    "benchmarks": ["*.py"],
}


class Build(build_py):
    def run(self) -> None:
        if self.editable_mode:
            super().run()
            return
        # setuptools would add the modules of an earlier build, even those that have since been moved
        shutil.rmtree(Path(self.build_lib, "pghc"), ignore_errors=True)
        super().run()
        for directory, patterns in CARRIED.items():
            place = Path(self.build_lib, "pghc", directory)
            for source in sorted(path for pattern in patterns for path in Path(directory).glob(pattern)):
                target = place / source.relative_to(directory)
                self.mkpath(str(target.parent))
                self.copy_file(str(source), str(target))


setup(cmdclass={"build_py": Build})
