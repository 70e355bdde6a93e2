#!/bin/sh
# Usage: scripts/pytest.sh PROCESSES MARKS [pytest's arguments]
#
# Runs the tests with these marks in several processes. If they pass, it runs the tests marked timing in one process.
set -u
processes=$1 marks=${2:+($2) and }
shift 2
unset PGHC_DIR # the processes cannot share that cluster
no_tests=5 # an exit code of pytest

.venv/bin/python -m pytest --numprocesses "$processes" --dist loadfile --no-loadscope-reorder -m "${marks}not timing" "$@"
together=$?
case $together in 0 | "$no_tests") ;; *) exit $together ;; esac

# An empty second run would bury the result of the first
.venv/bin/python -m pytest --collect-only -m "${marks}timing" "$@" --junitxml= >/dev/null
[ $? != $no_tests ] || exit $together

.venv/bin/python -m pytest -m "${marks}timing" "$@"
