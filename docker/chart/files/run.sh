#!/bin/sh
# run.sh DAEMON ARGUMENT...: the first process of each container. It runs the daemon, and kills a
# daemon that does not end after SIGTERM. Kubernetes would wait for the pod's whole grace period,
# which is long for the sake of scaling down, and probes no pod that stops.
# shellcheck source=docker/chart/files/pod.sh
. "${0%/*}/pod.sh"

# The containers stop one after another, so each also keeps to the deadline of the whole pod.
stop() {
    is_interrupted=yes
    [ -n "$daemon" ] || exit 0
    kill -TERM "$daemon"
    {
        own=${POD_DAEMON_STOP_SECONDS:-35} left=$(seconds_to_deadline)
        sleep $((left > own ? own : left > 1 ? left : 1))
        echo "$name has not stopped in time, and is killed" >&2
        kill -KILL "$daemon"
    } &
}

name=$1 daemon=
trap stop TERM INT
trap 'is_interrupted=yes; kill -HUP "$daemon"' HUP
case $name in
raftd) # shellcheck source=docker/chart/files/start.sh
    . "${0%/*}/start.sh" ;;
tierd) [ "${POD_NAME##*-}" != 0 ] || sh "${0%/*}/declare.sh" & ;;
esac
"$@" &
daemon=$! is_interrupted=yes
while [ -n "$is_interrupted" ]; do
    is_interrupted=
    wait "$daemon"
    code=$?
done
exit "$code"
