#!/bin/sh
# Usage: scripts/checks/javascript.sh [--write]
#
# Checks the format of the live page's JavaScript and CSS, and lints them, with Biome. --write repairs what it can.
# This needs Node.js 26, which is fetched from conda-forge if yours is older. Its npm fetches Biome. Users of PGHC need neither.
set -eu
cd "$(dirname "$0")/../.."
node=26
biome=2.6.13
if ! command -v npm >/dev/null || ! node -e "process.exit(parseInt(process.versions.node) >= $node ? 0 : 1)" 2>/dev/null; then
    scripts/install/venv.sh run
    PATH=$(.venv/bin/python -m pghc.host.programs.conda Node.js "nodejs=$node"):$PATH
fi
exec npm exec --yes --ignore-scripts --no-update-notifier --package "@biomejs/biome@$biome" -- \
    biome check --config-path .ci/biome.jsonc --error-on-warnings "$@" \
    pghc/lab/live/static/*.js pghc/lab/live/static/*.css pghc/lab/live/static/*.json \
    pghc/course/jupyter/config/labextensions/*/*.js pghc/course/marking/*.js docs/_static/*.js
