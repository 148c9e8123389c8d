# shellcheck shell=bash

# setup
small_nodes
start 1
fill orders

# finally
adminctl cluster set -o json | grep -q "repair_after_ms.: 3600000"
adminctl cluster set -o json | grep -q "copy_rate.: 268435456"
prints "from 1M to 16G" adminctl cluster set copy_rate=0
prints "/s" adminctl cluster set copy_rate=100MB/s
