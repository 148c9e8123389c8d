# start.sh: prepares the start of raftd, which is the first daemon of the pod. run.sh includes it.
# shellcheck shell=sh disable=SC2154 # pod.sh sets the variables

# Keeps the cluster's ID outside the volumes. A node that is given the ID never founds a cluster.
# The version in the patch lets only the first pod succeed. `helm upgrade --force-replace` erases
# the ID, so the pods look again each minute.
remember_cluster() {
    until [ -s "$data/raftd/cluster-id" ]; do sleep 1; done
    while :; do
        known=$(api "$memory") && { [ -n "$(echo "$known" | field data cluster-id)" ] ||
            printf '{"metadata": {"resourceVersion": "%s"}, "data": {"cluster-id": "%s"}}' \
                "$(echo "$known" | field metadata resourceVersion)" "$(cat "$data/raftd/cluster-id")" |
            patch "$memory" 2> /dev/null; } && sleep 55
        sleep 5
    done
}

# An earlier pod has removed this node (stop.sh), so this one joins as a new node. The mark is first
# copied out of the folder of frontd, because it must be the last thing to be deleted.
if [ -e "$data/frontd/scaled-away" ]; then
    touch "$data/removed" && sync "$data" || exit 1
fi
if [ -e "$data/removed" ] && [ ! -e "$run/removed" ]; then
    rm -rf "$data/raftd" "$data/logd" "$data/tierd" "$data/routerd" "$data/frontd" "$data/pushd" &&
        sync "$data" && rm "$data/removed" && sync "$data" || exit 1
fi
mkdir -p "$data/frontd" # else Kubernetes makes it, for root
if [ -z "${RAILGUN_RAFTD_CLUSTER_ZONE:-}" ] && [ -n "${POD_MACHINE:-}" ]; then
    RAILGUN_RAFTD_CLUSTER_ZONE=$(api "api/v1/nodes/$POD_MACHINE" --retry 3 | field metadata topology.kubernetes.io/zone)
    export RAILGUN_RAFTD_CLUSTER_ZONE
fi
remember_cluster &
# --reuse-values may keep an image that lacks the key `id`.
if [ -n "${POD_CLUSTER_ID:-}" ] && raftd --print-config | grep -q '^    id = '; then
    export RAILGUN_RAFTD_CLUSTER_ID="$POD_CLUSTER_ID"
fi
