# shellcheck shell=bash
# A busy machine may make the cluster "degraded" for a moment.
# replace: adminctl cluster status -> eventually adminctl cluster status
# replace: adminctl doctor -> doctor_runs

# setup
small_nodes
start 1 --nats
fill orders
adminctl pub orders '7 pears' --header order=4711
adminctl cluster status --wait

# finally
prints log.txt tar -tf railgun-debug-*.tar.gz
