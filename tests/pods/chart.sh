#!/bin/bash
# chart: gives docker/chart to a real API server of Kubernetes, which checks every field, and lets
# its controllers make the pods. Then installs and upgrades it in several ways, and runs the scripts
# of its pods with stand-ins for adminctl and raftd. No container runs.
# Ends with "N passed, N failed". Skipped where the programs are missing.
# Everything runs in namespaces of its own and ends with this script.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
skip() { echo "skipped: $1"; echo "0 passed, 0 failed"; exit 0; }
programs="helm kubectl etcd kube-apiserver kube-controller-manager"

if [ "${1:-}" != inside ]; then
    [ "$(id -u)" = 0 ] || skip "needs root"
    unshare -m -p -n -f --mount-proc true 2> /dev/null || skip "this machine allows no namespaces"
    command -v jq > /dev/null || skip "install jq"
    export PATH=$PATH:$PWD/build/kubernetes/bin
    # shellcheck disable=SC2086 # several words
    if ! command -v $programs > /dev/null || [ "$(command -v $programs | wc -l)" -ne 5 ]; then
        command -v micromamba > /dev/null || skip "install $programs"
        micromamba create -y -q -p build/kubernetes -c conda-forge kubernetes-helm kubernetes-client kubernetes-server etcd \
            > /dev/null 2>&1 || skip "$programs cannot be installed"
    fi
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    TEST_DIR=$work unshare -m -p -n -f --kill-child --mount-proc sh -c 'ip link set lo up; exec bash tests/pods/chart.sh inside'
    exit
fi

passed=0 failed=0
report() { # report CODE TEXT
    if [ "$1" -eq 0 ]; then passed=$((passed + 1)); else failed=$((failed + 1)); echo "FAILED $2"; fi
}
wait_for() { for _ in $(seq 300); do "$@" > /dev/null 2>&1 && return; sleep 0.2; done; return 1; }

helm template railgun docker/chart | sed '/^# Source: /d' > "$TEST_DIR/all.yaml"
sed '1,/^# Made from/d' docker/statefulset.yaml | cmp - "$TEST_DIR/all.yaml"
report $? "docker/statefulset.yaml is the chart with its defaults: sh docker/render.sh makes it again"
refused() { # refused TEXT OPTIONS
    ! helm template railgun docker/chart "${@:2}" > "$TEST_DIR/said" 2>&1 && grep -q "$1" "$TEST_DIR/said"
    report $? "the chart refuses ${*:2}, and says '$1'"
}
refused acess --set acess=none
refused access --set access=nobody
refused logdd --set config.logdd.workers=8
refused 'value access' --set config.frontd.listen.local=root
refused metricsSecret --set config.logd.http.token=0123456789abcdef
helm template railgun docker/chart --set metricsSecret=scrape | grep -c 'name: "scrape", key: token' | grep -qx 1
report $? "only logd gets the token for Prometheus"
refused 'fixed port' --set config.frontd.listen.port=0
refused quotes --set-json config.logd.memory.keys=9007199254740993
refused routerds --set routerds=17
refused 'at most 15' --set frontds=16,nats=true
refused 'value amqp' --set config.gateway.amqp.enabled=true
refused 'label app' --set podLabels.app=other
refused serviceAccount.name --set serviceAccount.create=false
refused oidc.audience --set oidc.issuer=https://login.example
refused replicas --set replicas=0
refused access=none --set access=read,plaintext=false
for tag in 1.10 1.0; do
    echo "tag: $tag" > "$TEST_DIR/$tag.yaml"
    refused quotes --values "$TEST_DIR/$tag.yaml"
done
helm template railgun docker/chart --set tag=1.10 | grep -q 'frontd:1.10$'
report $? "a tag keeps its zeros"
for value in nameOverride=bus fullnameOverride=shop-bus; do
    helm template shop docker/chart --set $value | cmp - <(helm template shop-bus docker/chart)
    report $? "$value names all objects"
done
refused '52 characters' --set "nameOverride=$(printf 'n%.0s' {1..45})"

openssl genrsa -out "$TEST_DIR/key" 2048 2> /dev/null
echo 'token,admin,admin,system:masters' > "$TEST_DIR/tokens"
cat > "$TEST_DIR/config" <<'EOF'
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: token}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
EOF
export KUBECONFIG=$TEST_DIR/config
minor=$(kube-apiserver --version | cut -d . -f 2) gates=()
[ "$minor" -lt 33 ] || [ "$minor" -gt 34 ] || gates=(--feature-gates=PodTopologyLabelsAdmission=true)
etcd --data-dir "$TEST_DIR/etcd" > "$TEST_DIR/etcd.log" 2>&1 &
kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --cert-dir="$TEST_DIR/certs" \
    --service-account-key-file="$TEST_DIR/key" --service-account-signing-key-file="$TEST_DIR/key" --service-account-issuer=https://test \
    --service-cluster-ip-range=10.0.0.0/24 --authorization-mode=RBAC --token-auth-file="$TEST_DIR/tokens" \
    --endpoint-reconciler-type=none --disable-admission-plugins=ServiceAccount "${gates[@]}" > "$TEST_DIR/api.log" 2>&1 &
wait_for kubectl get --raw /readyz || { tail -n 3 "$TEST_DIR/api.log"; skip "the API server does not start here"; }
wait_for kubectl get namespace default
kube-controller-manager --controllers=statefulset-controller,disruption-controller --leader-elect=false --kubeconfig="$KUBECONFIG" \
    --bind-address=127.0.0.1 --cert-dir="$TEST_DIR/certs" > "$TEST_DIR/controllers.log" 2>&1 &

kubectl label namespace default pod-security.kubernetes.io/enforce=restricted > /dev/null
for file in "$TEST_DIR/all.yaml" docker/pod.yaml docker/volume.yaml; do
    kubectl apply --validate=strict -f "$file" > /dev/null
    report $? "Kubernetes accepts $file"
done
sed 's/^    #|/   /; s/^  name: railgun$/  name: gateway/' docker/pod.yaml | kubectl apply --validate=strict -f - > /dev/null
report $? "Kubernetes accepts docker/pod.yaml with the gateway"
helm template other docker/chart --set replicas=5,storage.class=fast,tlsSecret=own,clientCaSecret=ca,oidc.issuer=https://login.example,oidc.audience=streams,oidc.caSecret=ca,storeMaxLag=1m,nats=true,natsMonitor=true,natsWebsocket=true,kafka=true | kubectl apply --validate=strict -f - > /dev/null
report $? "Kubernetes accepts the chart with other values"
three_pods() { [ "$(kubectl get pods -l app=railgun -o name | grep -c 'railgun-[012]$')" = 3 ]; }
wait_for three_pods
report $? "all pods are made at once, though none is ready, and pass Pod Security 'restricted'"

step() { # step 'ACCESS PLAINTEXT' WORDS: run helm, and compare what frontd is told
    local found=""
    helm "${@:2}" > "$TEST_DIR/said" 2>&1 && found=$(kubectl get statefulset "$3" -o json |
        jq -r '.spec.template.spec.containers[0].args | map(split("=") | {(.[1]): .[2]}?) | add |
               .["listen.local"] + " " + .insecure_listen')
    [ "$found" = "$1" ]
    report $? "helm ${*:2}: wanted '$1', found '$found' $(grep Error "$TEST_DIR/said")"
}
new=docker/chart
step 'none false' install fresh $new --set tag=20260101
grep -q 'exec fresh-0 .* user add' "$TEST_DIR/said"
report $? "a new installation says how to get the first token"
step 'none false' upgrade fresh $new --reuse-values --set replicas=5
step 'none false' upgrade fresh $new --set tag=b
step 'read true' upgrade fresh $new --reuse-values --set access=read
step 'read true' upgrade fresh $new --set tag=c

# --- from the released chart to all values ---
released=$TEST_DIR/released/docker/chart
mkdir "$TEST_DIR/released"
git archive 88a3927a docker/chart 2> /dev/null | tar -x -C "$TEST_DIR/released" 2> /dev/null ||
    { released=$new; echo "skipped: upgrades from 0.3.0, which need the history of git"; }
objects() { # without what has changed to keep frontd apart, which is checked below
    helm template same "$@" | kubectl create --dry-run=client -o json -f - | jq -S '
        del(.. | objects | select(.name == "no-token" or .name == "RAILGUN_ISOLATED")) |
        del(.. | select(. == "--set=data_dir=/var/lib/railgun")) |
        del(.. | objects | .subPath, .command, .["eks.amazonaws.com/skip-containers"]) |
        del(.. | objects | (.env | select(. == [])), (.annotations | select(. == {})))'
}
most=nats=true,kafka=true,tlsSecret=own,readMachines=true,push.allow=10.0.0.0/8,memory.logd=2Gi,storeMaxLag=1m
for values in replicas=3 push.enabled=false,access=read $most; do
    before=$(objects "$released" --set "$values") && diff - <(objects $new --set "$values") <<< "$before"
    report $? "the released chart makes the same objects of $values"
done
has() { # has KIND/NAME CONDITION: in it, pod is the template, and box(NAME) a container
    kubectl get "$1" -o json | jq -e 'def pod: .spec.template.spec; def boxes: pod | .initContainers + .containers;
        def box($name): boxes[] | select(.name == $name); '"$2" > /dev/null
    report $? "$1: $2"
}
step 'none false' install jobs $new --set amqp=true,config.gateway.amqp.port=5673
has service/jobs '[.spec.ports[].targetPort] | sort == [5671, 5673, 7470, 15672]'
has sts/jobs '["--set=amqp.enabled=true", "--set=amqp_monitor.port=15672"] - box("gateway").args == []'
step 'none false' install firm "$released" --set $most
step 'none false' upgrade firm $new --reuse-values
has sts/firm '.metadata.generation == 2'
step 'none false' upgrade firm $new --reuse-values --values tests/pods/company.yaml
step 'none false' upgrade firm $new --reuse-values
while read -r object condition; do has "$object" "$condition"; done <<'EOF'
sts/firm .metadata.generation == 3
sts/firm [boxes[].name][3:] == ["routerd", "routerd-1", "pushd", "frontd", "frontd-1", "frontd-2", "gateway"]
sts/firm [boxes[].readinessProbe.httpGet.port][2:] == [9471, 8472, 8482, 8475, 8470, 8480, 8490, 8620]
sts/firm [boxes[] | select(.lifecycle).name] == ["frontd"]
sts/firm ["--instance=1", "--set=log_level=debug"] - box("routerd-1").args == []
sts/firm box("frontd-2").args == ["--instance=2"] + box("frontd").args
sts/firm box("logd").args | index("--set=memory.keys=4294967296")
sts/firm box("frontd").args | index("--set=oidc.audience=it's \"$$(POD_NAME)\": \\ #")
sts/firm ["--set=kafka.partitions=12", "--set=nats_monitor.enabled=false"] - box("gateway").args == []
sts/firm box("gateway").args | map(select(test("tls.names"))) | last | endswith(".local,a.example,b.example")
sts/firm box("logd").resources == {requests: {cpu: "2"}, limits: {memory: "17179869184"}}
sts/firm box("raftd").resources.limits.memory == "1Gi"
sts/firm .spec.template.spec.securityContext | .fsGroup == 7470 and .fsGroupChangePolicy != null
sts/firm box("gateway").resources == {requests: {cpu: "100m"}, limits: {cpu: "1500m", memory: "1Gi"}}
sts/firm boxes | all(.env[-2].value == "5000000" and .envFrom and any(.volumeMounts[]; .name == "archive"))
sts/firm pod | .imagePullSecrets == [{name: "first"}, {name: "second"}] and .nodeSelector.fast == "true"
sts/firm pod | .tolerations[0].tolerationSeconds == 0 and .affinity and .serviceAccountName == "streams"
sts/firm .spec.template.metadata.labels == {app: "firm", team: "data", "cost-centre": "12345678"}
sts/firm .spec.template.metadata.annotations["prometheus.io/scrape"] == "true"
sts/firm pod | .shareProcessNamespace != true and .hostPID != true
sts/firm boxes | all(any(.env[]; . == {name: "RAILGUN_ISOLATED", value: "true"}))
sts/firm [pod.containers[].volumeMounts[] | select(.name == "data" or .name == "secret").subPath] | unique == ["frontd"]
sts/firm [boxes[] | select(any(.volumeMounts[]; .name == "no-token")).name] == ["frontd-1", "frontd-2", "gateway"]
sts/firm .spec.template.metadata.annotations["eks.amazonaws.com/skip-containers"] == "frontd,gateway,frontd-1,frontd-2"
service/firm [.spec.ports[].targetPort] | sort == [4222, 7000, 9093]
serviceaccount/streams .metadata.annotations["eks.amazonaws.com/role-arn"]
rolebinding/firm .subjects[0].name == "streams"
EOF
# Each of these changes restarts the pods.
step 'none false' upgrade firm $new --reuse-values --set config.logd.http.port=9571
step 'none false' upgrade firm $new --reuse-values --set serviceAccount.annotations.role=other
step 'none false' upgrade firm $new --reset-then-reuse-values --set config.routerd.log_level=null
has sts/firm '.metadata.generation == 6 and (box("routerd").args | length) == 1'
step 'none false' upgrade firm $new --reuse-values --set frontdExtras=false
has sts/firm 'box("tierd").envFrom and (pod.containers | tostring | test("envFrom|NUMBER|archive") | not)'
step 'none false' upgrade firm $new --reset-values

# --- the scripts of the pods, with the rights of their service account ---
pod=$TEST_DIR/pod
mkdir -p "$pod/bin" "$pod/data" "$pod/run"
# shellcheck disable=SC2016 # the stand-ins expand these
{
    printf '#!/bin/sh\nshift 2\necho "$*" >> "$POD_RUN/said"\n[ ! -e "$POD_RUN/slow" ] || [ "$4" != --timeout ] || { sh "$POD_RUN/slow"; exit 5; }\n' > "$pod/bin/adminctl"
    printf '#!/bin/sh\necho "zone=${RAILGUN_RAFTD_CLUSTER_ZONE:-} $*"\n' > "$pod/bin/raftd"
}
chmod +x "$pod"/bin/*
helm install grown $new --set replicas=5,readMachines=true > /dev/null
kubectl create token grown > "$pod/token"
cp "$TEST_DIR/certs/apiserver.crt" "$pod/ca.crt"
in_pod() { # in_pod NAME SCRIPT ARGUMENTS
    PATH=$pod/bin:$PATH POD_NAME=$1 POD_NAMESPACE=default POD_DATA=$pod/data${folder:-} POD_RUN=$pod/run POD_ACCOUNT=$pod \
        POD_API=${api:-https://127.0.0.1:6443} sh "docker/chart/files/$2.sh" "${@:3}" 2> /dev/null
}
stops() { # stops POD 'WHAT ADMINCTL IS TOLD' TEXT
    rm -f "$pod/run/said"
    folder=/frontd in_pod "$1" stop
    [ "$(paste -s -d ';' "$pod/run/said")" = "$2" ]
    report $? "$3: $(cat "$pod/run/said")"
}
drain='node drain --local' remove='node remove --local --timeout 20s'
stops grown-4 "$drain" "a pod that is restarted or evicted is only drained"
template() { kubectl get statefulset grown -o jsonpath='{.spec.template}'; }
before=$(template)
helm upgrade grown $new --reuse-values --set replicas=3 > /dev/null
[ "$(template)" = "$before" ]
report $? "scaling restarts no pod"
stops grown-2 "$drain" "a pod that stays is only drained"
api=https://127.0.0.1:1 stops grown-4 "$drain" "without an answer of Kubernetes, a pod is only drained"
stops fresh-4 "$drain" "a pod may not ask about another StatefulSet"
echo 'kubectl scale statefulset grown --replicas=4 > /dev/null' > "$pod/run/slow"
stops grown-3 "$remove;-o json cluster status;node remove --local --cancel;$drain" "scaling up again cancels a removal"
rm "$pod/run/slow"
for count in 0 2; do
    kubectl scale statefulset grown --replicas=$count > /dev/null
    stops grown-2 "$drain" "scaling down to $count removes no node"
done
mkdir "$pod/data/logd"
in_pod grown-3 start > /dev/null && [ -d "$pod/data/logd" ]
report $? "a node that was not removed keeps its data"
kubectl scale statefulset grown --replicas=3 > /dev/null
stops grown-3 "$remove" "a pod that is scaled away removes its node"
in_pod grown-3 start > /dev/null && [ -d "$pod/data/logd" ]
report $? "the pod that has removed its node does not join again"
rm "$pod/run/removed"
in_pod grown-3 start > /dev/null && [ "$(find "$pod/data" -mindepth 1)" = "$pod/data/frontd" ]
report $? "the next pod of that name begins as a new node"
mkdir "$pod/data/logd" && touch "$pod/data/removed"
in_pod grown-3 start > /dev/null && [ "$(ls "$pod/data")" = frontd ]
report $? "so does one whose node was removed with an earlier chart"

echo '{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "m1", "labels": {"topology.kubernetes.io/zone": "west-1"}}}' |
    kubectl create -f - > /dev/null
[ "$(POD_MACHINE=m1 in_pod grown-0 start --set=a=b)" = "zone=west-1 --set=a=b" ]
report $? "with readMachines, raftd gets the zone of its machine"
if [ "$minor" -ge 33 ]; then
    echo '{"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "railgun-0"}, "target": {"kind": "Node", "name": "m1"}}' |
        kubectl create --raw /api/v1/namespaces/default/pods/railgun-0/binding -f - > /dev/null
    kubectl get pod railgun-0 -o json | jq -e '.metadata.labels["topology.kubernetes.io/zone"] == "west-1"' > /dev/null
    report $? "a pod gets the zone of its machine"
else
    echo "skipped: the zone as a label of the pod, which needs Kubernetes 1.33"
fi
helm uninstall grown > /dev/null
stops grown-4 "$drain" "uninstalling removes no node"

old=$TEST_DIR/docker/chart
if git archive c2207646 docker/chart 2> /dev/null | tar -x -C "$TEST_DIR" 2> /dev/null; then
    for reuse in --reuse-values --reset-values; do
        step 'operator true' install "open$reuse" "$old" --set replicas=5
        step 'operator true' upgrade "open$reuse" $new $reuse --set tag=b
        step 'none false' upgrade "open$reuse" $new --reuse-values --set access=none,plaintext=false
        helm get values "open$reuse" | grep -q 'tag: b'
        report $? "closing a cluster keeps its other values"
        step 'none false' upgrade "open$reuse" $new --set tag=c
        step 'none false' upgrade "open$reuse" $new --reuse-values
        step 'none true' install "closed$reuse" "$old" --set access=none
        step 'none true' upgrade "closed$reuse" $new $reuse --set tag=b
        step 'none true' upgrade "closed$reuse" $new --set tag=c
    done
else
    echo "skipped: upgrades from 0.1.0, which need the history of git"
fi
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
