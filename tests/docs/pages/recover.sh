# shellcheck shell=bash
# A busy machine may make the cluster "degraded" for a moment.
# replace: adminctl cluster status -> eventually adminctl cluster status
# replace: restored DIR -> restored node5
# replace: DIR -> node2
# replace: --lost 2,3 -> --lost 2,4

# setup
cluster
fill orders
adminctl cluster status --wait

# before: adminctl fsck
stop 2

# before: adminctl node remove
rm -r node2/data/logd
lose 3
start 2
eventually adminctl es ensure catalogue-works

# before: adminctl cluster recover
add 4
lose 2 4

# before: adminctl node restored
add 5
stop 5

# finally
start 5
adminctl cluster status --wait
[ "$(adminctl read orders)" = "$(seq 100)" ]
