#!/bin/sh
# stop.sh [node]: the preStop hook of each container. It lets the daemon serve until the services
# have dropped the pod and the node has handed over its streams, and sets the deadline for run.sh.
# With `node`, in the first frontd, it also drains the node. It removes the node instead if
# Kubernetes says that the StatefulSet has no room for this pod any more, and keeps three or more.
# shellcheck source=docker/chart/files/pod.sh
. "${0%/*}/pod.sh"
stall_seconds=${POD_STALL_SECONDS:-80}

wanted_pods() { api "$statefulset" | field spec replicas; }

# For some time, name servers still give clients the old address of a pod that was replaced. Clients
# could not follow their streams to that pod. Kubernetes calls a pod available after this time.
await_other_pods() {
    until_s=$(($(date +%s) + 35))
    while [ "$(date +%s)" -lt "$until_s" ] && answer=$(api "$statefulset") &&
        [ "$(echo "$answer" | field spec replicas)" != 0 ]; do
        ready=$(echo "$answer" | field status readyReplicas)
        available=$(echo "$answer" | field status availableReplicas)
        [ "${available:-0}" -lt "${ready:-0}" ] || return 0
        sleep 1
    done
}

# Do replicas move, or has one moved since the last call? A hung daemon keeps its moves open.
makes_progress() {
    for port in $POD_LIVE_PORTS; do curl -fs -m 2 --noproxy '*' "localhost:$port/livez" > /dev/null || return 1; done
    plan=$(limit=5 ctl -o json cluster plan) || return 1
    before=$replicas replicas=$(echo "$plan" | grep -o '"replicas": [0-9]*')
    [ "$replicas" != "$before" ] || ! echo "$plan" | grep -q '"moves": \[\]'
}

is_surplus() { [ "${wanted:-0}" -ge 3 ] && [ "${POD_NAME##*-}" -ge "$wanted" ]; }

# Fails if the node is to stay. A removal that stalls goes on in the cluster, without this pod.
remove_node() {
    wanted=$(wanted_pods) replicas='' progress_s=$(date +%s)
    is_surplus || return 1
    wait # for the services to drop the pod, because a removed node fails the requests that reach it
    while is_surplus; do
        if limit=12 ctl node remove --local --timeout 10s ||
            limit=5 ctl -o json cluster status | grep -q '"reason": "removed"'; then
            touch "$run/removed" "$data/scaled-away" # here, $data is the folder of frontd
            return 0
        fi
        if makes_progress; then
            progress_s=$(date +%s)
            set_deadline
        fi
        [ $(($(date +%s) - progress_s)) -lt "$stall_seconds" ] || return 0
        sleep 1
        now=$(wanted_pods)
        wanted=${now:-$wanted}
    done
    limit=10 ctl node remove --local --cancel
    return 1
}

kill -CONT 1 # run.sh enforces the deadline, so it must not stay suspended
set_deadline
sleep "$POD_STOP_DELAY" &
if [ "${1:-}" = node ]; then
    touch "$run/handing-over"
    remove_node || { await_other_pods; limit=62 ctl node drain --local; }
    rm -f "$run/handing-over"
fi
wait
while [ -e "$run/handing-over" ] && [ "$(seconds_to_deadline)" -gt 35 ]; do sleep 1; done
