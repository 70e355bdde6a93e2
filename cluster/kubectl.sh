# Chooses the one kubectl that the scripts, `pghc`, the lessons and the tests use for a cluster. up.sh sources it.
# shellcheck shell=bash disable=SC2154  # common.sh sets the variables

# The minor version of Kubernetes in the node images that up.sh chooses, and so of the kubectl that it usually fetches
our_minor=34

minor_in() { # minor_in TEXT: 34 for a text with v1.34.3, or nothing
  if [[ $1 =~ v1\.([0-9]+)\. ]]; then echo "${BASH_REMATCH[1]}"; fi
}

minor_of() { # minor_of KUBECTL: its minor version, or nothing. Some wrappers would ask the cluster in the user's kubeconfig
  minor_in "$(KUBECONFIG=/dev/null bounded 60 "$1" version --client 2>/dev/null || true)"
}

users_kubectl() { # the first on PATH that is not the link of a cluster, or nothing
  local found
  while read -r found; do
    [[ $found == /* ]] || found=$(pwd)/$found
    if [[ $found != "$PGHC_CACHE"/kind/* && $found != "$built"/* ]]; then
      echo "$found"
      return
    fi
  done < <(type -ap kubectl || true)
}

# conda-forge may lack this version of kubectl for a machine, but a node image has it. It is kept only if it runs here
copy_kubectl() { # copy_kubectl NODE_IMAGE FILE
  local copy=$work/tmp/kubectl
  step "taking kubectl from the node image"
  mkdir -p "${copy%/*}" "${2%/*}"
  run timeout 600 docker run --rm --network none --entrypoint cat "$1" /usr/bin/kubectl > "$copy" &&
    chmod +x "$copy" && [ "$(minor_of "$copy")" ] && mv "$copy" "$2"
}

# Kubernetes supports a kubectl that is at most one minor version older or newer than the cluster
choose_kubectl() { # choose_kubectl NODE_IMAGE: links it as $kubectl_link
  local wanted chosen minor='' lack="kubectl is not installed" ours=kubectl
  wanted=$(minor_in "${1##*/}")
  wanted=${wanted:-$our_minor}
  chosen=$(users_kubectl)
  if [ "$chosen" ]; then
    minor=$(minor_of "$chosen")
    lack="$chosen does not fit Kubernetes 1.$wanted (its version is ${minor:+1.}${minor:-unknown})"
  fi
  if [ ! "$minor" ] || [ "$minor" -lt $((wanted - 1)) ] || [ "$minor" -gt $((wanted + 1)) ]; then
    [ "$wanted" = $our_minor ] || ours=kubectl-1.$wanted
    chosen=$built/$ours
    [ -x "$chosen" ] || fetch_program "$ours" "$lack" || copy_kubectl "$1" "$chosen" ||
      fail "$lack, and ours could not be fetched" "The reason is in the lines above. Or install it: $(where_to_get kubectl), in version 1.$wanted"
  fi
  mkdir -p "${kubectl_link%/*}"
  [ "$kubectl_link" -ef "$chosen" ] || ln -sf "$chosen" "$kubectl_link"
}
