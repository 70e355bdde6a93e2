#!/bin/bash
# One ZooKeeper server. The volume contains its id, which is its number in zoo.cfg.
set -euo pipefail
data=/var/lib/pghc/data
while [ -e /tmp/held ]; do sleep 0.1; done # a fault has killed the server and keeps it down
mkdir -p $data
echo "$ZOOKEEPER_ID" > $data/myid
# Without data, only a server of a new cluster may vote. Any other must first copy everything from a leader
if [ -s /run/state/new ] && [ ! -e /tmp/begun ] && ! compgen -G "$data/version-2/*.*" >/dev/null; then touch $data/initialize; fi
touch /tmp/begun
# The heap, which holds ZooKeeper's whole tree, is half of the pod's memory limit (MEMORY, in MiB)
exec java @/etc/pghc/java.options "-Xmx$((MEMORY / 2))m" -cp '/usr/lib/zookeeper/*' \
  org.apache.zookeeper.server.quorum.QuorumPeerMain /etc/pghc/zoo.cfg
