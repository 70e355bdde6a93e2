"""The child process of `pghc.host.programs.zookeeper`: it downloads jars from Maven Central with jgo.

Arguments: a directory, then Maven coordinates. It prints the path of each jar, or the cause of its failure as an error.
"""

import sys
from pathlib import Path

from jgo.maven import MavenContext

ANSWER_SECONDS = 20


def _first_cause(error: BaseException) -> str:
    while cause := error.__cause__ or error.__context__:
        error = cause
    return str(error) or type(error).__name__


def _main() -> None:
    """Download the jars that the command line names, and print each path relative to the download directory."""
    directory, *wanted = sys.argv[1:]
    try:
        maven = MavenContext(repo_cache=Path(directory), local_repos=[], timeout=ANSWER_SECONDS)
        for coordinates in wanted:
            group, artifact, version = coordinates.split(":")
            jar = maven.project(group, artifact).at_version(version).artifact().resolve()
            sys.stdout.write(f"{Path(jar).relative_to(directory)}\n")
    except Exception as error:  # jgo and requests raise many kinds
        sys.exit(_first_cause(error))


if __name__ == "__main__":
    _main()
