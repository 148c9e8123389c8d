{{- $name := .Release.Name }}
{{- $v := .Values }}
{{- $chosen := include "railgun.chosen" . | fromYaml }}
# The nodes find each other here, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {app: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: railgun, port: 7480}
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {app: {{ $name }}}
  ports:
    - {name: clients, port: 7470}
    {{- if $v.nats }}
    - {name: nats, port: 4222}
    {{- if $v.natsMonitor }}
    - {name: nats-monitor, port: 8222}
    {{- end }}
    {{- if $v.natsWebsocket }}
    - {name: nats-websocket, port: 8080}
    {{- end }}
    {{- end }}
    {{- if $v.kafka }}
    - {name: kafka, port: 9092}
    {{- end }}
---
# A pod that stops asks whether the StatefulSet was scaled down.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
rules:
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ $name }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}}
---
{{- if $v.readMachines }}
{{- $role := printf "railgun:%s:%s" .Release.Namespace $name | quote }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
---
{{- end }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $v.replicas }}
  # No node becomes ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}}
    spec:
      # Other nodes take over first (60 s at most). Then frontd finishes its open work, and after it
      # the others: each for at most 30 s. Only a pod that is scaled away needs longer: it moves its
      # replicas first.
      terminationGracePeriodSeconds: {{ $v.scaleDownSeconds | default 3600 | int }}
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7470
        runAsGroup: 7470
        fsGroup: 7470
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ $name }}}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ $name }}}
      volumes:
        - name: run
          emptyDir: {}
        - name: secret
          secret: {secretName: {{ $v.secret | quote }}, defaultMode: 0440}
        {{- with $v.tlsSecret }}
        - name: tls
          secret: {secretName: {{ . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with $v.clientCaSecret }}
        - name: client-ca
          secret: {secretName: {{ . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- $oidc := $v.oidc | default dict }}
        {{- with $oidc.caSecret }}
        - name: oidc-ca
          secret: {secretName: {{ . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
      # With restartPolicy they run beside frontd. They start before it and are stopped after it.
      initContainers:
        {{- $daemons := list (list "raftd" 8473) (list "tierd" 8474) (list "logd" 8471) (list "routerd" 8472) }}
        {{- $push := $v.push | default dict }}
        {{- if $push.enabled }}
          {{- $daemons = append $daemons (list "pushd" 8475) }}
        {{- end }}
        {{- range $daemons }}
        {{- $daemon := index . 0 }}
        {{- $port := index . 1 }}
        - name: {{ $daemon }}
          image: {{ $v.images }}/{{ $daemon }}:{{ $chosen.tag }}
          imagePullPolicy: IfNotPresent
          restartPolicy: Always
          args: ["--set=http.address=::"{{ range get ($v.settings | default dict) $daemon | default list }}, {{ print "--set=" . | quote }}{{ end }}]
          {{- if eq $daemon "raftd" }}
          command:
            - sh
            - -c
            - |
              {{- $.Files.Get "files/start.sh" | trim | nindent 14 }}
            - raftd
          env:
            {{- include "railgun.address" . | nindent 12 }}
            # Kubernetes 1.35 and newer copy this label from the machine to the pod.
            - name: RAILGUN_RAFTD_CLUSTER_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- if $v.readMachines }}
            - name: POD_MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- end }}
            - name: RAILGUN_RAFTD_CLUSTER_ADVERTISE
              value: $(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc
            - name: RAILGUN_RAFTD_CLUSTER_SEEDS
              value: srv:_railgun._tcp.{{ $name }}-nodes
            - name: RAILGUN_RAFTD_CLUSTER_EXPECT
              value: {{ $chosen.expect | quote }}
            - name: RAILGUN_RAFTD_CLUSTER_SECRET_FILE
              value: /etc/railgun/secret
            {{- with $v.storeMaxLag }}
            - name: RAILGUN_RAFTD_STORE_MAX_LAG
              value: {{ . | quote }}
            {{- end }}
          {{- end }}
          {{- if and (eq $daemon "pushd") $push.allow }}
          env:
            - name: RAILGUN_PUSHD_PUSH_ALLOW
              value: {{ $push.allow | quote }}
          {{- end }}
          {{- include "railgun.probes" $port | nindent 10 }}
          resources:
            limits: {memory: {{ index $v.memory $daemon | default "1Gi" }}}
          {{- include "railgun.container" . | nindent 10 }}
            {{- if eq $daemon "raftd" }}
            - {name: secret, mountPath: /etc/railgun, readOnly: true}
            {{- end }}
        {{- end }}
      containers:
        {{- range $role := ternary (list "frontd" "gateway") (list "frontd") (not (empty (or $v.nats $v.kafka))) }}
        - name: {{ $role }}
          image: {{ $v.images }}/frontd:{{ $chosen.tag }}
          imagePullPolicy: IfNotPresent
          args:
            {{- if eq $role "gateway" }}
            - --instance=gateway
            - --set=nats.enabled={{ $v.nats | default false }}
            - --set=kafka.enabled={{ $v.kafka | default false }}
            {{- if $v.natsMonitor }}
            - --set=nats_monitor.enabled=true
            {{- end }}
            {{- if $v.natsWebsocket }}
            - --set=nats_websocket.enabled=true
            {{- end }}
            # These clients compare the name of the service with the certificate.
            {{- $service := printf "%s.%s" $name $.Release.Namespace }}
            - --set=tls.names={{ $name }},{{ $service }},{{ $service }}.svc,{{ $service }}.svc.cluster.local
            {{- end }}
            # All addresses, in IPv4 and IPv6.
            - "--set=http.address=::"
            - "--set=listen.address=::"
            - --set=insecure_listen={{ $chosen.plaintext }}
            - --set=listen.local={{ $chosen.access }}
            {{- if $v.tlsSecret }}
            - --set=tls.certificate=/etc/railgun/tls/tls.crt
            - --set=tls.key=/etc/railgun/tls/tls.key
            {{- end }}
            {{- if $v.clientCaSecret }}
            - --set=tls.client_ca=/etc/railgun/client-ca/ca.crt
            {{- end }}
            {{- if $oidc.issuer }}
            - {{ print "--set=oidc.issuer=" $oidc.issuer | quote }}
            - {{ required "oidc.issuer needs oidc.audience" $oidc.audience | print "--set=oidc.audience=" | quote }}
            {{- end }}
            {{- if $oidc.caSecret }}
            - --set=oidc.ca_file=/etc/railgun/oidc-ca/ca.crt
            {{- end }}
            {{- range get ($v.settings | default dict) "frontd" | default list }}
            - {{ print "--set=" . | quote }}
            {{- end }}
          env:
            {{- include "railgun.address" $ | nindent 12 }}
            - name: RAILGUN_FRONTD_LISTEN_ADVERTISE
              value: $(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc
          {{- if eq $role "gateway" }}
          ports:
            - {containerPort: 4222}
            - {containerPort: 9092}
            {{- if $v.natsMonitor }}
            - {containerPort: 8222}
            {{- end }}
            {{- if $v.natsWebsocket }}
            - {containerPort: 8080}
            {{- end }}
          # Kafka's clients wait for a gateway that hangs until it is killed.
          livenessProbe:
            httpGet: {path: /livez, port: 8620}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 5
            terminationGracePeriodSeconds: 1
          {{- include "railgun.readyProbes" 8620 | nindent 10 }}
          {{- else }}
          ports:
            - containerPort: 7470
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    {{- $.Files.Get "files/stop.sh" | trim | nindent 20 }}
          {{- include "railgun.probes" 8470 | nindent 10 }}
          {{- end }}
          resources:
            limits: {memory: {{ $v.memory.frontd }}}
          {{- include "railgun.container" $ | nindent 10 }}
            {{- if $v.tlsSecret }}
            - {name: tls, mountPath: /etc/railgun/tls, readOnly: true}
            {{- end }}
            {{- if $v.clientCaSecret }}
            - {name: client-ca, mountPath: /etc/railgun/client-ca, readOnly: true}
            {{- end }}
            {{- if $oidc.caSecret }}
            - {name: oidc-ca, mountPath: /etc/railgun/oidc-ca, readOnly: true}
            {{- end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $v.storage.class }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ $v.storage.size }}}
