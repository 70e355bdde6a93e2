#!/bin/sh
# The shell of a lesson's `!` lines, and of JupyterLab's terminal. It reads no start-up file and inherits no function
# (-p), because either could send kubectl to another cluster.
unset BASH_ENV ENV PROMPT_COMMAND
exec bash --noprofile --norc -p "$@"
