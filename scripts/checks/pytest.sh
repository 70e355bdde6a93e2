#!/bin/sh
# Usage: scripts/checks/pytest.sh PROCESSES MARKS [pytest's arguments]
#
# Runs the tests with these marks in several processes. If they pass, it runs the tests marked timing in one process.
# PGHC_TEST_PASS=together or PGHC_TEST_PASS=alone chooses one of the two passes.
set -u
processes=$1 marks=${2:+($2) and } pass=${PGHC_TEST_PASS:-both}
shift 2
unset PGHC_DIR # the processes cannot share that cluster
unset PGHC_TEST_PASS # some tests run this script
no_tests=5 # an exit code of pytest

if [ "$pass" != alone ]; then
    # This also compiles the modules, which in a new .venv all processes would do at once. Errors show again below
    .venv/bin/python -m pytest --collect-only -m "${marks}timing" "$@" --junitxml= >/dev/null 2>&1
    [ $? != $no_tests ] || pass=together # an empty second run would bury the result of the first

    .venv/bin/python -m pytest --numprocesses "$processes" --dist loadfile --no-loadscope-reorder -m "${marks}not timing" "$@"
    together=$?
    [ "$pass" != together ] || exit $together
    case $together in 0 | "$no_tests") ;; *) exit $together ;; esac
fi

.venv/bin/python -m pytest -m "${marks}timing" "$@"
