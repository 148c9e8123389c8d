# Three nodes that form a cluster by themselves:
#   kubectl create secret generic railgun --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply -f docker/statefulset.yaml
# Programs need a token. This adds a user, and prints its connection string:
#   kubectl exec railgun-0 -c frontd -- adminctl user add shop --role write,consume,admin
# To upgrade, change only the images: applying this file also sets who may connect.
# Made from docker/chart by docker/render.sh.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: railgun
  labels: {app: railgun}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: railgun}
---
# A pod that stops asks whether the StatefulSet was scaled down.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: railgun
  labels: {app: railgun}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: railgun
  labels: {app: railgun}
rules:
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [railgun], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: railgun
  labels: {app: railgun}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: railgun}
subjects:
  - {kind: ServiceAccount, name: railgun}
---
# The nodes find each other here, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: railgun-nodes
  labels: {app: railgun}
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
  labels: {app: railgun}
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
  labels: {app: railgun}
spec:
  serviceName: railgun-nodes
  replicas: 3
  # No node becomes ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: railgun}
  template:
    metadata:
      labels: {app: railgun}
      annotations: {"eks.amazonaws.com/skip-containers":"frontd,gateway"}
    spec:
      # Other nodes take over first (60 s at most). Then frontd finishes its open work, and after it
      # the others: each for at most 30 s. Only a pod that is scaled away needs longer: it moves its
      # replicas first.
      terminationGracePeriodSeconds: 3600
      serviceAccountName: railgun
      enableServiceLinks: false
      securityContext:
        fsGroup: 7470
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
        - name: secret
          secret: {secretName: "railgun", defaultMode: 0440}
      # With restartPolicy they run beside frontd. They start before it and are stopped after it.
      initContainers:
        - name: raftd
          image: railgun/raftd:latest
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          command:
            - sh
            - -c
            - |
              #!/bin/sh
              # Starts raftd, before the other daemons of the pod.
              data=${POD_DATA:-/var/lib/railgun} run=${POD_RUN:-/run/railgun}
              account=${POD_ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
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
                  RAILGUN_RAFTD_CLUSTER_ZONE=$(sed 's/^/Authorization: Bearer /' "$account/token" |
                      curl -fsS -m 10 --retry 3 --cacert "$account/ca.crt" -H @- \
                          "${POD_API:-https://kubernetes.default.svc}/api/v1/nodes/$POD_MACHINE" |
                      tr -d ' \n' | sed -n 's|.*"topology.kubernetes.io/zone":"\([^"]*\)".*|\1|p')
                  export RAILGUN_RAFTD_CLUSTER_ZONE
              fi
              exec raftd "$@"
            - raftd
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Kubernetes 1.35 and newer copy this label from the machine to the pod.
            - name: RAILGUN_RAFTD_CLUSTER_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: RAILGUN_RAFTD_CLUSTER_ADVERTISE
              value: $(POD_NAME).railgun-nodes.$(POD_NAMESPACE).svc
            - name: RAILGUN_RAFTD_CLUSTER_SEEDS
              value: srv:_railgun._tcp.railgun-nodes
            - name: RAILGUN_RAFTD_CLUSTER_EXPECT
              value: "3"
            - name: RAILGUN_RAFTD_CLUSTER_SECRET_FILE
              value: /etc/railgun/secret
            - {name: RAILGUN_ISOLATED, value: "true"}
          livenessProbe:
            httpGet: {path: /livez, port: 8473}
            failureThreshold: 6
            terminationGracePeriodSeconds: 160
          readinessProbe:
            httpGet: {path: /readyz, port: 8473}
          startupProbe:
            httpGet: {path: /livez, port: 8473}
            periodSeconds: 1
            failureThreshold: 3600
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: data, mountPath: /var/lib/railgun}
            - {name: secret, mountPath: /etc/railgun, readOnly: true}
        - name: tierd
          image: railgun/tierd:latest
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          env:
            - {name: RAILGUN_ISOLATED, value: "true"}
          livenessProbe:
            httpGet: {path: /livez, port: 8474}
            failureThreshold: 6
            terminationGracePeriodSeconds: 160
          readinessProbe:
            httpGet: {path: /readyz, port: 8474}
          startupProbe:
            httpGet: {path: /livez, port: 8474}
            periodSeconds: 1
            failureThreshold: 3600
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: data, mountPath: /var/lib/railgun}
        - name: logd
          image: railgun/logd:latest
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          env:
            - {name: RAILGUN_ISOLATED, value: "true"}
          livenessProbe:
            httpGet: {path: /livez, port: 8471}
            failureThreshold: 6
            terminationGracePeriodSeconds: 160
          readinessProbe:
            httpGet: {path: /readyz, port: 8471}
          startupProbe:
            httpGet: {path: /livez, port: 8471}
            periodSeconds: 1
            failureThreshold: 3600
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 640Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: data, mountPath: /var/lib/railgun}
        - name: routerd
          image: railgun/routerd:latest
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          env:
            - {name: RAILGUN_ISOLATED, value: "true"}
          livenessProbe:
            httpGet: {path: /livez, port: 8472}
            failureThreshold: 6
            terminationGracePeriodSeconds: 160
          readinessProbe:
            httpGet: {path: /readyz, port: 8472}
          startupProbe:
            httpGet: {path: /livez, port: 8472}
            periodSeconds: 1
            failureThreshold: 3600
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 768Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: data, mountPath: /var/lib/railgun}
        - name: pushd
          image: railgun/pushd:latest
          restartPolicy: Always
          args:
            - "--set=http.address=::"
          env:
            - {name: RAILGUN_ISOLATED, value: "true"}
          livenessProbe:
            httpGet: {path: /livez, port: 8475}
            failureThreshold: 6
            terminationGracePeriodSeconds: 160
          readinessProbe:
            httpGet: {path: /readyz, port: 8475}
          startupProbe:
            httpGet: {path: /livez, port: 8475}
            periodSeconds: 1
            failureThreshold: 3600
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            - {name: data, mountPath: /var/lib/railgun}
      containers:
        - name: frontd
          image: railgun/frontd:latest
          args:
            # Only its own folder of the volume is mounted there.
            - --set=data_dir=/var/lib/railgun
            # All addresses, in IPv4 and IPv6.
            - "--set=http.address=::"
            - "--set=listen.address=::"
            - --set=insecure_listen=false
            - --set=listen.local=none
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: RAILGUN_FRONTD_LISTEN_ADVERTISE
              value: $(POD_NAME).railgun-nodes.$(POD_NAMESPACE).svc
            - {name: RAILGUN_ISOLATED, value: "true"}
          ports:
            - containerPort: 7470
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    #!/bin/sh
                    # Runs before a pod is stopped. It removes the node only if Kubernetes says that the StatefulSet
                    # has no room for this pod any more, and keeps three nodes or more. Otherwise it drains the node.
                    data=${POD_DATA:-/var/lib/railgun} run=${POD_RUN:-/run/railgun}
                    account=${POD_ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
                    ctl() { adminctl --server "unix:$run/clients-0.sock" "$@"; }
                    ask() {
                        sed 's/^/Authorization: Bearer /' "$account/token" |
                            curl -fsS -m 5 --cacert "$account/ca.crt" -H @- \
                                "${POD_API:-https://kubernetes.default.svc}/apis/apps/v1/namespaces/$POD_NAMESPACE/statefulsets/${POD_NAME%-*}/scale" |
                            tr -d ' \n' | sed -n -e 's/.*"spec":{"replicas":\([0-9]*\)}.*/\1/p' -e 's/.*"spec":{}.*/0/p'
                    }
                    wanted=$(ask) has_begun=
                    while [ "${wanted:-0}" -ge 3 ] && [ "${POD_NAME##*-}" -ge "$wanted" ]; do
                        has_begun=yes
                        if ctl node remove --local --timeout 20s || ctl -o json cluster status | grep -q '"reason": "removed"'; then
                            exec touch "$run/removed" "$data/scaled-away" # here, $data is the folder of frontd
                        fi
                        sleep 1
                        now=$(ask)
                        wanted=${now:-$wanted}
                    done
                    [ -z "$has_begun" ] || ctl node remove --local --cancel
                    ctl node drain --local
          livenessProbe:
            httpGet: {path: /livez, port: 8470}
            failureThreshold: 6
            terminationGracePeriodSeconds: 160
          readinessProbe:
            httpGet: {path: /readyz, port: 8470}
          startupProbe:
            httpGet: {path: /livez, port: 8470}
            periodSeconds: 1
            failureThreshold: 3600
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/railgun}
            # frontd reads what strangers send, so it does not see the keys and records of the others.
            - {name: data, mountPath: /var/lib/railgun, subPath: frontd}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
