#!/usr/bin/env bash
# Test with the lowest version of each dependency that pyproject.toml allows: users may have any version from there on.
# Usage: scripts/lowest.sh DIRECTORY, in which it makes the environment
set -euo pipefail
venv=$(cd "${1:?an empty directory}" && pwd)
cd "$(dirname "$0")/.."
pip=(.venv/bin/python -m pip --disable-pip-version-check)
UV_DEFAULT_INDEX=$("${pip[@]}" config get global.index-url 2>/dev/null || echo https://pypi.org/simple) # uv does not read pip's
export UV_DEFAULT_INDEX
.venv/bin/python -m venv --without-pip "$venv"
"${pip[@]}" --python "$venv/bin/python" install --quiet uv
"$venv/bin/uv" pip install --quiet --python "$venv/bin/python" --resolution lowest-direct \
  --editable '.[lab,servers]' 'pytest>=9' 'pytest-timeout>=2.4' 'pytest-xdist>=3.8' 'testbook>=0.4.2'
# That test runs the code of 339f74f, which needs a newer psycopg than the lowest
too_old=tests/released/test_migration.py::test_the_longest_valid_chain_is_carried_over_with_its_requests
exec "$venv/bin/python" -m pytest tests/released -m "not exhaustive" --deselect "$too_old"
