# Three nodes that form a cluster by themselves:
#   kubectl create secret generic railgun --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply -f docker/statefulset.yaml
# Programs need a token. This adds a user, and prints its connection string:
#   kubectl exec railgun-0 -c frontd -- adminctl user add shop --role write,consume,admin
# To upgrade, change only the images: applying this file also sets who may connect, and the number of pods.
# Made from docker/chart by docker/render.sh.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: railgun
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: railgun}

---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: railgun
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: railgun-scripts
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
data:
  await.sh: |
    #!/bin/sh
    # await.sh CHECKSUM: waits until declare.sh has applied these users and streams, and fails if they
    # were refused. It runs in a Job, so that Helm and Argo CD learn the outcome.
    # shellcheck source=docker/chart/files/pod.sh
    . "${0%/*}/pod.sh"
    trap 'exit 1' TERM
    until known=$(api "$memory") && [ "$(echo "$known" | field data declared)" = "$1" ]; do sleep 2; done
    ! echo "$known" | grep '^    "problem": "[^"]'
  declare.sh: |
    #!/bin/sh
    # declare.sh: gives the cluster the users and streams of the chart's values, and fills the Secrets
    # of the users. It runs beside tierd in the first pod, and reports to await.sh through `memory`.
    # It deletes only users that were declared before, and never a stream.
    # shellcheck source=docker/chart/files/pod.sh
    . "${0%/*}/pod.sh"
    declared=${POD_DECLARED:-/etc/railgun-chart/declared}
    UNAVAILABLE=5 # the exit code of adminctl when a later attempt may succeed
  
    # try COMMAND...: runs it, and keeps the worst outcome of this pass in `status`.
    try() {
        "$@" && return 0
        case $? in
        "$UNAVAILABLE" | 124 | 137) status=$UNAVAILABLE ;; # the others: the time limit of ctl
        *) [ "$status" != 0 ] || status=1 ;;
        esac
        return 1
    }
    remember() { printf '{"data": {%s}}' "$1" | patch "$memory" || return "$UNAVAILABLE"; }
    encoded() { printf '"%s": "%s"' "$1" "$(printf %s "$2" | base64 -w 0)"; }
    public_keys() { echo "$1" | { while openssl x509 -noout -pubkey 2> /dev/null; do :; done; }; }
    is_listed() { echo "$users" | grep -qF "{\"name\": \"$1\","; }
  
    ensure_user() { # NAME NAMESPACE ROLES RULES-FILE
        if ! is_listed "$1"; then
            made=$(ctl -N "$2" user add "$1" ${3:+--role "$3"} --rules-file "$4")
            return
        fi
        line=$(echo "$users" | grep -F "{\"name\": \"$1\",")
        if ! echo "$line" | grep -qF "\"namespace\": \"$2\""; then
            echo "user $1 exists in another namespace than $2: delete the user first" >&2
            return 1
        fi
        # `user set` keeps deny rules, and names each. The values decide, so lift those.
        said=$(ctl user set "$1" ${3:+--role "$3"} --rules-file "$4" 2>&1) ||
            { code=$? && echo "$said" >&2 && return "$code"; }
        echo "$said" | sed -n "s/.*rule '\(.*\)' stays: .*/\1/p" | while read -r rule; do
            ctl user set "$1" --lift "$rule" > /dev/null < /dev/null || exit
        done
    }
  
    # Keeps the token of the Secret while it is valid. `made` has the string of a user who is new.
    fill_secret() { # USER SECRET
        stored=$(api "$core/secrets/$2") ||
            { echo "cannot read the Secret $2; if it was deleted, run helm upgrade" >&2 && return "$UNAVAILABLE"; }
        token=$(echo "$stored" | field data token | base64 -d)
        tokens=$(ctl -o json user token ls "$1") || return
        if [ -z "$made" ] && ! echo "$tokens" | grep -qF "\"id\": \"$(echo "$token" | cut -c 6-13)\""; then
            made=$(ctl user token add "$1") || return
        fi
        [ -z "$made" ] || token=$(echo "$made" | sed 's|^railgun://||; s|@.*||')
        kept=$(echo "$stored" | field data ca.crt | base64 -d)
        fields=$(
            encoded token "$token" && echo
            while read -r key address; do encoded "$key" "railgun://$token@$address/?ca=$pin" && echo; done < addresses
            # `cert ca` signs anew at each call. Programs may restart when their Secret changes.
            [ "$(public_keys "$kept")" = "$(public_keys "$authority")" ] || encoded ca.crt "$authority"
        )
        [ "$(echo "$stored" | grep -cF "$fields")" = "$(echo "$fields" | wc -l)" ] ||
            printf '{"data": {%s}}' "$(echo "$fields" | paste -s -d ,)" | patch "$core/secrets/$2" || {
            [ -z "$made" ] || ctl user token revoke "$1" "$(echo "$token" | cut -c 6-13)" > /dev/null
            return "$UNAVAILABLE"
        }
    }
  
    apply_users() {
        known=$(api "$memory") && users=$(ctl -o json user ls) || return "$UNAVAILABLE"
        listed=$(cat users) || return "$UNAVAILABLE" # a missing file would read as "delete all users"
        before=$(echo "$known" | field data users) now=$(echo "$listed" | cut -d ' ' -f 1 | paste -s -d ' ')
        pin=$(ctl -o json cert ls | sed -n 's/.*"pin": "\([a-z0-9]*\)".*/\1/p' | tail -n 1) authority=
        [ -n "$pin" ] && { [ -e own-certificate ] || authority=$(ctl cert ca); } || return "$UNAVAILABLE"
        for name in $before; do
            case " $now " in *" $name "*) continue ;; esac
            ! is_listed "$name" || ctl user delete "$name" --yes "$name" > /dev/null || return
        done
        [ "$before" = "$now" ] || remember "\"users\": \"$now\"" || return
        while read -r name namespace secret roles <&4; do
            made=
            if [ "$checksum" != "$applied" ] || ! is_listed "$name"; then
                try ensure_user "$name" "$namespace" "$roles" "rules.$secret" || continue
            fi
            try fill_secret "$name" "$secret"
        done 4< users
        return 0
    }
  
    # One attempt. Prints what is wrong.
    pass() {
        status=0
        cd -P "$declared/..data" 2> /dev/null || cd "$declared" || return "$UNAVAILABLE" # one version of all files
        [ "$(cat checksum)" = "$checksum" ] || return "$UNAVAILABLE"
        for file in streams.*; do
            [ ! -e "$file" ] || [ "$checksum" = "$applied" ] || try ctl -N "${file#streams.}" stream ensure -f "$file"
        done
        try apply_users
        [ -e checksum ] || return "$UNAVAILABLE" # Kubernetes has deleted this version meanwhile
        return "$status"
    }
  
    applied='' due_s=0 tried=''
    while sleep 2; do
        read -r checksum < "$declared/checksum"
        [ "$checksum" = "$applied" ] || applied= # refused values may have been applied in part
        [ "$checksum" != "$tried" ] || [ "$(date +%s)" -ge "$due_s" ] || continue
        tried=$checksum due_s=$(($(date +%s) + 5))
        ctl cluster status > /dev/null 2>&1
        case $? in 0 | 3) ;; *) continue ;; esac
        problem=$(pass 2>&1)
        case $? in
        0) problem= ;;
        "$UNAVAILABLE") echo "the declared users and streams have to wait: $problem" >&2 && continue ;;
        *) echo "the declared users and streams are refused: $problem" >&2 ;;
        esac
        text=$(echo "$problem" | tr -c '[:print:]' ' ' | tail -c 4000 | sed 's/[\\"]/\\&/g; s/ *$//')
        # Report after each pass, because `helm upgrade --force-replace` erases the report.
        remember "\"declared\": \"$checksum\", \"problem\": \"$text\"" || continue
        due_s=$(($(date +%s) + 60))
        [ -n "$problem" ] || applied=$checksum
    done
  pod.sh: |
    # pod.sh: what the scripts of a pod share. Tests set the variables that have defaults here.
    # shellcheck shell=sh disable=SC2034 # the other scripts use the variables
    data=${POD_DATA:-/var/lib/railgun} run=${POD_RUN:-/run/railgun}
    account=${POD_ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
    core=api/v1/namespaces/$POD_NAMESPACE
    statefulset=apis/apps/v1/namespaces/$POD_NAMESPACE/statefulsets/$POD_SET
    # What the pods remember outside their volumes.
    memory=$core/configmaps/$POD_SET-cluster
  
    # adminctl, as root. The time limit also holds if a daemon hangs.
    ctl() { timeout -k 1 "${limit:-30}" adminctl --server "unix:$run/clients-0.sock" "$@"; }
  
    # The time by which all containers of a pod that stops have to end. The rest of 160 s is for those
    # that get their signal later. frontd can write the file, so its text is not trusted.
    DEADLINE_SECONDS=135
    set_deadline() { echo $(($(date +%s) + DEADLINE_SECONDS)) > "$run/stop-by"; }
    seconds_to_deadline() {
        deadline=$(head -c 12 "$run/stop-by" 2> /dev/null | tr -cd 0-9 | sed 's/^0*//')
        [ -n "$deadline" ] && echo $((deadline - $(date +%s))) || echo $DEADLINE_SECONDS
    }
  
    # api PATH [CURL-OPTION...]: asks Kubernetes. Its answers to curl have a line for each field.
    api() {
        path=$1
        shift
        curl -fsS -m 5 --cacert "$account/ca.crt" -H @/dev/fd/3 "$@" \
            "${POD_API:-https://kubernetes.default.svc}/$path" 3<< END
    Authorization: Bearer $(cat "$account/token")
    END
    }
    # patch PATH < JSON
    patch() { api "$1" -X PATCH -H 'Content-Type: application/merge-patch+json' --data-binary @- > /dev/null; }
    # field SECTION KEY < ANSWER: prints a text or a number of a top-level section, such as `data`.
    field() { sed -n "/^  \"$1\": {\$/,/^  }/s|^ *\"$2\": \"\{0,1\}\(.*[^\",]\)\"\{0,1\},\{0,1\}\$|\1|p"; }
  run.sh: |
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
  start.sh: |
    # start.sh: prepares the start of raftd, which is the first daemon of the pod. run.sh includes it.
    # shellcheck shell=sh disable=SC2154 # pod.sh sets the variables
  
    # Keeps the cluster's ID outside the volumes. A node that is given the ID never founds a cluster.
    # The version in the patch lets only the first pod succeed. `helm upgrade --force-replace` erases
    # the ID, so the pods look again each minute.
    remember_cluster() {
        until [ -s "$data/raftd/cluster-id" ]; do sleep 1; done
        while :; do
            known=$(api "$memory") && { [ -n "$(echo "$known" | field data cluster-id)" ] ||
                printf '{"metadata": {"resourceVersion": "%s"}, "data": {"cluster-id": "%s"}}' \
                    "$(echo "$known" | field metadata resourceVersion)" "$(cat "$data/raftd/cluster-id")" |
                patch "$memory" 2> /dev/null; } && sleep 55
            sleep 5
        done
    }
  
    # An earlier pod has removed this node (stop.sh), so this one joins as a new node. The mark is first
    # copied out of the folder of frontd, because it must be the last thing to be deleted.
    if [ -e "$data/frontd/scaled-away" ]; then
        touch "$data/removed" && sync "$data" || exit 1
    fi
    if [ -e "$data/removed" ] && [ ! -e "$run/removed" ]; then
        rm -rf "$data/raftd" "$data/logd" "$data/tierd" "$data/routerd" "$data/frontd" "$data/pushd" &&
            sync "$data" && rm "$data/removed" && sync "$data" || exit 1
    fi
    mkdir -p "$data/frontd" # else Kubernetes makes it, for root
    if [ -z "${RAILGUN_RAFTD_CLUSTER_ZONE:-}" ] && [ -n "${POD_MACHINE:-}" ]; then
        RAILGUN_RAFTD_CLUSTER_ZONE=$(api "api/v1/nodes/$POD_MACHINE" --retry 3 | field metadata topology.kubernetes.io/zone)
        export RAILGUN_RAFTD_CLUSTER_ZONE
    fi
    remember_cluster &
    # --reuse-values may keep an image that lacks the key `id`.
    if [ -n "${POD_CLUSTER_ID:-}" ] && raftd --print-config | grep -q '^    id = '; then
        export RAILGUN_RAFTD_CLUSTER_ID="$POD_CLUSTER_ID"
    fi
  stop.sh: |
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
---
# The pods add keys of their own, above all cluster-id. Nothing here is part of the pod template, so
# that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: railgun-cluster
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
data:
  # How many nodes found the cluster, while there is no cluster-id.
  expect: "3"

---
# The users and streams of the values. The first pod follows changes without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: railgun-declared
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
data:
  addresses: |
    server railgun.default.svc:7470
  checksum: |
    e06e948a5a24d6d4841332ea2b02584c5eeca154eba60e24c7ba8b2cd9c318fa
  users: ""

---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: railgun
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
rules:
  # A pod that stops asks whether it is scaled away, and whether the others are available.
  - {apiGroups: [apps], resources: [statefulsets, statefulsets/scale], resourceNames: [railgun], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [railgun-cluster], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: railgun
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: railgun}
subjects:
  - {kind: ServiceAccount, name: railgun}

---
# The nodes find each other here, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: railgun-nodes
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: railgun}
  ports:
    - {name: railgun, port: 7480}
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: railgun
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {app: railgun}
  ports:
    - {name: clients, port: 7470}

---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: railgun
  labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0","helm.sh/chart":"railgun-0.6.0"}
  # So that the next upgrade can tell whether it asks for another number.
  annotations: {railgun/replicas-value: ""}
spec:
  serviceName: railgun-nodes
  replicas: 3
  minReadySeconds: 30
  # No node becomes ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: railgun}
  template:
    metadata:
      labels: {"app":"railgun","app.kubernetes.io/instance":"railgun","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"railgun","app.kubernetes.io/version":"0.6.0"}
      annotations: {"checksum/scripts":"dabe0259dffd4144fa08b1ac5c2517f53a22e40450bb8e46284318306c28b721","eks.amazonaws.com/skip-containers":"frontd,gateway"}
    spec:
      # Only a pod that is scaled away may need so long. The scripts end any other within 160 s.
      terminationGracePeriodSeconds: 3600
      serviceAccountName: railgun
      enableServiceLinks: false
      securityContext:
        fsGroup: 7470
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 7470
        runAsNonRoot: true
        runAsUser: 7470
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: railgun}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: railgun}
      volumes:
        - name: run
          emptyDir: {}
        - name: scripts
          configMap: {name: railgun-scripts}
        - name: declared
          configMap: {name: railgun-declared}
        - name: secret
          secret: {secretName: "railgun", defaultMode: 0440}
      # With restartPolicy they run beside frontd. They start before it and are stopped after it.
      initContainers:
        - name: raftd
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          ports:
            - {name: http-raftd, containerPort: 8473}
            - {name: railgun, containerPort: 7480}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: POD_SET, value: "railgun"}
            - {name: POD_STOP_DELAY, value: "5"}
            # Kubernetes 1.35 and newer copy this label from the machine to the pod.
            - name: RAILGUN_RAFTD_CLUSTER_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: RAILGUN_RAFTD_CLUSTER_ADVERTISE
              value: $(POD_NAME).railgun-nodes.$(POD_NAMESPACE).svc
            - name: RAILGUN_RAFTD_CLUSTER_SEEDS
              value: srv:_railgun._tcp.railgun-nodes
            - name: RAILGUN_RAFTD_CLUSTER_EXPECT
              valueFrom: {configMapKeyRef: {name: railgun-cluster, key: expect}}
            - name: POD_CLUSTER_ID
              valueFrom: {configMapKeyRef: {name: railgun-cluster, key: cluster-id, optional: true}}
            - name: RAILGUN_RAFTD_CLUSTER_SECRET_FILE
              value: /etc/railgun/secret
            - {name: RAILGUN_ISOLATED, value: "true"}
          image: railgun/raftd:0.6.0
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/railgun-chart/scripts/run.sh, raftd]
          lifecycle:
            preStop: {exec: {command: [sh, /etc/railgun-chart/scripts/stop.sh]}}
          livenessProbe: {"failureThreshold":6,"httpGet":{"path":"/livez","port":8473},"terminationGracePeriodSeconds":160}
          readinessProbe: {"failureThreshold":6,"httpGet":{"path":"/readyz","port":8473},"periodSeconds":5}
          startupProbe: {"failureThreshold":3600,"httpGet":{"path":"/livez","port":8473},"periodSeconds":1}
          resources:
            limits:
              memory: 192Mi
            requests:
              cpu: 50m
              memory: 96Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
            - {name: data, mountPath: /var/lib/railgun}
            - {name: secret, mountPath: /etc/railgun, readOnly: true}
        - name: tierd
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          ports:
            - {name: http-tierd, containerPort: 8474}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: POD_SET, value: "railgun"}
            - {name: POD_STOP_DELAY, value: "5"}
            - {name: RAILGUN_ISOLATED, value: "true"}
          image: railgun/tierd:0.6.0
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/railgun-chart/scripts/run.sh, tierd]
          lifecycle:
            preStop: {exec: {command: [sh, /etc/railgun-chart/scripts/stop.sh]}}
          livenessProbe: {"failureThreshold":6,"httpGet":{"path":"/livez","port":8474},"terminationGracePeriodSeconds":160}
          readinessProbe: {"failureThreshold":6,"httpGet":{"path":"/readyz","port":8474},"periodSeconds":5}
          startupProbe: {"failureThreshold":3600,"httpGet":{"path":"/livez","port":8474},"periodSeconds":1}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 10m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
            - {name: data, mountPath: /var/lib/railgun}
            - {name: declared, mountPath: /etc/railgun-chart/declared, readOnly: true}
        - name: logd
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          ports:
            - {name: http-logd, containerPort: 8471}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: POD_SET, value: "railgun"}
            - {name: POD_STOP_DELAY, value: "5"}
            - {name: RAILGUN_ISOLATED, value: "true"}
          image: railgun/logd:0.6.0
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/railgun-chart/scripts/run.sh, logd]
          lifecycle:
            preStop: {exec: {command: [sh, /etc/railgun-chart/scripts/stop.sh]}}
          livenessProbe: {"failureThreshold":6,"httpGet":{"path":"/livez","port":8471},"terminationGracePeriodSeconds":160}
          readinessProbe: {"failureThreshold":6,"httpGet":{"path":"/readyz","port":8471},"periodSeconds":5}
          startupProbe: {"failureThreshold":3600,"httpGet":{"path":"/livez","port":8471},"periodSeconds":1}
          resources:
            limits:
              memory: 640Mi
            requests:
              cpu: 200m
              memory: 640Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
            - {name: data, mountPath: /var/lib/railgun}
        - name: routerd
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          ports:
            - {name: http-routerd, containerPort: 8472}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: POD_SET, value: "railgun"}
            - {name: POD_STOP_DELAY, value: "5"}
            - {name: RAILGUN_ISOLATED, value: "true"}
          image: railgun/routerd:0.6.0
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/railgun-chart/scripts/run.sh, routerd]
          lifecycle:
            preStop: {exec: {command: [sh, /etc/railgun-chart/scripts/stop.sh]}}
          livenessProbe: {"failureThreshold":6,"httpGet":{"path":"/livez","port":8472},"terminationGracePeriodSeconds":160}
          readinessProbe: {"failureThreshold":6,"httpGet":{"path":"/readyz","port":8472},"periodSeconds":5}
          startupProbe: {"failureThreshold":3600,"httpGet":{"path":"/livez","port":8472},"periodSeconds":1}
          resources:
            limits:
              memory: 768Mi
            requests:
              cpu: 10m
              memory: 96Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
            - {name: data, mountPath: /var/lib/railgun}
        - name: pushd
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          ports:
            - {name: http-pushd, containerPort: 8475}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: POD_SET, value: "railgun"}
            - {name: POD_STOP_DELAY, value: "5"}
            - {name: RAILGUN_ISOLATED, value: "true"}
          image: railgun/pushd:0.6.0
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/railgun-chart/scripts/run.sh, pushd]
          lifecycle:
            preStop: {exec: {command: [sh, /etc/railgun-chart/scripts/stop.sh]}}
          livenessProbe: {"failureThreshold":6,"httpGet":{"path":"/livez","port":8475},"terminationGracePeriodSeconds":160}
          readinessProbe: {"failureThreshold":6,"httpGet":{"path":"/readyz","port":8475},"periodSeconds":5}
          startupProbe: {"failureThreshold":3600,"httpGet":{"path":"/livez","port":8475},"periodSeconds":1}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 10m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
            - {name: data, mountPath: /var/lib/railgun}
      containers:
        - name: frontd
          args:
            # Only its own folder of the volume is mounted there.
            - --set=data_dir=/var/lib/railgun
            # All addresses, in IPv4 and IPv6.
            - "--set=http.address=::"
            - "--set=listen.address=::"
            - --set=insecure_listen=false
            - --set=listen.local=none
            - "--set=tls.names=railgun.default.svc,railgun.default.svc.cluster.local,railgun,railgun.default,$(POD_NAME).railgun-nodes.default.svc.cluster.local,$(POD_NAME).railgun-nodes,$(POD_NAME).railgun-nodes.default"
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: POD_SET, value: "railgun"}
            - {name: POD_STOP_DELAY, value: "5"}
            - name: RAILGUN_FRONTD_LISTEN_ADVERTISE
              value: $(POD_NAME).railgun-nodes.$(POD_NAMESPACE).svc
            - name: POD_LIVE_PORTS
              value: "8473 8471 "
            - {name: RAILGUN_ISOLATED, value: "true"}
          ports:
            - {name: http-frontd, containerPort: 8470}
            - {name: clients, containerPort: 7470}
          image: railgun/frontd:0.6.0
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/railgun-chart/scripts/run.sh, frontd]
          lifecycle:
            preStop: {exec: {command: [sh, /etc/railgun-chart/scripts/stop.sh, node]}}
          livenessProbe: {"failureThreshold":6,"httpGet":{"path":"/livez","port":8470},"terminationGracePeriodSeconds":160}
          readinessProbe: {"failureThreshold":6,"httpGet":{"path":"/readyz","port":8470},"periodSeconds":5}
          startupProbe: {"failureThreshold":3600,"httpGet":{"path":"/livez","port":8470},"periodSeconds":1}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
            # frontd reads what strangers send, so it does not see the keys and records of the others.
            - {name: data, mountPath: /var/lib/railgun, subPath: frontd}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
