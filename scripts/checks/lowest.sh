#!/usr/bin/env bash
# Test with the lowest version of each dependency that pyproject.toml allows and that has a wheel: users may have any later one.
# Usage: scripts/checks/lowest.sh DIRECTORY, in which it makes the environment
set -euo pipefail
venv=$(cd "${1:?an empty directory}" && pwd)
cd "$(dirname "$0")/../.."
pip=(.venv/bin/python -m pip --disable-pip-version-check)
UV_DEFAULT_INDEX=$("${pip[@]}" config get global.index-url 2>/dev/null || echo https://pypi.org/simple) # uv does not read pip's
export UV_DEFAULT_INDEX
.venv/bin/python -m venv --without-pip "$venv"
"${pip[@]}" --python "$venv/bin/python" install --quiet uv
"$venv/bin/uv" pip install --quiet --python "$venv/bin/python" --resolution lowest-direct --only-binary :all: \
  --editable '.[lab,servers]' 'django>=6.1' 'hypothesis>=6.179' 'pytest>=9.2' 'pytest-timeout>=2.4' 'pytest-xdist>=3.9' 'testbook>=0.4.2'
tests=(
  tests/unit/{app/api,app/histories,cli,course/copies,course/jupyter,host/sql,lab/live} # FastAPI, typer, rich, JupyterLab, PyYAML, msgspec
  tests/unit/{lab/test_plots,course/test_predictions}.py # matplotlib, networkx, pandas, ipywidgets
  tests/unit/core
  tests/unit/test_private_attributes.py # what we use of libraries without their promise
  tests/integration/app/api/test_api.py # uvicorn, httptools, httpx, prometheus-client
  tests/notebooks/test_0{2_chain,4_total_order}.py # a kernel, with psycopg, kazoo and psutil
)
while read -r guarantee; do
  case $guarantee in tests/integration/*) tests+=("$guarantee") ;; esac
done <tests/make_test.txt
"$venv/bin/python" -m pytest -m "not exhaustive and not timing" "${tests[@]}"
