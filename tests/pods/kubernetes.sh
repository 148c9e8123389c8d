#!/bin/bash
# kubernetes: runs the Helm chart on real kubelets. While clients of all protocols publish from
# inside and outside, it upgrades from the last release, scales, replaces every volume, and cuts a
# machine's power. Then it installs the values for a trial in a cluster that has only IPv6.
# Usage: kubernetes.sh PROGRAMS [4|6]. PROGRAMS is a folder such as build/release/bin.
# Ends with "N passed, N failed". The logs stay in build/kubernetes-logs; all else ends with it.
# shellcheck disable=SC2329 # wait_for and traps call functions
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
. tests/pods/lib.sh
release=f499b275 released=$PWD/build/compat/f499b275 daemons="raftd tierd logd routerd frontd pushd"

# Makes images with this tag of programs that were built for this machine, with their libraries.
images_of() { # PROGRAMS TAG
    local folder=$work/$2
    mkdir -p "$folder"/{bin,lib} && cp -L "$1"/* "$folder/bin" && strip "$folder"/bin/* &&
        ldd "$folder"/bin/* | awk '$3 ~ /^\// && $1 !~ /^lib(c|m|resolv)\.so/ {print $3}' | sort -u | xargs cp -t "$folder/lib" &&
        chmod -R a+rX "$folder" && TAG=$2 build_images "$folder"
}
# Today's chart names the daemon of each container, so one image will do.
new_images() { # PROGRAMS
    local sum daemon
    sum=$(cat "$1"/* docker/Dockerfile | cksum | tr ' ' -)
    podman image exists "railgun/frontd:$sum" || IMAGES=frontd images_of "$1" "$sum" || return 1
    for daemon in $daemons; do podman tag "railgun/frontd:$sum" "railgun/$daemon:new" || return 1; done
}

if [ "$1" != inside ]; then
    need_namespaces
    grep -q '^[1-9][0-9]*:memory:' /proc/self/cgroup || skip "the machines need control groups of version 1"
    sh tests/lib/deps.sh pods || skip "no podman"
    use_conda_programs helm kubectl etcd coredns kubelet kube-{apiserver,controller-manager,scheduler,proxy} ||
        skip "install micromamba, or Kubernetes with Helm, etcd and CoreDNS"
    # Only unpacked, because the packages would start a service.
    [ -d build/containerd ] || { mkdir build/containerd && (cd build/containerd && apt-get download -qq containerd runc &&
        for file in *.deb; do dpkg -x "$file" .; done) 2> /dev/null; } || { rm -r build/containerd; skip "no containerd"; }
    PATH=$PWD/build/containerd/usr/bin:$PWD/build/containerd/usr/sbin:$PATH
    bash tests/compat/lib/build.sh $release
    report $? "the programs of $release are built" || finish

    top=$(mktemp -d) && work=$top
    . tests/pods/cluster.sh
    trap 'remove_cgroups "railgun-$$"; rm -rf "$top"' EXIT
    make_base_image "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" ||
        skip "no image can be built here: $(tail -n 1 "$work/build.log")"
    # shellcheck disable=SC2086 # several words
    printf 'FROM %s\nENV LD_LIBRARY_PATH=/opt/railgun/lib\n' "$base" | podman build -q $build_options -t "$base-libraries" - > /dev/null
    base=$base-libraries
    { podman image exists railgun/pushd:released || IMAGES=$daemons images_of "$released/bin" released; } && new_images "$1" &&
        tar -c -C /usr/bin catatonit | podman import -q --change 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/railgun/pause > /dev/null &&
        podman save -q -m -o "$top/images.tar" railgun/pause railgun/{raftd,tierd,logd,routerd,frontd,pushd}:{released,new}
    report $? "the images are built" || { tail -n 20 "$work/build.log"; finish; }

    for family in ${2:-4 6}; do
        work=$top/$family logs=build/kubernetes-logs/ipv$family
        rm -rf "$logs" && mkdir -p "$work" "$logs" && ln "$top/images.tar" "$work"
        (
            enter_cgroups "railgun-$$"
            exec env -i PATH="$PATH" HOME="$work" FAMILY="$family" work="$work" unshare -m -p -n -f --kill-child \
                --mount-proc --propagation private catatonit -- bash tests/pods/kubernetes.sh inside
        ) | tee "$work/said.log" | grep -v --line-buffered ' passed, .* failed$'
        read -r more _ wrong _ < <(tail -n 1 "$work/said.log" | grep ' passed, ')
        passed=$((passed + ${more:-0})) failed=$((failed + ${wrong:-1}))
        cp -r "$work"/*.{log,jsonl} "$work/pods" "$logs" 2> /dev/null
    done
    finish
fi

. tests/pods/cluster.sh
subject=IPv$FAMILY PATIENCE=400 PACE=2
step() { echo "$1" > "$work/next" && mv "$work/next" "$work/step" && echo "$(date +%T) $1"; }
on() { timeout 300 kubectl exec "railgun-$1" -c frontd -- adminctl "${@:2}"; } # on POD-NUMBER WORDS
pods() { kubectl get pods -l app=railgun -o json | jq "$@"; }
uids() { pods -c '[.items[:3][].metadata.uid]'; }
secret() { kubectl get secret "railgun-user-$1" -o json | jq -er --arg key "$2" '.data[$key] // empty | @base64d'; }
upgrade() { helm upgrade railgun docker/chart --reuse-values --timeout 10m "$@" >> "$work/helm.log" 2>&1; }
are_ready() { # PODS: so many exist, and all are ready and up to date
    local revision
    revision=$(kubectl get statefulset railgun -o json | jq -er 'select(.metadata.generation == .status.observedGeneration).status.updateRevision') &&
        pods -e --argjson count "$1" --arg revision "$revision" '.items | length == $count and all(
            .metadata.deletionTimestamp == null and .metadata.labels["controller-revision-hash"] == $revision and
            any(.status.conditions[]?; .type == "Ready" and .status == "True"))'
}
has_nodes() { on 0 -o json cluster status | jq -e --argjson count "$1" '.state == "ok" and (.nodes | length) == $count'; }
settles() { # PODS TEXT. The later steps would only fail slowly, so a failure ends the run.
    PATIENCE=600 wait_for are_ready "$1" && wait_for has_nodes "$1"
    report $? "$2" && return
    kubectl get pods -o wide
    on 0 cluster status
    finish
}
evict() { # POD-NUMBER: as `kubectl drain` does, within the disruption budget
    jq -n --arg name "railgun-$1" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {name: $name}}' |
        kubectl create -f - --raw "/api/v1/namespaces/default/pods/railgun-$1/eviction"
}
is_replaced() { [ "$(kubectl get pod "railgun-$1" -o jsonpath='{.metadata.uid}')" != "$2" ]; } # POD-NUMBER UID

# A kubelet deletes the logs of a pod that is gone, so they get a second link.
keep_logs() {
    mkdir "$work/pods"
    while sleep 3; do cp -rlfn "$work"/m?/log/pods/* "$work/pods" 2> /dev/null; done
}

# --- clients ---

# Runs a command in the network of the first machine with the names of a pod, or else on a computer
# that reaches nothing but the machines' addresses.
from() { # inside|outside COMMAND...
    local network=${1/inside/m1}
    # shellcheck disable=SC2016 # the inner shell expands these
    nsenter --net="/run/netns/$network" unshare -m sh -c \
        'mount --bind "$0.resolv" /etc/resolv.conf && mount --bind "$0.hosts" /etc/hosts && exec "$@"' "$work/$1" "${@:2}"
}
prepare_clients() {
    printf 'nameserver %s\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' "$router" > "$work/inside.resolv"
    echo "127.0.0.1 localhost" > "$work/inside.hosts"
    echo "nameserver 127.0.0.1" > "$work/outside.resolv"
    echo "${lan}1 streams.test" > "$work/outside.hosts"
    plug_in outside 9
}
loads=()
start_load() { # inside|outside CONNECTION-STRING HOST PORT...
    on 0 stream ensure "$1-kafka" --partitions 3 > /dev/null
    RAILGUN_SERVER=$2 REPLICAS=${REPLICAS:-0} PYTHONPATH=$released/python \
        from "$1" /usr/bin/python3 -B tests/pods/load.py "$work" "$1" "${@:3}" > "$work/$1.log" 2>&1 &
    loads+=($!)
    PATIENCE=90 wait_for ls "$work/$1"-{native,https,nats,kafka,amqp}.runs
    report $? "clients of all protocols get in from $1" || { tail "$work/$1.log"; finish; }
}
judge() { # TEXT CONDITION: no line of the clients' reports may meet the condition
    ! jq -c "select($2)" "$work"/*.jsonl | grep .
    report $? "$1"
}
end_load() {
    step end
    wait "${loads[@]}"
    [ "$(cat "$work"/*.jsonl | grep -c '"lost"')" = $((${#loads[@]} * 5)) ]
    report $? "all clients have read their records" || tail "$work"/{in,out}side.log
    jq -rs 'map(select(.step)) | group_by(.step)[] | "\(.[0].step): \(map(.acknowledged) | add) records, " +
        "\(map(.errors[]) | add // 0) errors, longest pause \(map(.pause) | max) s"' "$work"/*.jsonl
    judge "no acknowledged record is lost or repeated" '.lost > 0 or .repeated > 0'
    judge "each client publishes during each step" '.acknowledged == 0'
    local planned='.step and (.step | startswith("fault") | not)'
    judge "no planned step pauses a publisher for more than 5 s" "$planned and .pause > 5"
    # The pods of the release close their ports too early. AMQP tells a client to reconnect by an error.
    judge "no planned step fails a request" "$planned"' and .step != "upgrade" and
        (.errors | keys | any(test("ConnectionClosedByBroker: .320") | not))'
}
https() { # inside|outside HOST:PORT TOKEN
    from "$1" curl -fsS -m 20 --cacert "$work/ca.pem" -H "Authorization: Bearer $3" "https://$2/v1/streams"
}

# --- steps ---

upgrade_from_the_release() {
    step install
    helm install railgun "$released_chart" --set "$images,tag=released,$protocols,resources.requests.memory=16Mi" >> "$work/helm.log" 2>&1
    settles 3 "the released chart makes a cluster"
    on 0 cert ca > "$work/ca.pem"
    step start
    REPLICAS=3 start_load inside "$(on 0 user add inside --role write,consume,admin)" railgun.default.svc 7470 4222 9092 5671
    step upgrade
    upgrade --set tag=new
    settles 3 "the chart upgrades with --reuse-values"
    on 0 cluster upgrade > /dev/null
    report $? "the cluster raises its level"
}

restart_with_other_values() {
    local name token
    step "rolling restart"
    upgrade --values tests/pods/declared.yaml --set external.type=NodePort,external.host=streams.test \
        --set routerds=2,frontds=2,readMachines=true,machines=true
    report $? "Helm waits for the declared users and streams"
    settles 3 "a rolling restart adds daemons and ports"
    on 0 -o json cluster status | jq -e '[.nodes[] | .machine + " " + .zone] | sort == ["m1 zone-1", "m2 zone-2", "m3 zone-3"]' > /dev/null
    report $? "each node knows its machine and its zone"
    token=$(secret shop token) && secret shop ca.crt > "$work/ca.pem" &&
        https outside streams.test:30470 "$token" | grep -q orders && on 0 group info orders billing > /dev/null
    report $? "a declared user finds a declared stream from outside"
    for name in railgun{,.default{,.svc{,.cluster.local}}} railgun-1.railgun-nodes{,.default{,.svc{,.cluster.local}}}; do
        https inside "$name:7470" "$token" > /dev/null
        report $? "the certificate has the name $name"
    done
    kubectl exec railgun-0 -c frontd -- sh -c '[ ! -e /var/lib/railgun/raftd ] && [ ! -e /etc/railgun/secret ] &&
        [ -w /var/lib/railgun ] && ! grep -qs raftd /proc/[0-9]*/comm'
    report $? "frontd has its own folder, and sees nothing of raftd"
    for name in frontd tierd; do
        ! grep -E 'no node runs|^(daemon|port|permission)|ead-only|adminctl:' <<< "$(kubectl exec railgun-0 -c $name -- adminctl doctor 2>&1)"
        report $? "doctor works in the container $name"
    done
    start_load outside "$(secret shop external-server)" streams.test 30470 30471 30473 30474
}

change_declarations() {
    local token
    step declarations
    token=$(secret shop token)
    ! upgrade --set streams.orders.max_age=60d && kubectl logs -l app.kubernetes.io/component=declared | grep -q version
    report $? "a change of a stream without a higher version fails the upgrade, and says why"
    helm get values railgun --revision "$(helm history railgun -o json | jq '.[-2].revision')" -o json |
        jq 'del(.users.till) | .users.shop.rules = [] | .streams.orders += {max_age: "60d", version: 2}' > "$work/values.json"
    helm upgrade railgun docker/chart --values "$work/values.json" >> "$work/helm.log" 2>&1 &&
        on 0 stream plan orders | grep -q 60d &&
        on 0 -o json user ls | jq -e 'map(.name + .rules) == ["inside", "shop"]' > /dev/null && [ "$(secret shop token)" = "$token" ]
    report $? "streams and rules follow the values, a token stays, and only a user that was declared is deleted"
}

scale() {
    local before
    step scale
    before=$(uids)
    upgrade --set replicas=4
    settles 4 "Helm adds a node"
    kubectl scale statefulset railgun --replicas 3 > /dev/null
    settles 3 "a pod that is scaled away removes its node"
    kubectl scale statefulset railgun --replicas 4 > /dev/null
    settles 4 "the next pod of that name empties the volume, and joins"
    upgrade --set replicas=3 --force-conflicts
    settles 3 "Helm removes a node"
    [ "$(uids)" = "$before" ]
    report $? "scaling has restarted no pod"
}

# Only the disruption budget sets the pace, as in the upgrade of a pool of machines.
replace_volumes() {
    local pod old
    step "new volumes"
    for pod in 2 1 0; do
        old=$(uids | jq -r ".[$pod]")
        kubectl delete pvc "data-railgun-$pod" --wait=false > /dev/null
        wait_for evict $pod && ! evict $(((pod + 1) % 3)) > /dev/null 2>&1
        report $? "the budget allows the eviction of pod $pod, and no second one"
        wait_for is_replaced $pod "$old"
    done
    settles 3 "each pod with an empty volume has replaced its old node"
}

delete_a_hung_pod() {
    local old pid
    step "fault: hung daemons"
    old=$(uids | jq -r '.[1]')
    for pid in $(pgrep -x 'logd|routerd'); do ! grep -qzx POD_NAME=railgun-1 "/proc/$pid/environ" || kill -STOP "$pid"; done
    kubectl delete pod railgun-1 --wait=false > /dev/null
    wait_for is_replaced 1 "$old" && grep -rqs 'logd has not stopped in time' "$work/pods"
    report $? "a pod with hung daemons ends long before its grace period"
    settles 3 "the pod is back"
}

cut_power() {
    step "fault: no power"
    power_off 3
    wait_for kubectl wait --for=condition=Ready=Unknown node/m3
    step "fault: a machine is off"
    sleep 20 # each client must publish meanwhile
    step "fault: power returns"
    power_on 3
    wait_for kubectl wait --for=condition=Ready node/m3
    settles 3 "the node is back after its machine"
}

# --- without load ---

found_only_once() {
    local id
    step "first pod alone"
    id=$(on 0 -o json status | jq -r .cluster)
    kubectl scale statefulset railgun --replicas 0 > /dev/null
    wait_for are_ready 0 && kubectl delete pvc data-railgun-0 > /dev/null && upgrade --set replicas=1,machines=false --force-conflicts --no-hooks &&
        wait_for kubectl wait --for=condition=Initialized pod/railgun-0 && ! PATIENCE=20 wait_for are_ready 1
    report $? "an empty pod that is alone founds no second cluster"
    kubectl scale statefulset railgun --replicas 3 > /dev/null
    settles 3 "the empty pod joins when the others are back"
    [ "$(on 0 -o json status | jq -r .cluster)" = "$id" ] && [ "$(on 0 read inside-native | wc -l)" -gt 100 ]
    report $? "it has the old cluster's records"
}

grow_a_trial() {
    step install
    helm install railgun docker/chart --values docker/chart/values-trial.yaml --set "$images,tag=new" --timeout 10m >> "$work/helm.log" 2>&1 &&
        secret trial ca.crt > "$work/ca.pem"
    report $? "the values for a trial need no kubectl exec"
    settles 1 "one pod is a cluster"
    step scale
    start_load inside "$(secret trial server)" railgun.default.svc 7470 4222 9092 5671
    upgrade --set replicas=3
    settles 3 "the trial grows to three nodes"
    step eviction
    wait_for evict 0
    settles 3 "an evicted pod comes back"
}

images=images=localhost/railgun protocols=nats=true,kafka=true,amqp=true released_chart=$work/docker/chart
git archive $release docker/chart | tar -x -C "$work"
start_cluster $((FAMILY == 4 ? 3 : 1))
report $? "Kubernetes starts" || { tail -n 5 "$work"/*.log; finish; }
keep_logs &
prepare_clients
kubectl create secret generic railgun --from-literal=secret="$(openssl rand -hex 32)" > /dev/null
if [ "$FAMILY" = 4 ]; then
    upgrade_from_the_release
    restart_with_other_values
    change_declarations
    scale
    replace_volumes
    delete_a_hung_pod
    cut_power
    end_load
    found_only_once
else
    grow_a_trial
    end_load
fi
finish
