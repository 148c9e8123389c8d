#!/bin/bash
# chart: gives docker/chart to a real API server of Kubernetes, which checks every field, and lets
# its controllers make the pods. Then installs and upgrades it in several ways. No container runs:
# kubernetes.sh does that. Only for rare cases, the pods' scripts run here with stand-ins.
# Ends with "N passed, N failed". Skipped where the programs are missing.
# Everything runs in namespaces of its own and ends with this script.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
. tests/pods/lib.sh

if [ "${1:-}" != inside ]; then
    need_namespaces
    command -v jq > /dev/null || skip "install jq"
    use_conda_programs helm kubectl etcd kube-{apiserver,controller-manager} || skip "install micromamba, or Kubernetes with Helm and etcd"
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    env -i PATH="$PATH" HOME="$work" work="$work" unshare -m -p -n -f --kill-child --mount-proc bash tests/pods/chart.sh inside
    exit
fi
. tests/pods/cluster.sh

helm template railgun docker/chart | sed '/^# Source: /d' > "$work/all.yaml"
sed '1,/^# Made from/d' docker/statefulset.yaml | cmp - "$work/all.yaml"
report $? "docker/statefulset.yaml is the chart with its defaults: sh docker/render.sh makes it again"
refused() { # refused TEXT OPTIONS
    ! helm template railgun docker/chart "${@:2}" > "$work/said" 2>&1 && grep -q "$1" "$work/said"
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
    echo "tag: $tag" > "$work/$tag.yaml"
    refused quotes --values "$work/$tag.yaml"
done
helm template railgun docker/chart --set tag=1.10 | grep -q 'frontd:1.10$'
report $? "a tag keeps its zeros"
for value in nameOverride=bus fullnameOverride=shop-bus; do
    helm template shop docker/chart --set $value | sed 's/instance":"shop"/instance":"shop-bus"/' | cmp - <(helm template shop-bus docker/chart)
    report $? "$value names all objects"
done
refused '52 characters' --set "nameOverride=$(printf 'n%.0s' {1..45})"
refused external.host --set external.type=NodePort
refused "without a port" --set external.type=NodePort,external.host=a.example:30470
refused access=none --set external.type=NodePort,external.host=a.example,access=read
refused external.brokers --set external.type=LoadBalancer,external.host=192.0.2.1,kafka=true
refused 'roles or rules' --set-json 'users={"shop": {}}'
refused users.a_b.secret --set 'users.a-b.roles={read},users.a_b.roles={read}'
refused digests --set digests.logd=latest
grep -q "frontd:$(sed -n 's/^version: //p' docker/chart/Chart.yaml)$" "$work/all.yaml"
report $? "the default tag is the chart's version"
pod_template() { helm template firm docker/chart -s templates/statefulset.yaml -f tests/pods/company.yaml "$@" | sed -n '/^  template:/,$p' | grep .; }
pod_template --set replicas=1 | cmp - <(pod_template --set replicas=20 --values tests/pods/declared.yaml)
report $? "neither the number of pods nor users and streams are part of the pod template"
helm template railgun docker/chart --set podMonitor.enabled=true,metricsSecret=scrape,frontds=2,kafka=true > "$work/monitored.yaml"
sed -n 's/^    - port: \(http-.*\)/\1/p' "$work/monitored.yaml" | sort -u | cmp - <(sed -n 's/.*{name: \(http-[^,]*\), containerPort.*/\1/p' "$work/monitored.yaml" | sort) &&
    [ "$(grep -c 'name: http-' "$work/monitored.yaml")" = 8 ] && grep -q railgun-detailed "$work/monitored.yaml"
report $? "the PodMonitor names the port of each container"

minor=$(kube-apiserver --version | cut -d . -f 2) gates=()
[ "$minor" -lt 33 ] || [ "$minor" -gt 34 ] || gates=(--feature-gates=PodTopologyLabelsAdmission=true)
start_control_plane "${gates[@]}" || { tail -n 3 "$work/apiserver.log"; skip "the API server does not start here"; }
for file in "$work/all.yaml" docker/pod.yaml docker/volume.yaml; do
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
    helm "${@:2}" > "$work/said" 2>&1 && found=$(kubectl get statefulset "$3" -o json |
        jq -r '.spec.template.spec.containers[0].args | map(split("=") | {(.[1]): .[2]}?) | add |
               .["listen.local"] + " " + .insecure_listen')
    [ "$found" = "$1" ]
    report $? "helm ${*:2}: wanted '$1', found '$found' $(grep Error "$work/said")"
}
new=docker/chart
step 'none false' install fresh $new --set tag=20260101
grep -q 'upgrade fresh .*users.shop.roles' "$work/said"
report $? "a new installation says how to get the first token"
step 'none false' upgrade fresh $new --reuse-values --set replicas=5
step 'none false' upgrade fresh $new --set tag=b
step 'read true' upgrade fresh $new --reuse-values --set access=read
step 'read true' upgrade fresh $new --set tag=c

# --- from the released chart to all values ---
released=$work/released/docker/chart
mkdir "$work/released"
git archive f499b275 docker/chart 2> /dev/null | tar -x -C "$work/released" 2> /dev/null ||
    { released=$new; echo "skipped: upgrades from 0.5.0, which need the history of git"; }
most=nats=true,kafka=true,tlsSecret=own,readMachines=true,push.allow=10.0.0.0/8,memory.logd=2Gi,storeMaxLag=1m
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
sts/firm [boxes[] | select(.lifecycle.preStop.exec.command | index("node")).name] == ["frontd"]
sts/firm [boxes[].ports[].name] | all(. != null) and length == (unique | length)
sts/firm box("logd") | .livenessProbe.failureThreshold == 12 and .startupProbe.failureThreshold == 7200
sts/firm box("gateway").livenessProbe | .failureThreshold == 12 and .periodSeconds == 2
sts/firm box("logd").image | test("^railgun/logd:latest@sha256:0{64}$")
sts/firm ["--instance=1", "--set=log_level=debug"] - box("routerd-1").args == []
sts/firm box("frontd-2").args == ["--instance=2"] + box("frontd").args
sts/firm box("logd").args | index("--set=memory.keys=4294967296")
sts/firm box("frontd").args | index("--set=oidc.audience=it's \"$$(POD_NAME)\": \\ #")
sts/firm ["--set=kafka.partitions=12", "--set=nats_monitor.enabled=false"] - box("gateway").args == []
sts/firm box("gateway").args | map(select(test("tls.names"))) | last | test("=a.example,b.example,streams.example,firm.default.svc,")
sts/firm box("logd").resources == {requests: {cpu: "2"}, limits: {memory: "17179869184"}}
sts/firm box("raftd").resources.limits.memory == "1Gi"
sts/firm .spec.template.spec.securityContext | .fsGroup == 7470 and .fsGroupChangePolicy != null
sts/firm box("gateway").resources == {requests: {cpu: "100m", memory: "256Mi"}, limits: {cpu: "1500m", memory: "1Gi"}}
sts/firm boxes | all(.env[-2].value == "5000000" and .envFrom and any(.volumeMounts[]; .name == "archive"))
sts/firm pod | .imagePullSecrets == [{name: "first"}, {name: "second"}] and .nodeSelector.fast == "true"
sts/firm pod | .tolerations[0].tolerationSeconds == 0 and .affinity and .serviceAccountName == "streams"
sts/firm .spec.template.metadata.labels | contains({app: "firm", team: "data", "cost-centre": "12345678", "app.kubernetes.io/name": "railgun"})
sts/firm .spec.selector.matchLabels == {app: "firm"} and .metadata.labels["helm.sh/chart"]
sts/firm .spec.template.metadata.annotations["prometheus.io/scrape"] == "true"
sts/firm pod | .shareProcessNamespace != true and .hostPID != true
sts/firm boxes | all(any(.env[]; . == {name: "RAILGUN_ISOLATED", value: "true"}))
sts/firm [pod.containers[].volumeMounts[] | select(.name == "data" or .name == "secret").subPath] | unique == ["frontd"]
sts/firm [boxes[] | select(any(.volumeMounts[]; .name == "no-token")).name] == ["frontd-1", "frontd-2", "gateway"]
sts/firm .spec.template.metadata.annotations["eks.amazonaws.com/skip-containers"] == "frontd,gateway,frontd-1,frontd-2"
service/firm [.spec.ports[].targetPort] | sort == [4222, 7000, 9093]
service/firm-external [.spec.ports[] | [.port, .targetPort]] == [[7000, 7000], [4222, 4222], [9093, 19092]]
service/firm-kafka-2 .metadata.annotations["external-dns.alpha.kubernetes.io/hostname"] == "firm-2.streams.example"
service/firm-kafka-2 .spec.loadBalancerSourceRanges == ["192.0.2.0/24"]
configmap/firm-brokers .data.addresses | test("-0.* 192.0.2.1:9093\n.*-1.* b.example:443\n.*-2.*:9093 firm-2.streams.example:9093")
networkpolicy/firm .spec.ingress | [.[1].ports[].port] == [7000, 4222, 9093, 19092] and .[1].from[0].namespaceSelector
pdb/firm .spec.maxUnavailable == 2
configmap/firm-extra .data.release == "firm"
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

# --- the number of pods ---
keeps() { # keeps PODS HELM-OPTION...
    helm upgrade counted $new "${@:2}" > "$work/said" 2>&1 && [ "$(kubectl get sts counted -o jsonpath='{.spec.replicas}')" = "$1" ]
    report $? "an upgrade with '${*:2}' leaves $1 pods $(grep Error "$work/said")"
}
helm install counted "$released" --set access=read > /dev/null
kubectl scale sts counted --replicas=4 > /dev/null
keeps 4 --reuse-values
grep -q 'keeps its 4 pods' "$work/said"
report $? "the notes say that the value replicas has not counted"
keeps 6 --reuse-values --set replicas=6 --force-conflicts
kubectl scale sts counted --replicas=5 > /dev/null
keeps 5 --reuse-values
keeps 5 --reset-values
! helm upgrade counted $new --set storage.size=1Ti 2> "$work/said" && grep -q 'larger volume' "$work/said"
report $? "another size of the volumes is refused, with the remedy"
# shellcheck disable=SC2329 # called by wait_for
five_pods() { [ "$(kubectl get pods -l app=counted -o name | wc -l)" = 5 ]; }
wait_for five_pods && kubectl delete sts counted --cascade=orphan > /dev/null
keeps 5 --set storage.size=1Ti
step 'read true' upgrade counted $new --reuse-values
keeps 3 --reuse-values --set replicas=3

# --- the scripts of the pods, with the rights of their service account ---
pod=$work/pod
mkdir -p "$pod/bin" "$pod/data/frontd" "$pod/run"
# shellcheck disable=SC2016 # the stand-in expands these
printf '#!/bin/sh\nshift 2\necho "$*" >> "$POD_RUN/said"\n[ ! -e "$POD_RUN/slow" ] || [ "$4" != --timeout ] || { sh "$POD_RUN/slow"; exit 5; }\n' > "$pod/bin/adminctl"
printf '#!/bin/sh\nexit 7\n' > "$pod/bin/raftd"
chmod +x "$pod"/bin/*
helm install grown $new --set replicas=5 > /dev/null
kubectl create token grown > "$pod/token"
cp "$work/kube.pem" "$pod/ca.crt"
in_pod() { # in_pod NAME SCRIPT ARGUMENTS
    PATH=$pod/bin:$PATH POD_NAME=$1 POD_SET=${1%-*} POD_NAMESPACE=default POD_DATA=$pod/data${folder:-} POD_RUN=$pod/run \
        POD_ACCOUNT=$pod POD_API=${api:-$api_url} POD_STOP_DELAY=0 POD_LIVE_PORTS=${live:-} POD_CLUSTER_ID=known \
        sh "docker/chart/files/$2.sh" "${@:3}" 2> /dev/null
}
stops() { # stops POD 'WHAT ADMINCTL IS TOLD' TEXT
    rm -f "$pod/run/said"
    folder=/frontd in_pod "$1" stop node
    [ "$(grep -v '^-o json' "$pod/run/said" | uniq | paste -s -d ';')" = "$2" ]
    report $? "$3: $(cat "$pod/run/said")"
}
drain='node drain --local' remove='node remove --local --timeout 10s'
kubectl scale statefulset grown --replicas=3 > /dev/null
api=https://127.0.0.1:1 stops grown-4 "$drain" "without an answer of Kubernetes, a pod is only drained"
stops fresh-4 "$drain" "a pod may not ask about another StatefulSet"
touch "$pod/run/slow"
live=1 POD_STALL_SECONDS=2 stops grown-3 "$remove" "a pod with a hung daemon does not wait for its removal"
echo 'kubectl scale statefulset grown --replicas=4 > /dev/null' > "$pod/run/slow"
stops grown-3 "$remove;node remove --local --cancel;$drain" "scaling up again cancels a removal"
rm "$pod/run/slow"
for count in 0 2; do
    kubectl scale statefulset grown --replicas=$count > /dev/null
    stops grown-2 "$drain" "scaling down to $count removes no node"
done
mkdir "$pod/data/logd"
in_pod grown-3 run raftd
[ $? = 7 ] && [ -d "$pod/data/logd" ]
report $? "a node that was not removed keeps its data, and a container has the exit code of its daemon"
kubectl scale statefulset grown --replicas=3 > /dev/null
stops grown-3 "$remove" "a pod that is scaled away removes its node"
in_pod grown-3 run raftd
[ -d "$pod/data/logd" ]
report $? "the pod that has removed its node does not join again"
helm uninstall grown > /dev/null
stops grown-4 "$drain" "uninstalling removes no node"

if [ "$minor" -ge 33 ]; then
    echo '{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "m1", "labels": {"topology.kubernetes.io/zone": "west-1"}}}' |
        kubectl create -f - > /dev/null
    echo '{"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "railgun-0"}, "target": {"kind": "Node", "name": "m1"}}' |
        kubectl create --raw /api/v1/namespaces/default/pods/railgun-0/binding -f - > /dev/null
    kubectl get pod railgun-0 -o json | jq -e '.metadata.labels["topology.kubernetes.io/zone"] == "west-1"' > /dev/null
    report $? "a pod gets the zone of its machine"
else
    echo "skipped: the zone as a label of the pod, which needs Kubernetes 1.33"
fi

old=$work/docker/chart
if git archive c2207646 docker/chart 2> /dev/null | tar -x -C "$work" 2> /dev/null; then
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
finish
