#!/bin/bash
# run: builds the images of docker/, runs docker/pod.yaml with podman and publishes while a daemon
# is killed, and lets NATS and Kafka clients in. Then compose.sh runs the two files for Compose,
# and node.sh the default image.
# Ends with "N passed, N failed". Skipped where podman cannot run.
# BUILT=FOLDER: put this folder of `make dist` into the images, instead of building it again.
# Everything runs in namespaces of its own and ends with this script; only the images stay.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
. tests/pods/lib.sh

if [ "${1:-}" != inside ]; then
    need_namespaces
    sh tests/lib/deps.sh pods || skip "no podman"
    use_conda_programs docker-compose || true # else its checks are skipped
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    make_base_image bookworm || skip "no image can be built here: $(tail -n 1 "$work/build.log")"
    build_images "${BUILT:-}" || { tail -n 20 "$work/build.log"; echo "0 passed, 1 failed"; exit 1; }

    # A container runtime that does not change the process limits, because not every machine allows
    # that.
    cat > "$work/crun" <<'EOF'
#!/bin/bash
for ((i = 1; i < $#; i++)); do [ "${!i}" != --bundle ] || { j=$((i + 1)) && bundle=${!j}; }; done
if [ -n "${bundle:-}" ] && [ -f "$bundle/config.json" ]; then
    jq 'del(.process.rlimits, .process.oomScoreAdj)' "$bundle/config.json" > "$bundle/new" && mv "$bundle/new" "$bundle/config.json"
fi
exec /usr/bin/crun "$@"
EOF
    chmod +x "$work/crun"
    printf '[engine]\ncgroup_manager = "cgroupfs"\nevents_logger = "file"\nruntime = "own"\n[engine.runtimes]\nown = ["%s"]\n' \
        "$work/crun" > "$work/containers.conf"
    # crun refuses a mixture of old and new control groups.
    CONTAINERS_CONF=$work/containers.conf unshare -m -p -n -f --kill-child --mount-proc --propagation private sh -c '
        [ ! -d /sys/fs/cgroup/unified ] || umount /sys/fs/cgroup/unified
        ip link set lo up
        exec catatonit -g -- bash tests/pods/run.sh inside'
    exit
fi

quiet() { "$@" 2>&1 | grep -v healthcheck; return "${PIPESTATUS[0]}"; }
ctl() { podman run --rm -i --network pods -e RAILGUN_SERVER railgun/adminctl "$@"; }
podman network create --subnet 10.77.0.0/24 pods > /dev/null || skip "no container network"
podman run --rm railgun/adminctl --version > /dev/null || skip "podman cannot run containers here"
pod=$(mktemp)
sed 's/^    #|/   /' docker/pod.yaml > "$pod" # with the gateway
cat >> "$pod" <<'EOF'
    - name: routerd-1
      image: railgun/routerd:latest
      imagePullPolicy: Never
      args: [--instance=1, "--set=http.address=::"]
      env: *isolated
      securityContext: *secure
      volumeMounts: *volumes
EOF
# shellcheck disable=SC2329 # called by the trap
end() { podman kube down "$pod"; rm -f "$pod"; podman volume rm railgun-data railgun-frontd; podman network rm -f pods; }
trap 'end > /dev/null 2>&1' EXIT

podman volume rm -f railgun-data > /dev/null 2>&1
quiet podman kube play --network pods:ip=10.77.0.11 "$pod" > /dev/null
report $? "podman kube play"
for _ in $(seq 100); do podman exec railgun-frontd adminctl status > /dev/null 2>&1 && break; sleep 0.2; done
RAILGUN_SERVER=10.77.0.11 ctl stream ls > /dev/null 2>&1
report $(($? != 6)) "a program without a token is refused"
podman exec railgun-frontd adminctl --server 127.0.0.1 stream ls > /dev/null 2>&1
report $(($? != 6)) "it is refused inside the pod, too"
RAILGUN_SERVER=$(podman exec railgun-frontd adminctl user add shop --role write,consume,admin 2> /dev/null |
    sed 's/@railgun:/@10.77.0.11:/')
export RAILGUN_SERVER
ctl stream ensure orders > /dev/null
report $? "a node as a pod is ready"
seq 20000 | ctl pub orders --once --rate 5000 > /dev/null &
publisher=$!
sleep 1.5
for daemon in logd raftd routerd; do kill -9 "$(podman inspect -f '{{.State.Pid}}' railgun-$daemon)"; done
wait $publisher
report $? "publishing while daemons are killed"
ctl read orders | cmp - <(seq 20000)
report $? "each record is there once, in order"
ctl consume orders -g shop --idle 2s | sort -n | cmp - <(seq 20000)
report $? "a group consumes all of it"
podman exec railgun-frontd adminctl cert ca | HOSTS='10.77.0.11 railgun' bash tests/pods/clients.sh "$RAILGUN_SERVER" railgun railgun:9092
report $? "NATS, Kafka and AMQP clients get in"
get() { python3 -c 'import sys, http.client as h; c = h.HTTPConnection(sys.argv[1]); c.request("GET", sys.argv[2])
r = c.getresponse(); print(r.read().decode()); sys.exit(r.status != 200)' "$@"; }
for port in 8470 8471 8472 8473 8482 8620; do
    get 10.77.0.11:$port /readyz > /dev/null
    report $? "the probe of port $port says ready"
done
! get 10.77.0.11:8470 /api/streams | grep -q orders
report $? "the dashboard shows nothing without a token"
for container in frontd gateway; do
    podman exec railgun-$container sh -c '[ ! -e /var/lib/railgun/raftd ] && ! grep -qs raftd /proc/[0-9]*/comm'
    report $? "$container sees neither the files nor the process of raftd"
done
end > /dev/null 2>&1

for script in compose.sh node.sh; do
    said=$(bash tests/pods/$script)
    sed '$d' <<< "$said" # what failed
    read -r more _ wrong _ <<< "$(tail -n 1 <<< "$said")"
    passed=$((passed + more)) failed=$((failed + ${wrong:-1}))
done
finish
