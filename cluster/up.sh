#!/usr/bin/env bash
# Create a multi-region Kubernetes cluster with kind and start the lab on it, or repair the cluster that exists.
. "$(dirname "$0")/common.sh"

usage() {
  cat <<'TEXT'
Usage: cluster/up.sh [options]
  --regions N         only the first N regions of the topology (2 to 5)
  --replicas N        replicas per region (0 to 5)
  --topology FILE     regions and delays, as in pghc/topology.toml
  --node-image IMAGE  kind's node image; default: the stock image, or one built here if no registry answers
  --name NAME         the cluster's name; default: PGHC_KIND, or else pghc-USER
  --keep              keep the nodes of a cluster that could not be completed
  --images            only fetch or build the images and programs; create no cluster
TEXT
}
regions='' replicas='' file='' node_image='' keep='' only_images='' made='' installed='' repaired=''
read_options() {
  while [ $# -gt 0 ]; do
    case $1 in
      --regions | --replicas | --topology | --node-image | --name)
        [ $# -gt 1 ] || fail "$1 needs a value"
        case $1 in
          --regions) regions=$2 ;; --replicas) replicas=$2 ;; --topology) file=$2 ;; --node-image) node_image=$2 ;; --name) name=$2 ;;
        esac
        shift 2 ;;
      --keep) keep=yes; shift ;;
      --images) only_images=yes; shift ;;
      --help | -h) usage; exit ;;
      *) usage >&2; fail "unknown option $1" ;;
    esac
  done
}
read_options "$@"
use_cluster
if [ "$only_images" ]; then
  check_engine
  refuse_if_lacking
elif [[ $file || ${regions:-3} != [2-5] || ${replicas:-2} != [0-5] ]]; then
  refuse_unfit_machine 2 0 # the smallest cluster: Python has yet to read the topology, and `create` checks again
else
  refuse_unfit_machine "${regions:-3}" "${replicas:-2}"
fi
need_tools "$@"
. "$here/kubectl.sh"
. "$here/waiting.sh"
. "$here/images/pinned.sh"
log=$PGHC_CACHE/kind-logs/$name.log # not in $work, which is removed with the cluster

# At the end of a failed or interrupted start: print the servers that are not ready, Kubernetes' warnings, and the ends of logs
explain() {
  local code=$?
  trap - EXIT ERR
  exec 2>&"$errors"
  is_owner || exit "$code"
  trap '' INT TERM HUP # the clean-up has timeouts, and a second Ctrl-C must not stop it halfway
  stop_jobs
  rm -rf "${work:?}/tmp" # archives of images on their way into nodes
  if [ "$code" = 130 ] || [ "$code" = 143 ]; then
    if making && [ ! "$keep" ]; then
      echo "Interrupted. Removing the unfinished cluster $name, which takes some seconds." >&2
      remove_cluster
    else
      echo "Interrupted. Run cluster/up.sh again to continue, or cluster/down.sh to remove the cluster." >&2
    fi
  elif [ "$code" != 0 ]; then
    if [ "$made" ] && k get --raw /readyz >/dev/null 2>&1; then what_is_not_ready >&2; fi
    if [ "$made" = new ] && [ ! "$keep" ]; then
      echo "Removing the unfinished cluster. To inspect it, run this again with --keep." >&2
      remove_cluster
    elif [ "$made" = new ]; then
      echo "The unfinished cluster is kept. To remove it: cluster/down.sh --name $name" >&2
    fi
  fi
  rm -f "$work/owner"
  exit "$code"
}
what_is_not_ready() {
  echo; echo "Not ready:"
  k get pods -A -l "$label" --no-headers 2>/dev/null | awk '{ split($3, n, "/"); if (n[1] != n[2] && $4 != "Completed") print "  " $0 }'
  echo "Kubernetes' last warnings:"
  k get events -A --field-selector type=Warning --sort-by=.lastTimestamp --no-headers 2>/dev/null | tail -n 12 | cut -c 1-220 | sed 's/^/  /'
  k get pods -A -l "$label" --no-headers 2>/dev/null | awk '{ split($3, n, "/"); if (n[1] != n[2] && $4 != "Completed" && $4 != "Pending") print $1, $2 }' |
    head -n 6 | while read -r namespace pod; do
      echo "$namespace/$pod, the end of its log:"
      { k logs -n "$namespace" "$pod" --tail 8 || k logs -n "$namespace" "$pod" --previous --tail 8; } 2>&1 | cut -c 1-220 | sed 's/^/  /'
    done
}
trap explain EXIT
set -E
trap 'echo "error: cluster/up.sh, line $LINENO: $BASH_COMMAND" >&2' ERR

repair() { step "$@"; repaired=yes; } # a step that changes an existing cluster

python=$root/.venv/bin/python
pghc() { (cd "$root" && "$python" -m pghc.cluster.kubernetes.manifests "$@") || exit 2; }

check() {
  "$root/scripts/install/venv.sh" lab # returns at once if .venv is complete; that of `make demo` is not
  own
  claim "${log%/*}" PGHC_CACHE
  (umask 077; touch "$log") # the servers' logs are private
  rm -rf "${work:?}/tmp"
  # Docker may still create a node for a kind process that has already ended. Such a node has never run
  if making || [ "$(nodes --filter status=created)" ]; then
    step "an earlier start or removal of $name did not finish: starting from the beginning"
    remove_cluster; own
  fi
}

# The cluster's own topology, or the one asked for, as topology.json; its regions are in names
topology() {
  local asked=() there=''
  [ ! "$file" ] || asked+=(--file "$(realpath "$file")")
  [ ! "$regions" ] || asked+=(--regions "$regions")
  [ ! "$replicas" ] || asked+=(--replicas "$replicas")
  pghc topology "${asked[@]}" > "$work/asked.json"
  if [ "$1" = existing ]; then
    there=$(k get configmaps -A -l $label --field-selector metadata.name=topology -o jsonpath='{.items[0].data.topology\.json}' 2>/dev/null) || true
  fi
  if [ "$there" ]; then
    printf %s "$there" > "$work/topology.json"
  elif [ "$1" = new ] || [ ! -s "$work/topology.json" ]; then # else that of an interrupted start stays
    cat "$work/asked.json" > "$work/topology.json"
  fi
  mapfile -t names < <(pghc names "$work/topology.json")
  if [ ${#asked[@]} -gt 0 ] && ! "$python" -c 'import json, sys; a, b = (json.load(open(f)) for f in sys.argv[1:]); sys.exit(a != b)' "$work/topology.json" "$work/asked.json"; then
    fail "the cluster $name has another topology (${names[*]})" "cluster/down.sh, then again; or --name for a second cluster."
  fi
}
# kubectl without --namespace means the first region
choose_region() { k config set-context "kind-$name" --namespace "${names[0]}" >/dev/null; }

choose_node_image() {
  [ ! "$node_image" ] || return 0
  for node_image in $stock $own_image; do
    if docker image inspect "$node_image" >/dev/null 2>&1; then return; fi
  done
  step "fetching the node image ${stock%@*}, which takes some minutes, once"
  node_image=$stock
  local code=0
  run timeout 600 docker pull --quiet $stock >/dev/null 2>"$work/pull" || code=$?
  [ $code = 0 ] || build_node_image $code "$(tail -n 1 "$work/pull")"
}

build_node_image() { # build_node_image CODE MESSAGE: of the failed pull. A build helps only if no registry answers, and only on Debian
  local what="the node image cannot be pulled: $2" remedies
  [ "$1" != 124 ] || fail "the node image has not arrived within 10 minutes" "Fetch it without a time limit, then run this again: docker pull $stock"
  case $2 in
    *toomanyrequests* | *rate\ limit*) fail "$what" "Docker Hub limits anonymous pulls: run \`docker login\`, or try again in some hours." ;;
    *no\ space\ left*) fail "$what" "Free some disk: docker system df shows what takes it." ;;
  esac
  remedies=("Behind a proxy, the engine needs the proxy in its own settings: https://docs.docker.com/engine/daemon/proxy/"
    "Without a network, carry ${stock%@*} here with docker save and docker load, and give it as --node-image.")
  command -v apt-get >/dev/null || fail "$what" "${remedies[@]}"
  command -v go >/dev/null || fail "$what" "${remedies[@]}" "With Go 1.27 or later (https://go.dev/dl), cluster/up.sh builds a node image."
  [ "$(id -u)" = 0 ] || fail "$what" "${remedies[@]}" "Or build one, once: sudo --preserve-env=HOME,PGHC_CACHE env PATH=\"\$PATH\" cluster/node-image/build.sh"
  step "no registry answers, so the node image is built here. This takes about 10 minutes, once"
  run timeout 7200 "$here/node-image/build.sh" > "$work/built" || exit 2
  node_image=$(cat "$work/built")
}

fetch_program() { # fetch_program NAME WHY
  step "$2: fetching $1 from conda-forge"
  run timeout 3600 "$here/node-image/build.sh" --programs "$1"
}

get_programs() { # get_programs NODE_IMAGE
  command -v kind >/dev/null || fetch_program kind "kind is not installed" ||
    fail "kind is not installed, and could not be fetched" "The reason is in the lines above. Or install it: $(where_to_get kind)"
  choose_kubectl "$1"
}

state() { # the state of the cluster's containers: none, running, stopped (at least one is stopped or paused) or incomplete
  local all running
  mapfile -t all < <(nodes)
  mapfile -t running < <(nodes --filter status=running)
  if [ ${#all[@]} = 0 ]; then echo none; return; fi
  if [ ${#all[@]} -lt 3 ] || [[ " ${all[*]} " != *" $name-control-plane "* ]]; then echo incomplete; return; fi
  if [ ${#running[@]} -lt ${#all[@]} ]; then echo stopped; else echo running; fi
}
only_a_part() {
  made='' # the error says enough
  fail "nodes of the cluster $name are missing, with their data; left are: $(nodes | paste -sd ' ' -)" "Run cluster/down.sh, then cluster/up.sh."
}

create() {
  local most_replicas
  most_replicas=$("$python" -c 'import json, sys; print(max(each["replicas"] for each in json.load(sys.stdin)["regions"]))' < "$work/topology.json")
  check_room ${#names[@]} "${most_replicas:-0}"
  refuse_if_lacking
  echo ${#names[@]} "${most_replicas:-0}" > "$work/size"
  choose_node_image
  need_inotify_for_nodes "$node_image" ${#names[@]} "${most_replicas:-0}"
  get_programs "$node_image"
  build_images
  if ! exists && bounded 20 docker network inspect "$name" >/dev/null 2>&1; then touch "$work/borrowed-network"; fi
  pghc config "$work/topology.json" --name "$name" | with_patient_kubeadm > "$work/kind.yaml"
  made=new
  step "creating the cluster $name: a control plane, and a node for each of ${names[*]}"
  echo > "$work/making"
  background create_by_kind > "$log" 2>&1
  wait_for_kind
  rm "$work/making" # every node has joined
  run load || exit 2
}

create_by_kind() { # records its process first: if this script is killed, the next one has to end it
  trap - EXIT ERR
  echo "$BASHPID" > "$work/making"
  kill -0 $$ || exit 2
  exec timeout $((limit + patience)) kind create cluster --name "$name" --config "$work/kind.yaml" --image "$node_image" \
    --kubeconfig "$work/kubeconfig" ${keep:+--retain}
}

wait_for_kind() {
  local remedy="Remove the cause that the log names, then run cluster/up.sh again."
  begin_wait
  while kill -0 "${jobs[-1]}" 2>/dev/null; do
    watch_control_plane "kind has not finished the cluster"
    sleep 0.5
  done
  if wait_for_job; then return; fi
  echo > "$work/making" # kept nodes may stay for days, and another process may get kind's id
  grep -E '✗|ERROR|rror:' "$log" | cut -c 1-300 >&2 || true
  if grep -qE 'already allocated|address already in use' "$log"; then
    remedy="Another program has just taken a port: run it again."
  elif has_timed_out "$log"; then
    remedy="A step timed out. If the machine is busy, close other programs. Then run cluster/up.sh again."
  fi
  fail "kind could not make the cluster; its whole log is $log" "$remedy"
}

begin() { # an existing cluster, whose nodes run or were stopped by a reboot, by docker or by a fault
  local paused stopped image said=
  image=$(bounded 20 docker inspect --format '{{.Config.Image}}' "$name-control-plane") || true
  # shellcheck disable=SC2046  # two numbers. A restart of the engine's machine may have reset the limit
  [ ! -s "$work/size" ] || need_inotify_for_nodes "$image" $(cat "$work/size")
  get_programs "$image"
  mapfile -t paused < <(nodes --filter status=paused)
  mapfile -t stopped < <(nodes --filter status=exited)
  if [ ${#paused[@]} != 0 ]; then
    repair "resuming ${paused[*]}"
    bounded 60 docker unpause "${paused[@]}" >/dev/null || fail "paused nodes of $name do not resume" "Docker's reason is in the line above."
  fi
  if [ ${#stopped[@]} != 0 ]; then
    repair "starting ${stopped[*]}"
    run timeout 120 docker start "${stopped[@]}" >/dev/null 2>"$work/start" || fail "a node of $name does not start: $(grep -oE '127\.0\.0\.1:[0-9]+.*' "$work/start" || head -n 1 "$work/start")" \
      "If a port is taken, end the program that uses it (ss -ltnp), or run cluster/down.sh and cluster/up.sh to get other ports."
  fi
  made=old
  begin_wait
  bounded 60 kind export kubeconfig --name "$name" --kubeconfig "$work/kubeconfig" >/dev/null 2>&1
  while :; do
    if k get --raw /readyz >/dev/null 2>&1; then return; fi
    watch_control_plane "the control plane of $name does not answer"
    [ "$said" ] || step "waiting for the control plane"
    said=yes
    sleep 1
  done
}

build_images() {
  run timeout 3600 "$here/images/build.sh" > "$work/images" || true
  mapfile -t images < "$work/images"
  [ ${#images[@]} = 3 ] || fail "the images could not be built" "The reason is in the lines above."
  start_clock
}

images_of() { # images_of NODE: tries again, because its container runtime may be busy or still starting
  begin_wait
  until bounded 60 docker exec "$1" ctr --namespace k8s.io images list --quiet 2> "$work/ctr"; do
    expect_nodes
    expect_progress "the container runtime of $1 does not answer ($(tail -n 1 "$work/ctr"))" silent
    sleep 2
  done
}

load() { # load the images into the nodes that do not have them
  trap - EXIT ERR
  local workers missing=() node
  mapfile -t workers < <(nodes | grep -v control-plane | sort)
  for node in "${workers[@]}"; do
    local there; there=$(images_of "$node") || exit 2
    for image in "${images[@]}"; do
      if ! grep -qx "docker.io/$image" <<< "$there"; then missing+=("$node"); break; fi
    done
    # the directories of the volumes (pghc/cluster/kubernetes/manifests), owned by the servers' user
    bounded 60 docker exec "$node" sh -c 'for d in primary-0 zookeeper-0 replica-1 replica-2 replica-3 replica-4 replica-5; do [ -d /var/lib/pghc/$d ] || install -d -o 10001 -g 10001 -m 0700 /var/lib/pghc/$d; done'
  done
  [ ${#missing[@]} != 0 ] || return 0
  step "loading the images into ${#missing[@]} nodes"
  mkdir -p "$work/tmp"
  bounded "$limit" docker save "${images[@]}" > "$work/tmp/images.tar" || fail "the images could not be saved under $PGHC_CACHE" "Check that the disk is not full."
  for node in "${missing[@]}"; do { load_into "$node" > "$work/tmp/$node.log" 2>&1 && touch "$work/tmp/$node.done"; } & done
  wait
  for node in "${missing[@]}"; do
    [ -e "$work/tmp/$node.done" ] || {
      tail -n 3 "$work/tmp/$node.log" >&2; fail "the images could not be loaded into the node $node" "Check that the disk is not full."
    }
  done
  rm -rf "${work:?}/tmp"
}
load_into() { # load_into NODE: as `kind load` does, which before kind 0.32 refuses the containerd of the stock image
  local snapshotter # a node chooses it at its start, to fit the engine's file system
  snapshotter=$(bounded 60 docker exec "$1" cat /etc/containerd/config.toml | sed -n 's/^ *snapshotter = "\(.*\)"$/\1/p') || return
  bounded "$limit" docker exec --privileged --interactive "$1" \
    ctr --namespace k8s.io images import --all-platforms --digests --snapshotter "${snapshotter:-overlayfs}" - < "$work/tmp/images.tar"
}

# A fingerprint of the cluster: the files here, and the versions of Kubernetes' objects. While it does not change, there is nothing to
# build or to apply. The topology is one of the objects
made_of() {
  (cd "$root" && find cluster pghc requirements/all.txt -type f -not -name '*.pyc' -not -name '*.md' -print0 | sort -z | xargs -0 sha256sum)
  k get statefulsets,deployments,jobs,services,configmaps,secrets,poddisruptionbudgets -A -l $label \
    -o jsonpath='{range .items[*]}{.metadata.uid} {.metadata.generation}{"\n"}{end}'
}
is_unchanged() { [ -s "$work/made_of" ] && made_of 2>/dev/null | cmp -s - "$work/made_of"; }

install() {
  [ "$made" = new ] || step "looking for changes"
  rm -rf "${work:?}/manifests"
  pghc write "$work/topology.json" --images "${images[@]}" --manifests "$here/manifests" "$work/manifests"
  begin_wait
  until run roll 2> "$work/roll-errors"; do # roll.sh continues where it stopped
    cat "$work/roll-errors" >&2
    # In an existing cluster, a second roll would go on to the next region although this one is not ready
    if [ "$made" != new ] || ! has_timed_out "$work/roll-errors"; then exit 2; fi
    expect_nodes
    expect_progress "the manifests are not applied" "$(made_of 2>/dev/null || true)"
    step "the control plane is busy: trying again"
    sleep 1
  done
}
roll() {
  trap - EXIT ERR
  "$here/roll.sh" "$work/manifests" --kubeconfig "$work/kubeconfig" --context "kind-$name" |
    while read -r line; do step "$line"; echo "$line" >> "$work/rolled"; done
}

# Pods cannot start while their node is cordoned, their rollout is paused, or their volume is reserved for a claim that was deleted
unblock() {
  local each
  for each in $(k get nodes -o jsonpath='{range .items[?(@.spec.unschedulable==true)]}{.metadata.name}{"\n"}{end}'); do
    repair "uncordoning $each"; k uncordon "$each" >/dev/null
  done
  for each in $(k get deployments -A -l $label -o jsonpath='{range .items[?(@.spec.paused==true)]}{.metadata.namespace}/{.metadata.name}{"\n"}{end}'); do
    repair "resuming the rollout of $each"; k rollout resume deployment "${each#*/}" -n "${each%/*}" >/dev/null
  done
  for each in $(k get persistentvolumes -l $label -o jsonpath='{range .items[?(@.status.phase=="Released")]}{.metadata.name}{"\n"}{end}'); do
    repair "the claim of volume $each was deleted: giving the volume to the new claim, with its data"
    k patch persistentvolume "$each" --type json -p '[{"op": "remove", "path": "/spec/claimRef/uid"}]' >/dev/null
  done
}

# Nothing can be created in a namespace while Kubernetes deletes it
wait_for_deletions() {
  local each
  for each in $(k get namespaces -l $label -o jsonpath='{range .items[?(@.status.phase=="Terminating")]}{.metadata.name}{"\n"}{end}'); do
    step "waiting until the namespace $each is deleted"
    k delete namespace "$each" --ignore-not-found --timeout 170s >/dev/null ||
      fail "the namespace $each is still being deleted" "\`kubectl describe namespace $each\` says what is left. Then run cluster/up.sh again."
  done
}

# Let the nodes refuse connections to pods that are gone. Without this route the packets get lost, and a client waits for minutes
refuse_for_gone_pods() {
  local node range
  while read -r node range; do
    bounded "$patience" docker exec "$node" ip route replace unreachable "$range"
  done < <(k get nodes -o jsonpath='{range .items[*]}{.metadata.name} {.spec.podCIDR}{"\n"}{end}')
}

wait_for_pods() {
  local wanted ready mesh count=${#names[@]} said='' quiet=$SECONDS
  begin_wait
  while :; do
    read -r ready wanted < <(k get statefulsets,deployments -A -l $label -o jsonpath='{range .items[*]}{.status.observedGeneration}{"="}{.metadata.generation} {.status.readyReplicas} {.spec.replicas} {.status.updatedReplicas}{"\n"}{end}' 2>/dev/null |
      awk '{ n = NF == 4 ? $2 : 0; want = NF == 4 ? $3 : $2; r += n < $4 ? n : $4; w += want } END { print r + 0, w + 0 }' || true) # on a busy machine, Kubernetes may not answer for a while
    mesh=$(k get jobs -A -l $label -o jsonpath='{range .items[*]}{.status.succeeded}{"\n"}{end}' 2>/dev/null | grep -c 1 || true)
    if [ "$ready" = "$wanted" ] && [ "$mesh" = "$count" ]; then break; fi
    if [ "$said" != "$ready $mesh" ]; then
      if [ "$wanted" = 0 ]; then
        step "waiting for the control plane"
      else
        step "$ready of $wanted servers and gateways are ready, $mesh of $count regions are part of the mesh"
      fi
      said="$ready $mesh" quiet=$SECONDS
    elif [ "$made" != new ] && [ $((SECONDS - quiet)) -ge 5 ]; then # look for a cause, but rarely: it slows the starting pods
      unblock
      # a server that has lost its data needs a command, not time
      if [ "$mesh" = "$count" ] && { servers; [ -s "$work/lacks" ]; } && [ $((ready + $(wc -l < "$work/lacks"))) -ge "$wanted" ]; then break; fi
      quiet=$SECONDS
    fi
    watch_pods "not every server is ready" "$ready $mesh"
    sleep 1
  done
}

# List the servers that do not answer. The file `lacks` names those without their data, with the remedy; `silent` names the others.
# The file `old` names the API pods that a rollout replaces, and that may still answer with another writer.
servers() {
  (cd "$root" && bounded 300 "$python" -m pghc.cluster.kubernetes.status "$name") > "$work/away" 2>/dev/null || echo 'silent the cluster' > "$work/away"
  sed -n 's/^lacks //p' "$work/away" > "$work/lacks"
  sed -n 's/^silent //p' "$work/away" > "$work/silent"
  sed -n 's/^old //p' "$work/away" > "$work/old"
}

# Ask the servers themselves: after a node was down, the states in Kubernetes may be old
wait_for_answers() {
  local silent awaited missing said=''
  begin_wait
  while :; do
    servers
    if [ -s "$work/silent" ]; then
      silent=$(cut -d : -f 1 "$work/silent" | awk '{ names = names (NR > 1 ? ", " : "") $0 } END { print (NR > 3 ? NR " servers and gateways" : names) }')
      awaited="an answer of $silent" missing="these servers do not answer: $(cut -d : -f 1 "$work/silent" | paste -sd ' ' -)"
    elif [ -s "$work/old" ]; then
      awaited="the old API pods to end" missing="these old API pods do not end: $(paste -sd ' ' "$work/old")" repaired=yes
    else
      return 0
    fi
    [ "$awaited" = "$said" ] || step "waiting for $awaited"
    said=$awaited
    watch_pods "$missing" "$awaited"
    sleep 1
  done
}

say_it_is_up() {
  local variable='' option='' path=''
  if [ "$name" != "pghc-$user" ]; then variable="PGHC_KIND=$name " option=" --name $name"; fi
  [ "$kubectl_link" -ef "$(users_kubectl)" ] || printf -v path ' PATH=%q:"$PATH"' "${kubectl_link%/*}"
  step "the cluster $name is up${1:-}"
  [ ! "${PGHC_PROGRESS_LINE:-}" ] || return 0 # a progress line shows only the last step
  echo "        Look at it:   $variable.venv/bin/pghc status --backend kind"
  echo "        Remove it:    cluster/down.sh$option"
  echo "        Manifests:    $work/manifests"
  printf '        For kubectl:  export KUBECONFIG=%q%s\n' "$work/kubeconfig" "$path"
}

main() {
  check
  if [ "$only_images" ]; then choose_node_image; get_programs "$node_image"; build_images; step "the images and programs are ready"; return; fi
  found=$(state)
  if [ "$found" = running ] || [ "$found" = stopped ]; then
    begin
    joined=$(k get nodes -o name)
    namespaces=$(k get namespaces -l $label -o name)
    if [ "$(wc -l <<< "$joined")" != "$(nodes | wc -l)" ] && [ ! "$namespaces" ]; then
      step "nodes of $name have not joined the cluster, and nothing runs there: starting from the beginning"
      remove_cluster; own; made='' found=none
    fi
  fi
  case $found in
    incomplete) only_a_part ;;
    none) topology new; create; choose_region ;;
    *)
      topology existing
      [ "$(nodes | wc -l)" -gt ${#names[@]} ] || only_a_part
      choose_region
      wait_for_deletions
      if is_unchanged; then installed=yes; else build_images; run load || exit 2; fi ;;
  esac
  : > "$work/rolled" # the changes that roll.sh reports
  [ "$made" = new ] || unblock
  [ "$installed" ] || install
  refuse_for_gone_pods
  wait_for_pods
  wait_for_answers
  made=old # every server has answered, so a late timeout must not remove the cluster
  # The mesh is complete. From now on, a primary with an empty volume has lost its data and must not be initialised
  k get configmaps -A -l $label -o jsonpath='{range .items[?(@.data.new=="yes")]}{.metadata.namespace}{"\n"}{end}' |
    while read -r region; do k patch configmap state -n "$region" --type merge -p '{"data":{"new":null}}' >/dev/null; done
  while read -r server; do step "$server"; done < "$work/lacks"
  # lab.reset() runs this script if the API has another writer by then
  k get deployment api -n "${names[0]}" -o jsonpath='{..env[?(@.name=="PGHC_API_WRITER")].value}' > "$work/writer"
  made_of > "$work/made_of"
  if [ "$repaired" ] || [ -s "$work/rolled" ]; then say_it_is_up; else say_it_is_up "; nothing had to be changed"; fi
}
main; exit # on one line, so that bash has read the whole file if a git pull changes it
