# cluster: starts a real Kubernetes inside the caller's namespaces, with its files in $work.
# The caller's network is the control plane, and the router between the machines. Each machine has
# namespaces of its own, with containerd, a kubelet and kube-proxy. FAMILY is the version of IP.
# shellcheck shell=bash disable=SC2154 # lib.sh sets `work`

if [ "${FAMILY:-4}" = 4 ]; then
    lan=10.80.0. lan_bits=24 pod_net=10.81.%s.0/24 all_pods=10.81.0.0/16 services=10.82.0. service_bits=24
    api_url=https://${lan}100:6443 anywhere=0.0.0.0
else
    lan=fd80:: lan_bits=64 pod_net=fd81:%s::/64 all_pods=fd81::/16 services=fd82:: service_bits=112
    api_url="https://[${lan}100]:6443" anywhere=::
fi
router=${lan}100
export KUBECONFIG=$work/kubeconfig KUBECACHEDIR=$work/cache HELM_CACHE_HOME=$work/cache

logged() { "${@:2}" >> "$work/$1.log" 2>&1 < /dev/null & } # logged NAME COMMAND...: in the background
ip_() { ip "-${FAMILY:-4}" "$@"; }
prepare_network() {
    ip link set lo up
    sysctl -qw net.ipv4.ip_forward=1
    [ "${FAMILY:-4}" = 4 ] || sysctl -qw net.ipv6.conf.all.forwarding=1 net.ipv6.conf.{all,default}.accept_dad=0
}

# One self-signed certificate serves as authority, server and administrator.
# shellcheck disable=SC2120 # chart.sh gives options
start_control_plane() { # [OPTION...] for kube-apiserver
    local pem=$work/kube.pem key=$work/kube.key
    prepare_network
    ip link add lan up address 02:80:00:00:00:64 type bridge && ip_ address add "$router/$lan_bits" dev lan
    openssl req -x509 -newkey rsa:2048 -nodes -keyout "$key" -out "$pem" -subj /O=system:masters/CN=test \
        -addext "subjectAltName=IP:$router,IP:${services}1,DNS:kubernetes.default.svc" 2> /dev/null
    {
        kubectl config set-cluster test --server "$api_url" --certificate-authority "$pem"
        kubectl config set-credentials test --client-certificate "$pem" --client-key "$key"
        kubectl config set-context test --cluster test --user test
        kubectl config use-context test
    } > /dev/null
    logged etcd etcd --data-dir "$work/etcd" --unsafe-no-fsync
    logged apiserver kube-apiserver --etcd-servers=http://127.0.0.1:2379 --authorization-mode=RBAC \
        --{bind,advertise}-address="$router" --service-cluster-ip-range="${services}0/$service_bits" \
        --{tls-cert-file,client-ca-file,kubelet-client-certificate,service-account-key-file}="$pem" \
        --{tls-private-key-file,kubelet-client-key,service-account-signing-key-file}="$key" \
        --service-account-issuer=https://kubernetes.default.svc --kubelet-preferred-address-types=InternalIP "$@"
    PATIENCE=240 PACE=1 wait_for kubectl get --raw /readyz || return 1
    logged controllers kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
        --root-ca-file="$pem" --service-account-private-key-file="$key" --flex-volume-plugin-dir="$work/flex"
    PATIENCE=240 PACE=1 wait_for kubectl get serviceaccount default &&
        kubectl label namespace default pod-security.kubernetes.io/enforce=restricted > /dev/null
}

# --- control groups: only version 1, in which each machine can have a tree of its own ---

cgroup_controllers() { sed -n 's/^[1-9][0-9]*:\([^:]*\):.*/\1/p' /proc/self/cgroup; }
cgroup_folders() { sed -n 's|^[1-9][0-9]*:\(name=\)\?\([^:]*\):\(.*\)|/sys/fs/cgroup/\2\3|p' /proc/self/cgroup; }
enter_cgroups() { # NAME: moves this shell into new groups below its own
    local parent file
    for parent in $(cgroup_folders); do
        mkdir -p "$parent/$1"
        for file in "$parent"/cpuset.{cpus,mems}; do [ ! -e "$file" ] || cp "$file" "$parent/$1/"; done
        # By default, all processes of the group together would weigh as much as one.
        [ ! -e "$parent/$1/cpu.shares" ] || echo 16384 > "$parent/$1/cpu.shares"
        echo $BASHPID > "$parent/$1/cgroup.procs"
    done
}
remove_cgroups() { # NAME
    local parent
    for parent in $(cgroup_folders); do
        [ ! -d "$parent/$1" ] || wait_for find "$parent/$1" -depth -type d -exec rmdir {} +
    done
}

# --- machines ---

plug_in() { # NAME NUMBER: a network with a cable to the router
    ip netns add "$1"
    ip netns exec "$1" bash -c "$(declare -f prepare_network); prepare_network"
    ip link add "$1" up master lan type veth peer name eth0 address "02:80:00:00:00:0$2" netns "$1"
    ip_ -n "$1" address add "$lan$2/$lan_bits" dev eth0
    ip -n "$1" link set eth0 up
}
machine_pid() { pgrep -P "$(cat "$work/m$1/pid")"; }
on_machine() { nsenter -a -t "$(machine_pid "$1")" "${@:2}"; } # NUMBER COMMAND...

power_on() { # NUMBER
    local pods
    # shellcheck disable=SC2059 # a format
    pods=$(printf "$pod_net" "$1")
    mkdir -p "$work/m$1"/{lib,log,cni}
    plug_in "m$1" "$1"
    ip_ -n "m$1" route add default via "$router"
    ip_ -n "m$1" route add blackhole "$pods" metric 2000 # the address of a pod that is gone does not answer
    ip_ route replace "$pods" via "$lan$1"
    jq -n --arg pods "$pods" --arg all "$anywhere/0" '{cniVersion: "0.4.0", name: "pods", type: "ptp",
        ipam: {type: "host-local", subnet: $pods, routes: [{dst: $all}]}}' > "$work/m$1/cni/pods.conf"
    (
        echo $BASHPID > "$work/m$1/pid"
        enter_cgroups "m$1"
        exec nsenter --net="/run/netns/m$1" unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc \
            catatonit -- bash -c ". tests/pods/lib.sh; . tests/pods/cluster.sh; boot $1"
    ) >> "$work/m$1.log" 2>&1 < /dev/null &
    disown
}
power_off() { # NUMBER: the cable goes first, so that no connection is closed in order
    local first
    first=$(machine_pid "$1")
    ip link delete "m$1" && kill -KILL "$first" && wait_for test ! -e "/proc/$first" && ip netns delete "m$1"
}

boot() { # NUMBER: runs in the machine's namespaces
    local own=$work/m$1 controller setting
    hostname "m$1"
    mount -t tmpfs run /run
    mount --bind "$own/lib" /var/lib
    mount --bind "$own/log" /var/log
    mount -t sysfs -o ro sys /sys 2> /dev/null || mount -t sysfs sys /sys
    mount -t tmpfs cgroups /sys/fs/cgroup
    for controller in $(cgroup_controllers); do
        mount --mkdir -t cgroup -o "${controller/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controller#name=}"
    done
    # A kubelet changes these settings of the whole kernel. It gets copies instead.
    for setting in /proc/sys/{vm/{overcommit_memory,panic_on_oom},kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}}; do
        install -D "$setting" "/run$setting" && mount --bind "/run$setting" "$setting" || return 1
    done
    mount --make-rshared /

    cat > "$own/containerd.toml" <<EOF
version = 2
[plugins."io.containerd.internal.v1.opt"]
  path = "/run/opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/railgun/pause:latest"
  disable_apparmor = true
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$own/cni"
EOF
    cat > "$own/kubelet.yaml" <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: "$anywhere"
authentication: {x509: {clientCAFile: $work/kube.pem}}
clusterDNS: ["$router"]
clusterDomain: cluster.local
resolvConf: ""
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
volumePluginDir: /run/flex
syncFrequency: 10s
# The real machine may forbid more, and its disk and swap are not the test's business.
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
evictionHard: {nodefs.available: 200Mi}
imageGCHighThresholdPercent: 100
EOF
    logged "m$1-containerd" containerd --config "$own/containerd.toml"
    logged "m$1-proxy" kube-proxy --kubeconfig="$KUBECONFIG" --cluster-cidr="$all_pods" --bind-address="$lan$1" \
        --{oom-score-adj,conntrack-max-per-core,conntrack-tcp-timeout-{established,close-wait}}=0
    wait_for ctr version && { [ -e "$own/has-images" ] || ctr -n k8s.io images import "$work/images.tar"; } || return 1
    touch "$own/has-images"
    until kubelet --config="$own/kubelet.yaml" --kubeconfig="$KUBECONFIG" --node-ip="$lan$1" \
        --node-labels="topology.kubernetes.io/zone=zone-$1"; do sleep 1; done
}

add_disks() { # NUMBER: local volumes, each for one claim
    local disk
    for disk in $(seq 12); do
        mkdir -p "$work/m$1/lib/disk-$disk/lost+found"
        jq -n --arg machine "m$1" --arg disk "disk-$disk" '{apiVersion: "v1", kind: "PersistentVolume",
            metadata: {name: "\($machine)-\($disk)"}, spec: {storageClassName: "local", local: {path: "/var/lib/\($disk)"},
            accessModes: ["ReadWriteOnce"], capacity: {storage: "1Ti"}, nodeAffinity: {required: {nodeSelectorTerms:
            [{matchExpressions: [{key: "kubernetes.io/hostname", operator: "In", values: [$machine]}]}]}}}}'
    done | kubectl create -f - > /dev/null
}

# $work/images.tar has the images. DNS is cached for 30 s, as in most clusters.
start_cluster() { # MACHINES
    local machine
    mount -t tmpfs run /run
    start_control_plane || return 1
    logged scheduler kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0
    printf '. {\n kubernetes cluster.local {\n  kubeconfig %s test\n  ttl 30\n }\n cache 30\n}\n' "$KUBECONFIG" > "$work/Corefile"
    logged coredns coredns -conf "$work/Corefile"
    kubectl create -f - > /dev/null <<EOF
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
EOF
    for machine in $(seq "$1"); do power_on "$machine" && add_disks "$machine"; done
    for machine in $(seq "$1"); do
        PATIENCE=400 PACE=2 wait_for kubectl wait --for=condition=Ready "node/m$machine" || return 1
    done
}
