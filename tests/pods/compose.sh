#!/bin/bash
# compose: runs docker/compose-cluster.yaml with Docker Compose on podman, kills a node while the
# cluster is used, and replaces all containers. Then runs docker/compose.yaml.
# Called by run.sh, inside its namespaces.
# Prints what failed; ends with "N passed, N failed".
set -uo pipefail
if ! docker-compose version 2> /dev/null | grep -q 'Docker Compose'; then
    printf 'skipped: the Compose file, which needs docker-compose 2 or newer\n0 passed, 0 failed\n'
    exit
fi
. tests/pods/lib.sh
subject=Compose
dir=$(mktemp -d)
unset DOCKER_CONTEXT
export DOCKER_HOST=unix://$dir/podman.sock
file=docker/compose-cluster.yaml
compose() { timeout 200 docker-compose -p railgun-test -f "$file" "$@" 2>> "$dir/log"; }
inside() { compose exec -T node1 adminctl "$@" < /dev/null; }
# As a program on this machine, through the published ports.
ctl() { timeout 100 podman run --rm -i --network host -e RAILGUN_SERVER railgun/adminctl "$@"; }
all_up() { inside cluster status -o json | jq -e '[.nodes[].state] == ["up", "up", "up"]'; }
podman system service --time=0 "$DOCKER_HOST" 2> /dev/null &
engine=$!
trap 'compose down --volumes; kill $engine; rm -rf "$dir"' EXIT

wait_for test -S "$dir/podman.sock"
compose up --detach --no-build && wait_for all_up
report $? "three nodes form a cluster"
RAILGUN_SERVER=127.0.0.1 ctl stream ls > /dev/null 2>&1
report $(($? != 6)) "a program without a token is refused"
RAILGUN_SERVER=$(inside user add shop --role write,consume,admin)
export RAILGUN_SERVER
inside cert ca | bash tests/pods/clients.sh "$RAILGUN_SERVER" localhost localhost:{9092,9093,9094}
report $? "NATS, Kafka and AMQP clients get in"
ctl stream ensure orders > /dev/null
seq 20000 | ctl pub orders --once --rate 5000 > /dev/null &
publisher=$!
sleep 1.5
compose kill node1 && wait $publisher && ctl read orders | cmp - <(seq 20000)
report $? "each record is there once, though a node was killed"
compose start node1 && wait_for all_up
report $? "the node is in the cluster again"
compose down && compose up --detach --no-build && wait_for all_up && ctl read orders | cmp - <(seq 20000)
report $? "new containers have the cluster and its records"
[ "$failed" -eq 0 ] || compose logs --tail 5
compose down --volumes

file=docker/compose.yaml
compose up --detach --no-build && wait_for compose exec -T frontd adminctl status < /dev/null &&
    RAILGUN_SERVER=$(compose exec -T frontd adminctl user add shop --role admin < /dev/null) &&
    ctl stream ensure orders > /dev/null
report $? "a node with a container for each daemon works"
compose exec -T frontd test ! -e /var/lib/railgun/raftd < /dev/null
report $? "frontd does not see the files of raftd"
[ "$failed" -eq 0 ] || { tail -n 5 "$dir/log"; compose logs --tail 5; }
finish
