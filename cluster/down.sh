#!/usr/bin/env bash
# Remove the cluster that up.sh created, with its containers, volumes, network and kubeconfig. Images and caches stay: docs/install.md
# lists them. With --stop, only stop the nodes: up.sh starts them again with their data. If you interrupt it, run it again.
. "$(dirname "$0")/common.sh"
stop=
read_options() {
  while [ $# -gt 0 ]; do
    case $1 in
      --name) [ $# -gt 1 ] || fail "--name needs a value"; name=$2; shift 2 ;;
      --stop) stop=yes; shift ;;
      *) fail "unknown option $1" "Usage: cluster/down.sh [--name NAME] [--stop]" ;;
    esac
  done
}
read_options "$@"
use_cluster
need_docker
need_tools "$@"
own
end() {
  local code=$?
  exec 2>&"$errors"
  stop_jobs
  is_owner || exit $code
  rm -f "$work/owner"
  case $code in 130 | 143)
    echo "Interrupted. Left of $name: $(nodes | paste -sd ' ' -). Run the same command again to finish." >&2
    # a cluster that lacks some of its nodes cannot be used: the next up.sh removes the rest and creates it again
    [ "$stop" ] || [ ! -d "$work" ] || touch "$work/making" "$work/.made-by-pghc" ;;
  esac
}
trap end EXIT
if ! exists && ! making; then
  rm -rf "$work"
  step "there is no cluster $name"
  exit
fi
if [ "$stop" ]; then
  mapfile -t all < <(nodes)
  [ ${#all[@]} = 0 ] || run timeout 120 docker stop -t 20 "${all[@]}" >/dev/null
  step "the nodes of $name are stopped"
  exit
fi
remove_cluster
step "the cluster $name is removed; images and caches stay (docs/install.md says how to remove them)"
