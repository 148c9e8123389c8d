#!/bin/sh
# Starts raftd, before the other daemons of the pod.
data=${POD_DATA:-/var/lib/railgun} run=${POD_RUN:-/run/railgun}
account=${POD_ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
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
    RAILGUN_RAFTD_CLUSTER_ZONE=$(sed 's/^/Authorization: Bearer /' "$account/token" |
        curl -fsS -m 10 --retry 3 --cacert "$account/ca.crt" -H @- \
            "${POD_API:-https://kubernetes.default.svc}/api/v1/nodes/$POD_MACHINE" |
        tr -d ' \n' | sed -n 's|.*"topology.kubernetes.io/zone":"\([^"]*\)".*|\1|p')
    export RAILGUN_RAFTD_CLUSTER_ZONE
fi
exec raftd "$@"
