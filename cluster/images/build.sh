#!/usr/bin/env bash
# Build the lab's three images with the current Docker engine and print their names. Each tag is a hash of the image's content.
# Postgres and Python from conda-forge, ZooKeeper's jars and the Python packages are fetched on this machine, with its proxy or
# mirror, and the build only copies them. Inside a build, only Debian's packages are fetched. Neither a registry nor BuildKit is needed.
. "$(dirname "$0")/../surroundings.sh"
need_tools "$@"
set -euo pipefail
cd "$(dirname "$0")"
. ./builder.sh
here=$PWD root=$(cd ../.. && pwd)
python=$root/.venv/bin/python
python_version=$(cat "$root/.python-version")
cache=$PGHC_CACHE/images
choose_builder

"$root/scripts/install/venv.sh" lab # locked.py reads the dependencies of the API from its installed packages
claim "$cache" PGHC_CACHE

case $(docker version --format '{{.Server.Arch}}') in
  amd64) machine=x86_64 conda_platform=linux-64 ;;
  arm64) machine=aarch64 conda_platform=linux-aarch64 ;;
  *) fail "the images cannot be built for this engine's architecture" "Use an engine on x86_64 or aarch64." ;;
esac

wheels() { # wheels DIRECTORY: the pods' locked packages, unpacked there unless they are there
  local target=$1
  { echo "# Python $python_version"; "$python" "$here/locked.py"; } > "$target.txt"
  if cmp -s "$target.txt" "$target.$machine.done"; then return; fi
  say "fetching $(grep -c == "$target.txt") Python packages"
  rm -rf "$target"
  PIP_USER=0 "$python" -m pip --disable-pip-version-check install --quiet --no-compile --no-deps --target "$target" --requirement "$target.txt" \
    --require-hashes --only-binary :all: --implementation cp --python-version "$python_version" \
    --platform "manylinux_2_28_$machine" --platform "manylinux_2_17_$machine" --platform "manylinux2014_$machine"
  mv "$target.txt" "$target.$machine.done"
}

build() { # build NAME DIRECTORY: an image tagged by the content of its build directory, unless it is there
  local image
  chmod -R u=rwX,go=rX "$2"
  image=pghc/$1:$(cd "$2" && { echo "$base"; find . -type f -print0 | sort -z | xargs -0 sha256sum; } | sha256sum | cut -c 1-12)
  if ! have "$image"; then
    say "building $image, which takes up to some minutes"
    docker build --quiet --network host "${proxies[@]}" --build-arg BASE="$base" --tag "$image" "$2" >/dev/null 2>"$cache/$1.log" ||
      { cat "$cache/$1.log" >&2; exit 1; }
    # the nodes have their own copies, so the previous image can be removed. Our tags are hashes; others are the user's
    docker images "pghc/$1" --format '{{.Repository}}:{{.Tag}}' | grep -E ':[0-9a-f]{12}$' | grep -vx "$image" | xargs -r docker rmi >/dev/null 2>&1 || true
  fi
  echo "$image"
}

choose_base

context() { # context NAME: an empty build directory with the image's own files in it
  rm -rf "${cache:?}/context/$1"; mkdir -p "$cache/context"
  cp -r "$here/$1" "$cache/context/$1"
}

say "collecting the servers' programs"
context postgres
context zookeeper
context pghc
"$python" "$here/servers.py" "$conda_platform" "$python_version" "$cache/context"

wheels "$cache/pghc"
cp -r "$cache/pghc" "$cache/context/pghc/packages"
rm -rf "$cache"/context/pghc/packages/{bin,*.dist-info/RECORD} # they depend on the checkout's path, and so would the tag
(cd "$root" && find pghc -name '*.py' -o -name '*.sql' -o -name '*.toml' | tar -c -T -) | tar -x -C "$cache/context/pghc/packages"

for name in postgres zookeeper pghc; do build $name "$cache/context/$name"; done
