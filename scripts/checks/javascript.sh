#!/bin/sh
# Usage: scripts/checks/javascript.sh [--write]
#
# Checks the format of the live page's JavaScript and CSS, and lints them, with Biome. --write repairs what it can.
# This needs Node.js with npm, which fetches Biome into its own cache. Users of PGHC need neither.
set -eu
cd "$(dirname "$0")/../.."
version=2.6.13
if ! command -v npm >/dev/null; then
    echo "The JavaScript was not checked, because npm is missing. Install Node.js (on Debian: apt install npm)." >&2
    if [ -n "${CI:-}" ]; then exit 2; fi
    exit 0
fi
exec npm exec --yes --ignore-scripts --package "@biomejs/biome@$version" -- \
    biome check --config-path .ci/biome.jsonc --error-on-warnings "$@" \
    pghc/lab/live/static/*.js pghc/lab/live/static/*.css pghc/lab/live/static/*.json \
    pghc/course/jupyter/config/labextensions/*/*.js docs/_static/*.js
