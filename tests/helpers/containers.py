"""Containers and volumes that end with their test."""

import subprocess
from contextlib import contextmanager
from uuid import uuid4

#: Never the user's own pghc-lab. cluster/test.sh builds it under this name, too.
IMAGE = "pghc-lab-test"


def docker(*arguments, seconds=120, text=None, check=True):
    """What the command prints, on both outputs."""
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    done = subprocess.run(["docker", *arguments], input=text, text=True, timeout=seconds, check=False, **pipes)
    assert done.returncode == 0 or not check, done.stdout
    return done.stdout


@contextmanager
def new_name():
    """A name for a container and for a volume. Both are removed at the end."""
    name = f"pghc-test-{uuid4().hex[:8]}"
    try:
        yield name
    finally:
        docker("rm", "--force", name, check=False)
        docker("volume", "rm", name, check=False)
