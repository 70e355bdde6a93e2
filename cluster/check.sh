#!/usr/bin/env bash
# Refuse a system or an engine on which the cluster cannot work. `make kind` calls this before it installs anything.
. "$(dirname "$0")/common.sh"
refuse_unfit_engine
