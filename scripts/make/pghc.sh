#!/bin/sh
# Usage: scripts/make/pghc.sh run|lab|all COMMAND ...
#
# Runs a command of pghc from this checkout: in your active environment if it has the packages, else in .venv, which
# scripts/install/venv.sh makes. After Ctrl-C it ends without an error, so that make does not report one.
set -eu
cd "$(dirname "$0")/../.."
group=$1
shift
trap : INT # wait for the command, which cleans up
finish() { if [ "$1" = 130 ]; then exit 0; else exit "$1"; fi; }

case " $* " in *" --backend kind "*) cluster/check.sh || finish $? ;; esac

modules=jgo,kazoo,msgspec,psutil,psycopg_pool,rattler,typer
[ "$group" = run ] || modules=$modules,anywidget,cloudpickle,fastapi,jupyterlab,matplotlib,networkx,pandas,uvicorn
active=${VIRTUAL_ENV:-${CONDA_PREFIX:-}}
# VS Code's terminals activate .venv, which must still be kept up to date
if [ -n "$active" ] && [ "$(cd "$active" 2>/dev/null && pwd -P)" = "$(pwd -P)/.venv" ] && ls .venv/.installed-* >/dev/null 2>&1; then active=; fi
if [ -n "$active" ] && "$active/bin/python" -c "import $modules" 2>/dev/null; then
    python=$active/bin/python
else
    scripts/install/venv.sh "$group" || finish $?
    case " $* " in
        " explore "*) scripts/install/servers.sh postgres || finish $? ;;
        *" --backend kind "*) ;; # kind's servers are in its images
        *) scripts/install/servers.sh || finish $? ;;
    esac
    python=.venv/bin/python
fi
"$python" -m pghc "$@" || finish $?
