#!/bin/sh
# The image's default command, with the name that it has in Jupyter's own images. Arguments go to the server.
set -eu
if [ "${JUPYTERHUB_API_TOKEN:-}" ]; then
    exec jupyterhub-singleuser --ip=0.0.0.0 "$@"
fi
exec jupyter lab --ip=0.0.0.0 --no-browser "$@"
