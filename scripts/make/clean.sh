#!/bin/sh
# `make clean`: deletes the cluster, and those files in the checkout that PGHC's commands have made.
set -eu
cd "$(dirname "$0")/../.."
. scripts/install/python.sh

is_ours() { [ ! -L "$venv" ] && [ "$(made_in)" ]; }

venv=.venv
if is_ours && [ ! -e .venv/bin/python ]; then scripts/install/venv.sh run; fi # its Python was in a deleted cache
if [ -x .venv/bin/python ]; then
    .venv/bin/python -m pghc down --purge || true
else
    echo "There is no .venv, so no cluster was deleted. If you use your own environment, run: pghc down --purge"
fi

for venv in .venv .venv-site .venv-course .venv-hub; do
    if is_ours; then
        rm -rf "$venv"
    elif [ -e "$venv" ]; then
        echo "$venv stays, because PGHC did not make it there."
    fi
    if [ -f "$venv.lock" ] && [ ! -L "$venv.lock" ] && [ ! -s "$venv.lock" ]; then rm "$venv.lock"; fi
done

site=docs/_build/html # it may also hold the .git of a branch for the pages
if [ -f $site/.built ]; then
    while IFS= read -r name; do rm -f "$site/$name"; done <$site/.built
    rm $site/.built
fi
if [ -d docs/_build ]; then find docs/_build -depth -type d -empty ! -path '*/.git/*' -exec rmdir {} \;; fi

# The caches of pytest, mypy and other tools stay, because only those tools know which files are theirs
for folder in benchmarks cluster docs examples notebooks pghc scripts tests; do
    [ -d $folder ] || continue
    find $folder -type f -path '*/__pycache__/*.cpython-*.pyc' -delete
    find $folder -type d -name __pycache__ -empty -delete
done
