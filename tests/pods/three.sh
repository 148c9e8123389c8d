#!/bin/bash
# three: runs the three pods of docker/statefulset.yaml with podman. They find each other through a
# name server, as in Kubernetes, and form a cluster. Then one is killed while the others are used.
# Called by run.sh, inside its namespaces, with 4 or 6: their network has only this version of IP.
# Prints what failed; ends with "N passed, N failed".
set -uo pipefail
tag=${TAG:-latest}
family=$1
if [ "$family" = 6 ]; then net=fd78:: bits=64 record=AAAA ip=ip6; else net=10.78.0. bits=24 record=A ip=ip; fi
if [ "$family" = 6 ]; then first=[${net}11]; else first=${net}11; fi
passed=0 failed=0
report() { # report CODE TEXT
    if [ "$1" -eq 0 ]; then passed=$((passed + 1)); else failed=$((failed + 1)); echo "FAILED IPv$family: $2"; fi
}
wait_for() { for _ in $(seq 150); do "$@" > /dev/null 2>&1 && return; sleep 0.2; done; return 1; }
ctl() { # ctl NODE WORDS
    local node=$1
    shift
    RAILGUN_SERVER="${login%@*}@railgun-$((node - 1)).railgun-nodes.default.svc/${login##*/}" \
        podman run --rm -i --network cluster --dns "${net}1" --dns-search cluster.local -e RAILGUN_SERVER \
        "railgun/adminctl:$tag" "$@"
}

dir=$(mktemp -d)
# shellcheck disable=SC2329 # called by the trap
end() {
    for i in 0 1 2; do podman kube down "$dir/railgun-$i.yaml"; podman volume rm "run-$i" "no-token-$i"; done
    podman network rm -f cluster
    kill "$names"
    rm -rf "$dir"
}
trap 'end > /dev/null 2>&1' EXIT

# What the name server of Kubernetes says about a headless service.
zone=default.svc.cluster.local
{
    printf 'server:\n interface: %s1\n ip-freebind: yes\n access-control: %s0/%s allow\n' $net $net $bits
    printf ' username: ""\n chroot: ""\n pidfile: ""\n use-syslog: no\n local-zone: "cluster.local." static\n'
    for i in 0 1 2; do
        printf ' local-data: "railgun-%s.railgun-nodes.%s. %s %s1%s"\n' $i $zone $record $net $((i + 1))
        printf ' local-data: "_railgun._tcp.railgun-nodes.%s. SRV 0 33 7480 railgun-%s.railgun-nodes.%s."\n' $zone $i $zone
    done
} > "$dir/unbound.conf"
unbound -d -c "$dir/unbound.conf" 2> "$dir/unbound.log" &
names=$!

PATH=$PATH:$PWD/build/kubernetes/bin # where chart.sh puts helm
helm template railgun docker/chart --set nats=true,kafka=true,amqp=true,routerds=2,frontds=2,machines=true \
    --set-json 'config={"logd": {"memory": {"keys": 134217728}}}' > "$dir/all.yaml" 2> /dev/null ||
    cp docker/statefulset.yaml "$dir/all.yaml"
mkdir "$dir/shared"
openssl rand -hex 32 > "$dir/shared/secret"
chmod -R a+rX "$dir"
python3 tests/pods/pods.py "$dir" "${net}1" "$tag"
podman network create --subnet "${net}0/$bits" --disable-dns cluster > /dev/null
for i in 0 1 2; do
    podman kube play --network "cluster:$ip=${net}1$((i + 1))" "$dir/railgun-$i.yaml" > "$dir/log" 2>&1 || cat "$dir/log"
done
all_up() {
    podman exec railgun-0-frontd adminctl cluster status -o json | jq -e '[.nodes[] | select(.state == "up")] | length == 3'
}
wait_for all_up
report $? "three pods form a cluster"
podman exec railgun-0-frontd sh -c '[ ! -e /var/lib/railgun/raftd ] && [ ! -e /etc/railgun/secret ] &&
    [ -w /var/lib/railgun ] && ! grep -qs raftd /proc/[0-9]*/comm'
report $? "frontd has its own folder, and sees nothing of raftd"
for container in frontd tierd; do
    podman exec railgun-0-$container adminctl doctor > "$dir/said" 2>&1
    ! grep -E 'no node runs|^(daemon|port|permission)|ead-only|adminctl:' "$dir/said"
    report $? "doctor works in the container $container"
done
login=$(podman exec railgun-0-frontd adminctl user add shop --role write,consume,admin 2> /dev/null)
report $? "the first user can be added"
ctl 1 stream ensure orders > /dev/null
report $? "a stream can be made"
if grep -q 'name: gateway' "$dir/all.yaml"; then
    brokers=(railgun-{0,1,2}.railgun-nodes.default.svc)
    hosts=$(echo "${net}12 railgun.default.svc"; for i in 0 1 2; do echo "${net}1$((i + 1)) ${brokers[i]}"; done)
    podman exec railgun-0-frontd adminctl cert ca |
        HOSTS=$hosts bash tests/pods/clients.sh "$login" railgun.default.svc "${brokers[@]/%/:9092}"
    report $? "NATS, Kafka and AMQP clients get in through the service"
    # shellcheck disable=SC2329 # called by wait_for: a new leader of the catalogue must hear from each node
    has_machines() {
        podman exec railgun-0-frontd adminctl cluster status -o json | jq -e '[.nodes[].machine] | sort == ["m0", "m1", "m2"]' > /dev/null
    }
    wait_for has_machines
    report $? "each node knows its machine"
    accepted() { curl -s -m 10 --noproxy '*' "$first:$1/metrics" | awk '/^railgun_connections_accepted_total/ {print $NF}'; }
    # shellcheck disable=SC2329 # called by wait_for
    reaches_second() { local before; before=$(accepted 8480) && ctl 1 stream ls && [ "$(accepted 8480)" -gt "$before" ]; }
    wait_for reaches_second
    report $? "clients of the pod's port reach its second frontd"
    # shellcheck disable=SC2329 # called by wait_for
    arrives() { ctl 2 es pub "$1" hello; grep -q hello "$dir/$1"; }
    for stopped in routerd routerd-1; do
        podman stop "railgun-0-$stopped" > /dev/null
        podman exec railgun-0-frontd timeout 60 adminctl es sub "$stopped" --count 1 > "$dir/$stopped" 2> /dev/null &
        wait_for arrives $stopped
        report $? "a new subscription works without the container $stopped"
        podman start "railgun-0-$stopped" > /dev/null
    done
else
    echo "skipped: the chart's gateways and further daemons, which need helm"
fi
ctl 3 group ensure orders shop > /dev/null # before the kill, which may hit the catalogue's leader
ctl 3 consume orders -g shop --idle 8s > "$dir/consumed" &
consumer=$!
seq 20000 | ctl 2 pub orders --once --rate 5000 > /dev/null &
publisher=$!
sleep 1.5
podman pod kill railgun-0 > /dev/null
wait $publisher
report $? "publishing while a pod is killed"
ctl 3 read orders | cmp - <(seq 20000)
report $? "each record is there once, in order"
wait $consumer
sort -nu "$dir/consumed" | cmp - <(seq 20000)
report $? "a group gets all records while a pod is killed"
podman pod start railgun-0 > /dev/null
wait_for all_up
report $? "the pod is in the cluster again"
ready() { python3 -c 'import sys, http.client as h; c = h.HTTPConnection(sys.argv[1], int(sys.argv[2]))
c.request("GET", "/readyz"); sys.exit(c.getresponse().status != 200)' "$@"; }
for port in 8470 8471 8472 8473 8474 8475; do
    wait_for ready "${net}11" $port
    report $? "the probe of port $port says ready"
done
podman exec railgun-1-frontd adminctl --server unix:/run/railgun/clients-0.sock node drain --local \
    > /dev/null
report $? "a pod is drained, as Kubernetes does before it stops one"
podman pod stop railgun-1 > /dev/null
ctl 3 read orders | cmp - <(seq 20000)
report $? "the others go on when it has stopped"
[ "$failed" -eq 0 ] || for i in 0 1 2; do podman logs --tail 5 "railgun-$i-raftd"; done
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
