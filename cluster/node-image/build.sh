#!/usr/bin/env bash
# Build a kind node image from Go modules and Debian packages, for a machine that reaches no container registry, and
# kind and kubectl beside it. Prints the image's name. Needs root, a Docker engine, Go >= 1.26 and Debian's gcc.
# 10 to 30 minutes on 2 cores the first time; later only what is missing. Build files: $PGHC_CACHE, outside the tree.
# `build.sh --programs kind kubectl` builds only the named programs. That needs Go and nothing else.
. "$(dirname "$0")/../surroundings.sh"
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=$PGHC_CACHE/node-image
bin=$cache/bin
new=$cache/tmp/bin.$$ # Go writes here, so that an interruption leaves no half program in bin

# Kubernetes 1.34 on purpose: from 1.35 on the kubelet refuses machines with cgroup v1. The others are what kubeadm 1.34 asks for.
kind=v0.33.0 kubernetes=v1.34.4 etcd=3.6.5-0 coredns=v1.12.1 pause=3.10 debian=trixie
image=kindest/node:$kubernetes-source
export DOCKER_BUILDKIT=0 # the engine that Debian packages has no BuildKit

say() { printf '        %s\n' "$*" >&2; }
build() { docker build --quiet --tag "$1" "$2" >/dev/null 2>"$cache/build.log" || { cat "$cache/build.log" >&2; exit 1; }; }
have() { docker image inspect "$1" >/dev/null 2>&1; }

tools() { # what the build itself needs, of Debian's packages
  local missing=()
  command -v mmdebstrap >/dev/null || missing+=(mmdebstrap debian-archive-keyring)
  command -v jq >/dev/null || missing+=(jq)
  command -v gcc >/dev/null || missing+=(gcc libc6-dev)
  [ ${#missing[@]} = 0 ] || { say "installing ${missing[*]}"; apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null; }
}

compile() { # [total=PACKAGES] compile WHAT COMMAND...: a line per minute while Go works; Go's own lines are shown only when it fails
  local what=$1 log=$cache/compile.log begin=$SECONDS next=60 line packages=0
  shift
  say "compiling $what"
  rm -rf "$new"; mkdir -p "$new"
  "$@" 2>&1 | while read -r line; do
    echo "$line"
    case $line in go:*) ;; *) packages=$((packages + 1)) ;; esac
    if [ $((SECONDS - begin)) -ge $next ]; then
      say "compiling $what: $packages${total:+ of at most $total} packages after $((next / 60)) min"
      next=$((next + 60))
    fi
  done > "$log" || { tail -n 20 "$log" >&2; exit 1; }
  mv "$new"/* "$bin"; rmdir "$new"
}

export CGO_ENABLED=0 GOBIN=$new GOGC=400 GOMEMLIMIT=1500MiB # the compiler collects garbage less often
export GOTMPDIR=$cache/tmp # the files of an interrupted build stay inside the cache
flags="-s -w" quick=(-trimpath -gcflags all=-dwarf=false)   # -w would drop the debugging data anyway
for v in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
  flags+=" -X $v.gitVersion=$kubernetes -X $v.gitMajor=1 -X $v.gitMinor=34 -X $v.gitTreeState=clean"
  flags+=" -X $v.gitCommit=$kubernetes -X $v.buildDate=2026-01-01T00:00:00Z"
done
module() { # module DIRECTORY OUTPUT PACKAGE...: programs of a module whose dependencies are locked here
  local total # includes the packages that Go has compiled before, and skips now
  total=$(go -C "$here/modules/$1" list -deps -mod=mod "${@:3}" 2>/dev/null | grep -c .) || total= # the build reports the error
  (cd "$here/modules/$1" && compile "${2:-$1}" go build -v -mod=mod "${quick[@]}" -ldflags "$flags" -o "$new/$2" "${@:3}")
}

programs() { # programs NAME...: kind, kubectl or both, unless the cache has them
  local program
  for program in "$@"; do
    [ ! -x "$bin/$program" ] || continue
    case $program in
      kind) compile kind go install -v "${quick[@]}" -ldflags "-s -w" sigs.k8s.io/kind@$kind ;;
      kubectl) module kubernetes kubectl k8s.io/kubernetes/cmd/kubectl ;;
      *) echo "error: --programs builds kind and kubectl, not $program" >&2; exit 2 ;;
    esac
  done
}

binaries() { # the programs of a node
  module coredns "" .
  module kubernetes "" k8s.io/kubernetes/cmd/{kubeadm,kubelet,kube-proxy,kube-scheduler,kube-controller-manager,kube-apiserver}
  module etcd etcd go.etcd.io/etcd/server/v3
  gcc -static -Os -o "$bin/pause" "$here/pause.c"
}

bases() { # three systems: for the lab's images, for the programs that handle packets, and for the node
  base() { # base NAME PACKAGES
    have "$1" || { say "making $1"; mmdebstrap --quiet --variant=minbase --include="$2" --dpkgopt='path-exclude=/usr/share/man/*' \
      --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' $debian - | docker import - "$1" >/dev/null; }
  }
  base pghc-node/debian ca-certificates
  base pghc-node/net iptables,nftables,iproute2,kmod,conntrack,curl,jq,ca-certificates
  base pghc-node/os systemd,systemd-sysv,dbus,conntrack,iptables,nftables,iproute2,ethtool,util-linux,mount,kmod,libseccomp2,pigz,e2fsprogs,bash,ca-certificates,curl,jq,procps,hostname,containerd,runc,containernetworking-plugins
}

# In the user's engine an image has a name of ours, so that it replaces no original. It gets its real name inside the node
own_name() { echo "pghc-node/${1##*/}"; }

images() { # the images that kubeadm and the manifests start, one program each
  one() { # one IMAGE FILE PATH [BASE] [DOCKERFILE LINE]
    local context=$cache/images/${1//[\/:]/_}
    mkdir -p "$context"; cp "$2" "$context/"
    printf 'FROM %s\nENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\nCOPY %s %s\n%s\n' \
      "${4:-scratch}" "${2##*/}" "$3" "${5:-}" > "$context/Dockerfile"
    build "$(own_name "$1")" "$context"
    names+=("$1")
  }
  local c; names=()
  say "packing the control plane"
  for c in kube-apiserver kube-controller-manager kube-scheduler; do one registry.k8s.io/$c:$kubernetes "$bin/$c" /usr/local/bin/$c; done
  one registry.k8s.io/kube-proxy:$kubernetes "$bin/kube-proxy" /usr/local/bin/kube-proxy pghc-node/net
  one registry.k8s.io/etcd:$etcd "$bin/etcd" /usr/local/bin/etcd
  one registry.k8s.io/coredns/coredns:$coredns "$bin/coredns" /coredns scratch 'ENTRYPOINT ["/coredns"]'
  one registry.k8s.io/pause:$pause "$bin/pause" /pause scratch 'ENTRYPOINT ["/pause"]'
  one pghc-node/routes:source "$here/routes.sh" /usr/local/bin/routes.sh pghc-node/net 'CMD ["routes.sh"]'
}

node() { # kind's own node files, the kubelet, and those images unpacked into its containerd
  local context=$cache/images/node container own
  say "putting the node together"
  rm -rf "$context"; mkdir -p "$context/files/kind"
  cp -r "$(go mod download -json sigs.k8s.io/kind@$kind | jq -r .Dir)"/images/base/files "$context/"
  chmod -R u+w "$context"
  cp -r "$here/manifests" "$context/files/kind/"; printf %s $kubernetes > "$context/files/kind/version"
  cp "$bin"/{kubeadm,kubelet,kubectl} "$here/Dockerfile" "$context/"
  build pghc-node/base "$context"
  container=$(docker run --detach --privileged --entrypoint sleep pghc-node/base infinity)
  # shellcheck disable=SC2064  # the container of now
  trap "docker rm --force $container >/dev/null" EXIT
  docker exec --detach "$container" containerd
  docker exec "$container" sh -c 'for i in $(seq 100); do ctr version >/dev/null 2>&1 && exit; sleep 0.2; done; exit 1'
  for name in "${names[@]}"; do
    own=$(own_name "$name")
    docker save "$own" | docker exec --interactive "$container" ctr --namespace k8s.io images import --all-platforms --no-unpack - >/dev/null
    [ "$own" = "$name" ] || docker exec "$container" ctr --namespace k8s.io images tag "docker.io/$own" "$name" >/dev/null
  done
  docker exec "$container" sh -c 'kill $(cat /proc/[0-9]*/stat | awk "\$2 == \"(containerd)\" { print \$1 }")'; sleep 1
  docker commit --change 'ENTRYPOINT ["/usr/local/bin/entrypoint", "/sbin/init"]' --change 'CMD []' "$container" "$image" >/dev/null
  docker rm --force "$container" >/dev/null; trap - EXIT
}

# Images belong to the engine, and programs to one user's cache, so each can be missing without the other
claim "$cache" PGHC_CACHE compile.log
mkdir -p "$bin" "$GOTMPDIR"
if [ "${1:-}" = --programs ]; then programs "${@:2}"; exit; fi
if ! have "$image" || [ "${1:-}" = --again ]; then
  rm -f "$bin"/{kind,kubectl} # they may be of other versions
  tools; programs kind kubectl; binaries; bases; images; node
fi
programs kind kubectl
have pghc-node/debian || { tools; bases; }
echo "$image"
