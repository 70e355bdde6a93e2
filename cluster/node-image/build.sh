#!/usr/bin/env bash
# Build a kind node image for a machine that reaches no container registry, and print its name. Kubernetes comes from conda-forge and
# the system from Debian. etcd and CoreDNS are compiled from their Go modules.
# Needs root, a Docker engine, Go 1.27 and Debian's gcc. Build files: $PGHC_CACHE, outside the tree.
# `build.sh --programs kind kubectl` only fetches the named programs from conda-forge, which needs none of these. kubectl-1.N is another version.
. "$(dirname "$0")/../surroundings.sh"
need_tools "$@"
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
cache=$PGHC_CACHE/node-image
bin=$cache/bin

# The newest Kubernetes on which the lab is tested
kubernetes=1.34.3
# The tags that kubeadm 1.34 asks for. modules/ locks the code of etcd and CoreDNS
etcd=3.6.5-0
coredns=v1.12.1
pause=3.10
node_files=sigs.k8s.io/kind@v0.34.0 # the Go module with the entry point and the systemd units of a node
debian=trixie
image=kindest/node:v$kubernetes-debian

say() { printf '        %s\n' "$*" >&2; }
build() { docker build --quiet --tag "$1" "$2" >/dev/null 2>"$cache/build.log" || { cat "$cache/build.log" >&2; exit 1; }; }
have() { docker image inspect "$1" >/dev/null 2>&1; }

tools() { # what the build itself needs, of Debian's packages
  local missing=() said
  command -v mmdebstrap >/dev/null || missing+=(mmdebstrap debian-archive-keyring)
  command -v jq >/dev/null || missing+=(jq)
  command -v gcc >/dev/null || missing+=(gcc libc6-dev)
  [ ${#missing[@]} != 0 ] || return 0
  say "installing ${missing[*]}"
  said=$(apt-get update -qq 2>&1 && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" 2>&1) ||
    fail "${missing[*]} could not be installed: $(tail -n 3 <<< "$said")" "Repair that, and run this again."
}

fetch() { # fetch NAME SPEC...: prints the directory of these programs of conda-forge
  "$root/scripts/install/venv.sh" run
  (cd "$root" && .venv/bin/python -m pghc.host.programs.conda "$@")
}

programs() { # programs NAME...: unless the cache has them
  local program fetched
  for program in "$@"; do
    [ ! -x "$bin/$program" ] || continue
    case $program in
      kind) fetched=$(fetch kind 'kubernetes-kind>=0.31') ;;
      kubectl) fetched=$(fetch kubectl "kubernetes-client=$kubernetes") ;;
      kubectl-1.*) fetched=$(fetch kubectl "kubernetes-client=${program#kubectl-}") ;;
      *) fail "--programs fetches kind and kubectl, not $program" ;;
    esac
    cp "$fetched/${program%%-*}" "$cache/tmp/$program.$$"
    mv "$cache/tmp/$program.$$" "$bin/$program" # an interruption leaves no half program in bin
  done
}

export CGO_ENABLED=0
export GOTMPDIR=$cache/tmp # the files of an interrupted build stay inside the cache
compile() { # compile MODULE PACKAGE: a program of modules/. Go's own lines are shown only when it fails
  local log=$cache/compile.log
  say "compiling $1, which takes some minutes"
  go -C "$here/modules/$1" build -mod=mod -trimpath -gcflags all=-dwarf=false -ldflags "-s -w" -o "$bin/$1" "$2" > "$log" 2>&1 ||
    fail "Go could not compile $1: $(tail -n 3 "$log")" "It must be Go 1.27 or later. Its messages are in $log."
}

binaries() { # the programs of a node: those of Kubernetes in $kubernetes_bin, the others in $bin
  kubernetes_bin=$(fetch Kubernetes "kubernetes-"{client,node,server}"=$kubernetes")
  compile coredns .
  compile etcd go.etcd.io/etcd/server/v3
  gcc -static -Os -o "$bin/pause" "$here/pause.c"
}

bases() { # three systems: for the lab's images, for Kubernetes' own pods, and for the node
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
  for c in kube-apiserver kube-controller-manager kube-scheduler kube-proxy; do # conda-forge's builds need the system's loader
    one "registry.k8s.io/$c:v$kubernetes" "$kubernetes_bin/$c" /usr/local/bin/$c pghc-node/net
  done
  one registry.k8s.io/etcd:$etcd "$bin/etcd" /usr/local/bin/etcd
  one registry.k8s.io/coredns/coredns:$coredns "$bin/coredns" /coredns scratch 'ENTRYPOINT ["/coredns"]'
  one registry.k8s.io/pause:$pause "$bin/pause" /pause scratch 'ENTRYPOINT ["/pause"]'
  one pghc-node/routes:source "$here/routes.sh" /usr/local/bin/routes.sh pghc-node/net 'CMD ["routes.sh"]'
}

node() { # kind's own node files, the kubelet, and those images unpacked into its containerd
  local context=$cache/images/node container own
  say "putting the node together"
  rm -rf "$context"; mkdir -p "$context/files/kind"
  cp -r "$(go mod download -json $node_files | jq -r .Dir)"/images/base/files "$context/"
  chmod -R u+w "$context"
  cp -r "$here/manifests" "$context/files/kind/"
  printf %s v$kubernetes > "$context/files/kind/version"
  cp "$kubernetes_bin"/{kubeadm,kubelet,kubectl} "$here/Dockerfile" "$context/"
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
claim "$cache" PGHC_CACHE
mkdir -p "$bin" "$cache/tmp"
if [ "${1:-}" = --programs ]; then programs "${@:2}"; exit; fi
choose_builder
if ! have "$image" || [ "${1:-}" = --again ]; then
  rm -f "$bin"/{kind,kubectl} # they may be of other versions
  tools
  programs kind kubectl
  binaries
  bases
  images
  node
fi
programs kind kubectl
have pghc-node/debian || { tools; bases; }
echo "$image"
