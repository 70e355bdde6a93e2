#!/usr/bin/env bash
# Refuse a machine on which the cluster cannot work. `make kind` calls this before it downloads anything.
. "$(dirname "$0")/common.sh"
use_cluster
refuse_unfit_machine 3 2 # the regions and replicas of pghc/topology.toml
