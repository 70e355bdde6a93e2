#!/usr/bin/env bash
# Build the image of the Dockerfile as PGHC_IMAGE (default: pghc-lab). Unlike a plain `docker build`, this also works behind a proxy,
# with the certificates that were added to this machine, and without a container registry. Arguments go to `docker build`.
. "$(dirname "$0")/../common.sh"
. "$(dirname "$0")/../images/builder.sh"
need_docker
need_tools "$@"
choose_builder
choose_base
certificates=$(cat /usr/local/share/ca-certificates/*.crt 2>/dev/null) || true
say "building ${PGHC_IMAGE:-pghc-lab}, which takes some minutes"
exec timeout --foreground 3600 docker build --quiet --network host "${proxies[@]}" --build-arg BASE="$base" \
  --build-arg CERTIFICATES="$certificates" --tag "${PGHC_IMAGE:-pghc-lab}" "$@" "$root"
