#!/bin/sh
# Runs before a pod is stopped. It removes the node only if Kubernetes says that the StatefulSet
# has no room for this pod any more, and keeps three nodes or more. Otherwise it drains the node.
data=${POD_DATA:-/var/lib/railgun} run=${POD_RUN:-/run/railgun}
account=${POD_ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
ctl() { adminctl --server "unix:$run/clients-0.sock" "$@"; }
ask() {
    sed 's/^/Authorization: Bearer /' "$account/token" |
        curl -fsS -m 5 --cacert "$account/ca.crt" -H @- \
            "${POD_API:-https://kubernetes.default.svc}/apis/apps/v1/namespaces/$POD_NAMESPACE/statefulsets/${POD_NAME%-*}/scale" |
        tr -d ' \n' | sed -n -e 's/.*"spec":{"replicas":\([0-9]*\)}.*/\1/p' -e 's/.*"spec":{}.*/0/p'
}
wanted=$(ask) has_begun=
while [ "${wanted:-0}" -ge 3 ] && [ "${POD_NAME##*-}" -ge "$wanted" ]; do
    has_begun=yes
    if ctl node remove --local --timeout 20s || ctl -o json cluster status | grep -q '"reason": "removed"'; then
        exec touch "$run/removed" "$data/scaled-away" # here, $data is the folder of frontd
    fi
    sleep 1
    now=$(ask)
    wanted=${now:-$wanted}
done
[ -z "$has_begun" ] || ctl node remove --local --cancel
ctl node drain --local
