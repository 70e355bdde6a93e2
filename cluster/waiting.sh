# How long a start waits: while its servers make progress, and not for one that has died. up.sh sources it.
# shellcheck shell=bash disable=SC2154  # common.sh and up.sh set the variables

# Seconds: without any progress, for the whole start once its images are built, and between two looks at the nodes
patience=600 limit=3600 interval=5

declare -A seen=() first_restarts=()
deadline=$((SECONDS + limit)) progressed=$SECONDS looked=$SECONDS

start_clock() { deadline=$((SECONDS + limit)); }
begin_wait() { seen=() progressed=$SECONDS looked=$SECONDS; }
is_time_to_look() { [ $((SECONDS - looked)) -ge $interval ]; } # rarely, because a look slows the starting servers

# The clean-up may remove the nodes and $work, so an error names only $log
give_up() { # give_up WHAT REMEDY
  local node
  for node in $(nodes || true); do
    echo "==> $node <=="
    bounded 20 docker logs --tail 40 "$node" || true
    bounded 20 docker exec "$node" sh -c 'journalctl --no-pager -n 60; tail -n 30 /var/log/pods/*/*/*.log' || true
  done >> "$log" 2>&1
  fail "$1" "$2" "The logs of the nodes and their pods are in $log"
}

# Only a new state is progress, so a server that alternates between two states does not prolong the wait
expect_progress() { # expect_progress WHAT_IS_MISSING STATE
  local state="state $2" remedy="If the machine is busy, close other programs. Then run cluster/up.sh again."
  if [ ! "${seen[$state]:-}" ]; then seen[$state]=yes progressed=$SECONDS; fi
  [ $((SECONDS - progressed)) -lt $patience ] || give_up "$1, and there was no progress for $((patience / 60)) minutes" "$remedy"
  [ $SECONDS -lt "$deadline" ] || give_up "$1 after $((limit / 60)) minutes" "$remedy"
}

expect_nodes() {
  local stopped
  stopped=$(nodes --filter status=exited | paste -sd ' ' - || true)
  [ ! "$stopped" ] || give_up "$stopped stopped during the start" "Check that Docker has enough memory and disk, then run cluster/up.sh again."
  looked=$SECONDS
}

# Kubernetes restarts a server that exits, which may cure it. Restarts before this start do not count
expect_few_restarts() { # expect_few_restarts SERVER RESTARTS TOO_MANY
  local before=0
  [ "$made" = new ] || before=${first_restarts[$1]:=$2}
  [ $(($2 - before)) -lt "$3" ] || give_up "$1 keeps crashing" "Remove the cause that its log names, then run cluster/up.sh again."
}

# Kubernetes cannot be asked yet. But its programs write logs, and the name of each log is the number of restarts
watch_control_plane() { # watch_control_plane WHAT_IS_MISSING
  local sizes program restarts
  is_time_to_look || return 0
  sizes=$(bounded 20 docker exec "$name-control-plane" sh -c 'wc -c /var/log/pods/*-control-plane_*/*/*.log' 2>/dev/null || true)
  expect_nodes
  while read -r program restarts; do
    expect_few_restarts "the control plane's $program" "$restarts" 5 # the API server exits while a slow etcd starts
  done < <(sed -n 's|.*/\(.*\)/\([0-9][0-9]*\)\.log$|\1 \2|p' <<< "$sizes" | sort -k 2,2nr)
  [ "$made" = new ] || sizes= # a damaged control plane logs its errors without end
  expect_progress "$1" "$(wc -c < "$log") $sizes"
}

watch_pods() { # watch_pods WHAT_IS_MISSING STATE
  local region pod ready status restarts states=''
  is_time_to_look || return 0
  expect_nodes
  while read -r region pod ready status restarts _; do
    states+=" $region/$pod $ready $status"
    case $status in
      CrashLoopBackOff | Error | OOMKilled | RunContainerError)
        # a setup Job also exits when it has waited too long for another region
        if [[ $pod == setup-* ]]; then expect_few_restarts "$region/$pod" "$restarts" 6; else expect_few_restarts "$region/$pod" "$restarts" 3; fi ;;
      ErrImageNeverPull | ImagePullBackOff) # in an existing cluster, the image may have been loaded since
        [ "$made" != new ] || give_up "$region/$pod lacks its image" "Check that the disk is not full, then run cluster/up.sh again." ;;
    esac
  done < <(k get pods -A -l "$label" --no-headers 2>/dev/null || true)
  expect_progress "$1" "$2$states"
}

# Whether a program gave up on a slow machine, by the end of its output
has_timed_out() { # has_timed_out FILE
  grep -qiE 'timed out|(handshake|i/o) timeout|Timeout exceeded|deadline exceeded|could not find a log line' <<< "$(tail -n 60 "$1")"
}

# kubeadm would give up after 1 to 5 minutes, whatever the progress. kind configures it with v1beta3 up to Kubernetes 1.35, which
# can set only two of its timeouts, and then with v1beta4. It ignores the patches of the other version
with_patient_kubeadm() { # a filter for kind's configuration
  local old='apiVersion: kubeadm.k8s.io/v1beta3' new='apiVersion: kubeadm.k8s.io/v1beta4' long=${limit}s
  local timeouts="timeouts: {controlPlaneComponentHealthCheck: $long, discovery: $long, kubernetesAPICall: ${patience}s, tlsBootstrap: ${patience}s}"
  "$python" -c 'import json, sys; c = json.load(sys.stdin); c["kubeadmConfigPatches"] += sys.argv[1:]; print(json.dumps(c, indent=2))' \
    "{$old, kind: ClusterConfiguration, apiServer: {timeoutForControlPlane: $long}}" \
    "{$old, kind: JoinConfiguration, discovery: {timeout: $long}}" \
    "{$new, kind: InitConfiguration, $timeouts}" \
    "{$new, kind: JoinConfiguration, $timeouts}"
}
