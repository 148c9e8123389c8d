# shellcheck shell=bash
# A busy machine may make the cluster "degraded" for a moment.
# replace: adminctl cluster status -> eventually adminctl cluster status
# replace: adminctl doctor -> doctor_runs

# setup
small_nodes
start 1
fill orders
adminctl cluster status --wait
