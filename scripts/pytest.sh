#!/bin/sh
# Usage: scripts/pytest.sh PROCESSES MARKS [pytest's arguments]
#
# Runs the tests with these marks in several processes, and then those that are marked timing in one.
set -u
processes=$1 marks=${2:+($2) and }
shift 2
unset PGHC_DIR # the processes cannot share that cluster
failed=1 no_tests=5 # exit codes of pytest

.venv/bin/python -m pytest --numprocesses "$processes" --dist loadfile --no-loadscope-reorder -m "${marks}not timing" "$@"
together=$?
case $together in 0 | "$failed" | "$no_tests") ;; *) exit $together ;; esac

# An empty second run would bury the result of the first
.venv/bin/python -m pytest --collect-only -m "${marks}timing" "$@" >/dev/null
[ $? != $no_tests ] || exit $together

.venv/bin/python -m pytest -m "${marks}timing" "$@" || exit
[ $together != $failed ]
