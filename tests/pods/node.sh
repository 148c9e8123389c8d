#!/bin/bash
# node: runs the default image as the manual does, and uses it from this machine and from the
# network of another container. Called by run.sh, inside its namespaces.
# Prints what failed; ends with "N passed, N failed".
set -uo pipefail
. tests/pods/lib.sh
subject=image
image=railgun/railgun address=10.79.0.11 open=RAILGUN_FRONTD_INSECURE_LISTEN=true
dir=$(mktemp -d)
remove() { podman rm --force --volumes --time 0 "$@" > /dev/null 2>&1; }
start() { # start OPTIONS
    remove railgun
    # One hardware address for all, because the neighbours remember that of the last container.
    podman run --detach --name railgun --network "shop:ip=$address,mac=02:00:00:00:00:11" "$@" $image > /dev/null 2> "$dir/log" ||
        { cat "$dir/log"; return 1; }
    wait_for podman healthcheck run railgun || { podman logs --tail 5 railgun; return 1; }
}
inside() { podman exec railgun adminctl "$@"; }
ctl() { timeout 90 podman run --rm --network "$1" -e "RAILGUN_SERVER=$2" railgun/adminctl "${@:3}"; }
beside() { timeout 90 nsenter -n -t "$(podman inspect -f '{{.State.Pid}}' other)" "$@"; }
published() { echo "localhost:$(podman port railgun "$1" | sed -n '1s/.*://p')"; }
# shellcheck disable=SC2329 # called by the trap
end() { remove railgun; remove other; podman volume rm railgun-test; podman network rm -f shop; rm -rf "$dir"; }
trap 'end > /dev/null 2>&1' EXIT
podman network create --subnet 10.79.0.0/24 shop > /dev/null
podman run --detach --name other --network shop --entrypoint sleep railgun/adminctl infinity > /dev/null
cc -o "$dir/jetstream" examples/nats/jetstream.c -lnats

# --- with logins ---
start --hostname railgun -v railgun-test:/var/lib/railgun -p 7470:7470 -p 4222:4222 -p 5672:5672 -p 19092:19092
report $? "a node without options becomes healthy"
ctl host localhost stream ls > /dev/null 2>&1
report $(($? != 6)) "a program without a token is refused"
ctl container:railgun 127.0.0.1 stream ls > /dev/null 2>&1
report $(($? != 6)) "it is refused at the container's loopback address, too"
login=$(inside user add shop --role write,consume,admin 2> /dev/null)
inside cert ca > "$dir/ca.pem"
KAFKA_PORT=19092 bash tests/pods/clients.sh "$login" localhost localhost:19092 < "$dir/ca.pem"
report $? "NATS, Kafka and AMQP clients get in through published ports"
ctl host "${login/@railgun/@localhost}" read handed | cmp - <(seq 100)
report $? "so do native clients"
ctl shop "$login" stream delete handed --yes handed > /dev/null &&
    HOSTS="$address railgun" beside bash tests/pods/clients.sh "$login" railgun railgun:9092 < "$dir/ca.pem"
report $? "all four get in from another container"
podman run --rm --no-healthcheck --network shop -e "RAILGUN_SERVER=$login" $image stream ls | grep -q handed
report $? "with a command, the image is adminctl"
# What it says about limits and the clock depends on the machine.
inside doctor > "$dir/said" 2>&1
! grep -E 'no node runs|^(daemon|port|permission|cluster)|adminctl:' "$dir/said"
report $? "doctor finds the node in good order"
podman stop --time 60 railgun > /dev/null 2>&1 && [ "$(podman inspect -f '{{.State.ExitCode}}' railgun)" = 0 ]
report $? "it stops cleanly"
podman start railgun > /dev/null 2>&1 && wait_for podman healthcheck run railgun
report $? "it starts again"

# --- without logins, at ports that the engine chooses ---
# podman lets go of the ports that it has chosen before it uses them, so a port may be taken by then.
options=(-e "$open" -v railgun-test:/var/lib/railgun --publish-all --read-only --read-only-tmpfs=false --cap-drop all)
start "${options[@]}" || { grep -q 'address already in use' "$dir/log" && start "${options[@]}"; }
report $? "a killed container is replaced by a read-only one with another host name"
kafka=$(published 19092)
inside node announce "$kafka" > /dev/null && [[ $(kcat -b "$kafka" -L) == *"broker 1 at $kafka"* ]]
report $? "Kafka's second port tells the address that was given late"
timeout 90 kcat -b "$kafka" -G late -X auto.offset.reset=earliest -c 100 -q handed | cmp - <(seq 100)
report $? "a Kafka client of this machine reads the old records"
beside kcat -b $address:9092 -C -t handed -e -q | cmp - <(seq 100)
report $? "so does one in another container"
timeout 90 "$dir/jetstream" "$(published 4222)" handed later 100 | cmp - <(seq 100)
report $? "so does a NATS client"
ctl host "$(published 7470)" read handed | cmp - <(seq 100)
report $? "so does a native client"
curl -fsS -m 30 --noproxy '*' "$(published 7470)/v1/streams" | grep -q handed
report $? "HTTP works"

# --- other users ---
start --user 1234:0 && inside stream ensure orders > /dev/null
report $? "any user of group 0 can use a new volume"
mkdir "$dir/data"
for volume in "$dir/data" railgun-test; do
    ! timeout 90 podman run --rm --no-healthcheck --user 1234:1234 -v "$volume:/var/lib/railgun" $image 2> "$dir/said" &&
        grep -q 'uid 1234' "$dir/said"
    report $? "the folder of another user is refused with the uid: $(cat "$dir/said")"
done
chown 1234 "$dir/data"
start --user 1234:1234 -v "$dir/data:/var/lib/railgun"
report $? "any user can use a folder of their own"
finish
