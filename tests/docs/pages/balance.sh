# shellcheck shell=bash

# setup
small_nodes
start 1
fill orders

# finally
adminctl cluster set -o json | grep -q "repair_after_ms.: 3600000"
