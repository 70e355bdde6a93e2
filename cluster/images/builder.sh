# What the builds of all images share. images/build.sh and hub/image.sh source it.
# shellcheck shell=bash
. "$(dirname "${BASH_SOURCE[0]}")/pinned.sh"

proxies=() # for apt-get inside a build. Docker takes each value from the environment, and keeps it out of the image
for proxy in http_proxy https_proxy no_proxy HTTP_PROXY HTTPS_PROXY NO_PROXY; do
  [ ! "${!proxy:-}" ] || proxies+=(--build-arg "$proxy")
done

say() { printf '  images: %s\n' "$*" >&2; }
have() { docker image inspect "$1" >/dev/null 2>&1; }

# Debian 13: by digest where a registry answers, or else made by node-image/build.sh, or carried here with `docker load`
choose_base() { # sets base
  base=$stock_base
  if ! have $base; then
    if have $own_base; then
      base=$own_base
    elif say "fetching Debian's image" && ! why=$(timeout --foreground 300 docker pull --quiet $base 2>&1); then
      have debian:trixie-slim || fail "Debian's image cannot be pulled: ${why:-not finished after 5 minutes}" "Try it yourself: docker pull $base" \
        "On Debian without a registry, \`sudo env PATH=\"\$PATH\" cluster/node-image/build.sh\` makes such an image."
      base=debian:trixie-slim
    fi
  fi
}
