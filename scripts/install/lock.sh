#!/bin/sh
# Resolves the newest versions that pyproject.toml allows and locks them, with the hashes of every file of a version,
# for Python 3.15 and later on Linux and macOS. Takes uv from $UV, PATH or .venv. No index or download address is recorded.
# Options go to uv: `scripts/install/lock.sh --upgrade` takes newer versions, without it only what must change changes.
set -eu
cd "$(dirname "$0")/../.."
PATH=$PATH:$PWD/.venv/bin
oldest=3.15
resolve() {
    "${UV:-uv}" pip compile --quiet --universal --python-version "$oldest" --generate-hashes --constraint requirements/constraints.in \
        --no-emit-index-url --no-emit-find-links --custom-compile-command scripts/install/lock.sh "$@"
}
compile() { resolve "$@" pyproject.toml; }
compile "$@" --all-extras --output-file requirements/all.txt requirements/build.in
compile "$@" --constraint requirements/all.txt --output-file requirements/run.txt
compile "$@" --constraint requirements/all.txt --extra servers --output-file requirements/servers.txt
compile "$@" --constraint requirements/all.txt --extra lab --output-file requirements/lab.txt requirements/build.in
compile "$@" --constraint requirements/all.txt --extra test --output-file requirements/test.txt requirements/build.in
compile "$@" --constraint requirements/all.txt --extra lab --group course --output-file requirements/course.txt requirements/build.in
sed -n 's/==.*//p' requirements/course.txt | grep '^[a-z]' | uniq >pghc/course/marking/marking_packages.txt # for Validate
compile "$@" --constraint requirements/all.txt --constraint requirements/course.txt --extra lab --group image --output-file requirements/image.txt requirements/build.in
compile "$@" --constraint requirements/image.txt --group hub --output-file requirements/hub.txt
compile "$@" --constraint requirements/all.txt --group site --output-file requirements/site.txt requirements/build.in
oldest=3.9
resolve "$@" --output-file requirements/python.txt requirements/python.in
