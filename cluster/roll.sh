#!/usr/bin/env bash
# Apply the manifests that `manifests write` has rendered into a directory: roll.sh DIRECTORY [kubectl's options, such as --context NAME]
# A new deployment is applied at once. A change is applied region by region, each when the previous one is ready again, and the region
# of ZooKeeper's leader last. Passwords and the name of each primary are created once. If nothing has changed, nothing is touched and
# nothing is printed. If it was interrupted, run it again to continue.
# With the overlay `clusters`, every region has a cluster, and kubeconfig a context with the region's name.
. "$(dirname "$0")/basics.sh"
need_tools "$@"
set -euo pipefail
if [ $# = 0 ] || [ ! -f "$1/kustomization.yaml" ]; then echo "Usage: $0 DIRECTORY [kubectl's options]" >&2; exit 2; fi
unset CDPATH KUBECTL_EXTERNAL_DIFF # the exit code of kubectl's own diff is needed
export KUBECTL_OPENAPIV3_PATCH=false # else apply and diff read the whole schema again for each object, five times as slow
root=$(cd "$(dirname "$0")/.." && pwd)
directory=$(cd "$1" && pwd); shift
options=("$@")
part=app.kubernetes.io/part-of=pghc setup=app.kubernetes.io/component=setup
prefix=$(cat "$directory/prefix" 2>/dev/null) || prefix=
certificate=(); [ ! -f "$directory/clusters" ] || certificate=(--certificate)
clusters=; [ ${#certificate[@]} = 0 ] || [[ " ${options[*]}" == *" --context"* ]] || clusters=yes
k() { # k NAMESPACE COMMAND...: in the region's cluster
  local namespace=$1; shift
  timeout --foreground 720 kubectl "${options[@]}" ${clusters:+--context "${namespace#"$prefix"}"} -n "$namespace" "$@"
}
pghc() { (cd "$root" && .venv/bin/python -m pghc.cluster.kubernetes.manifests "$@"); }
"$root/scripts/install/venv.sh" run

mapfile -t regions < <(cd "$directory" && for each in */namespace.json; do echo "${each%/*}"; done)
topology=$directory/${regions[0]}/topology/topology.json

said=$(timeout --foreground 720 kubectl kustomize "$directory/${regions[0]}" 2>&1 >/dev/null) ||
  fail "kubectl cannot read the manifests, and nothing was changed: $said" "Use a kubectl within one minor version of your cluster."

# The manifests would replace objects with the same names, and their network policy would cut off all other pods of the namespace
for region in "${regions[@]}"; do
  [ ! "$(k "$region" get namespaces -l "$part,kubernetes.io/metadata.name=$region" -o name)" ] || continue
  foreign=$(k "$region" get pods,deployments,statefulsets,services -l "${part/=/!=}" -o name)
  [ ! "$foreign" ] || fail "the namespace $region holds objects that PGHC has not made, such as ${foreign%%$'\n'*}; nothing was changed" \
    "Give the lab namespaces of its own: \`manifests write --prefix lab-\`."
done

new='' nothing=(--new) there=''
for region in "${regions[@]}"; do
  [ "$(k "$region" get namespace "$region" --ignore-not-found -o name)" ] || k "$region" apply -f "$directory/$region/namespace.json" >/dev/null
  if [ "$(k "$region" get statefulset zookeeper --ignore-not-found -o name)" ]; then nothing=(); else new=yes; fi
  there+=$(k "$region" get secrets,configmaps,services -l $part -o json)
  # a certificate of the user's own has no label of ours
  [ ${#certificate[@]} = 0 ] || there+=$(k "$region" get secrets --field-selector metadata.name=gateway-tls -o json)
done

# Passwords pass through pipes only: never on a command line, in a file or in a log
missing=$(printf %s "$there" | pghc once "$topology" --existing --prefix "$prefix" "${certificate[@]}" "${nothing[@]}")
while read -r region objects; do
  [ ! "$region" ] || printf %s "$objects" | k "$region" create -f - >/dev/null
done <<< "$missing"

# Remove the setup Jobs of older images, and failed ones, which Kubernetes would not start again
joined=0
for region in "${regions[@]}"; do
  while read -r job state; do # state: successes=failures
    [[ $state != 1=* ]] || joined=$((joined + 1))
    if [[ $state = =?* ]] || ! grep -qw -- "$job" "$directory/$region/kustomization.yaml"; then k "$region" delete job "$job" --wait >/dev/null; fi
  done < <(k "$region" get jobs -l $part,$setup -o jsonpath='{range .items[*]}{.metadata.name} {.status.succeeded}={.status.failed}{"\n"}{end}')
done

# When every region has joined the mesh, the deployment is not new any longer, and a primary with an empty volume is refused
for region in "${regions[@]}"; do
  [ "$(k "$region" get configmap state --ignore-not-found -o jsonpath='{.data.new}')" = yes ] || continue
  if [ $joined -ge ${#regions[@]} ]; then k "$region" patch configmap state --type merge -p '{"data":{"new":null}}' >/dev/null; else new=yes; fi
done

[ ! -f "$directory/volumes.json" ] || k "${regions[0]}" apply -f "$directory/volumes.json" >/dev/null
if [ "$new" ]; then # the regions need each other to become ready
  echo "applying the manifests"
  for region in "${regions[@]}"; do k "$region" apply -k "$directory/$region" >/dev/null; done
  exit
fi

leads() { # leads REGION
  k "$1" exec zookeeper-0 -- bash -c "exec 3<>/dev/tcp/127.0.0.1/2181 && echo srvr >&3 && timeout 3 grep -q 'Mode: leader' <&3" 2>/dev/null
}
sets() { # sets REGION: each and the number of its last change
  k "$1" get statefulsets,deployments -l $part -o jsonpath='{range .items[*]}{.kind}/{.metadata.name} {.metadata.generation}{"\n"}{end}'
}
first=() last=()
for region in "${regions[@]}"; do if leads "$region"; then last+=("$region"); else first+=("$region"); fi; done
for region in "${first[@]}" "${last[@]}"; do
  # Use diff: apply reports stateful sets as "configured" although nothing changed
  if k "$region" diff -k "$directory/$region" >/dev/null 2>&1; then continue; fi
  echo "applying what has changed in $region"
  before=$(sets "$region")
  k "$region" apply -k "$directory/$region" >/dev/null
  # only the changed ones: another server may have lost its data, and would never become ready
  mapfile -t changed < <(sets "$region" | grep -vxF -- "$before" | cut -d ' ' -f 1)
  for each in "${changed[@]}"; do k "$region" rollout status "$each" --timeout 600s >/dev/null; done
  k "$region" wait jobs -l $setup --for condition=complete --timeout 600s >/dev/null
done
