{{- $name := include "railgun.name" . }}
{{- $v := .Values }}
{{- $chosen := include "railgun.chosen" . | fromYaml }}
{{- $config := include "railgun.config" . | fromJson }}
{{- $ports := include "railgun.ports" . | fromJson }}
{{- $labels := include "railgun.labels" (list $name $v.commonLabels) }}
{{- /* With --reuse-values, values that an earlier chart lacked are missing. */}}
{{- $service := $v.service | default dict }}
{{- $account := $v.serviceAccount | default dict }}
{{- $accountName := $account.name | default $name | toYaml }}
# The nodes find each other here, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{ $labels }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: railgun, port: {{ $ports.nodes }}}
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  {{- with $service.annotations }}
  annotations: {{ include "railgun.texts" . }}
  {{- end }}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  ipFamilyPolicy: PreferDualStack
  selector: {app: {{ $name }}}
  ports:
    - {name: clients, port: {{ $ports.clients }}}
    {{- if $v.nats }}
    - {name: nats, port: {{ $ports.nats }}}
    {{- if $v.natsMonitor }}
    - {name: nats-monitor, port: {{ $ports.monitor }}}
    {{- end }}
    {{- if $v.natsWebsocket }}
    - {name: nats-websocket, port: {{ $ports.websocket }}}
    {{- end }}
    {{- end }}
    {{- if $v.kafka }}
    - {name: kafka, port: {{ $ports.kafka }}}
    {{- end }}
    {{- if $v.amqp }}
    - {name: amqp, port: {{ $ports.amqp }}}
    - {name: amqp-tls, port: {{ $ports.amqpTls }}}
    - {name: amqp-monitor, port: {{ $ports.amqpMonitor }}}
    {{- end }}
---
{{- if dig "create" true $account }}
# A pod that stops asks whether the StatefulSet was scaled down.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $accountName }}
  labels: {{ $labels }}
  {{- with $account.annotations }}
  annotations: {{ include "railgun.texts" . }}
  {{- end }}
---
{{- else if or (not $account.name) $account.annotations }}
  {{- fail "serviceAccount.create=false needs serviceAccount.name, and takes no annotations" }}
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
rules:
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ $name }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $accountName }}}
---
{{- if $v.readMachines }}
{{- $role := printf "railgun:%s:%s" .Release.Namespace $name | quote }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  {{- with $v.commonLabels }}
  labels: {{ $labels }}
  {{- end }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  {{- with $v.commonLabels }}
  labels: {{ $labels }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $accountName }}, namespace: {{ .Release.Namespace }}}
---
{{- end }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $v.replicas }}
  # No node becomes ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {{ include "railgun.labels" (list $name $v.commonLabels $v.podLabels) }}
      {{- $annotations := $v.podAnnotations | default dict | deepCopy }}
      {{- /* EKS gives a pod its role when it is created, so a new role needs new pods. */}}
      {{- with $account.annotations }}
        {{- $_ := include "railgun.texts" . | sha256sum | set $annotations "checksum/service-account" }}
      {{- end }}
      {{- /* No frontd needs that role. */}}
      {{- $skipped := list "frontd" "gateway" }}
      {{- range untilStep 1 ($v.frontds | int) 1 }}
        {{- $skipped = print "frontd-" . | append $skipped }}
      {{- end }}
      {{- $_ := join "," $skipped | dict "eks.amazonaws.com/skip-containers" | merge $annotations }}
      annotations: {{ include "railgun.texts" $annotations }}
    spec:
      # Other nodes take over first (60 s at most). Then frontd finishes its open work, and after it
      # the others: each for at most 30 s. Only a pod that is scaled away needs longer: it moves its
      # replicas first.
      terminationGracePeriodSeconds: {{ $v.scaleDownSeconds | default 3600 | int }}
      serviceAccountName: {{ $accountName }}
      {{- with $v.imagePullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - {{ ternary (dict "name" .) . (kindIs "string" .) | toJson }}
        {{- end }}
      {{- end }}
      {{- with $v.nodeSelector }}
      nodeSelector: {{ include "railgun.texts" . }}
      {{- end }}
      {{- with $v.tolerations }}
      tolerations:
        {{- range . }}
        - {{ pick . "value" | include "railgun.texts" | fromJson | merge (omit . "value") | toJson }}
        {{- end }}
      {{- end }}
      {{- range $key := list "affinity" "priorityClassName" "topologySpreadConstraints" }}
      {{- with get $v $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      enableServiceLinks: false
      securityContext:
        {{- $security := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
        {{- range list "runAsUser" "runAsGroup" "fsGroup" }}
          {{- if not $v.anyUser }}{{ $_ := set $security . 7470 }}{{ end }}
        {{- end }}
        {{- range $key, $value := $v.podSecurityContext }}{{ $_ := set $security $key $value }}{{ end }}
        {{- toYaml $security | nindent 8 }}
      {{- if not $v.topologySpreadConstraints }}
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
      {{- end }}
      volumes:
        - name: run
          emptyDir: {}
        {{- if or $v.nats $v.kafka $v.amqp (gt ($v.frontds | int) 1) }}
        - name: no-token
          emptyDir: {}
        {{- end }}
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
        {{- range $v.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      # With restartPolicy they run beside frontd. They start before it and are stopped after it.
      initContainers:
        {{- $daemons := list (list "raftd" 0) (list "tierd" 0) (list "logd" 0) }}
        {{- range $v.routerds | default 1 | int | until }}
          {{- $daemons = append $daemons (list "routerd" .) }}
        {{- end }}
        {{- $http := dict "logd" 8471 "routerd" 8472 "raftd" 8473 "tierd" 8474 "pushd" 8475 }}
        {{- $push := $v.push | default dict }}
        {{- if $push.enabled }}
          {{- $daemons = append $daemons (list "pushd" 0) }}
        {{- end }}
        {{- range $daemons }}
        {{- $daemon := index . 0 }}
        {{- $instance := index . 1 }}
        {{- $port := dig $daemon "http.port" (get $http $daemon) $config | add (mul 10 $instance) }}
        - name: {{ $daemon }}{{ with $instance }}-{{ . }}{{ end }}
          image: {{ $v.images }}/{{ $daemon }}:{{ $chosen.tag }}
          restartPolicy: Always
          args:
            {{- with $instance }}
            - --instance={{ . }}
            {{- end }}
            - "--set=http.address=::"
            {{- include "railgun.arguments" (get $config $daemon) }}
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
            {{- if $v.machines }}
            - name: RAILGUN_RAFTD_CLUSTER_MACHINE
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
          {{- else if and (eq $daemon "logd") $v.metricsSecret }}
          env:
            - name: RAILGUN_LOGD_HTTP_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $v.metricsSecret | quote }}, key: token}}
          {{- else if and (eq $daemon "pushd") $push.allow }}
          env:
            - name: RAILGUN_PUSHD_PUSH_ALLOW
              value: {{ $push.allow | quote }}
          {{- else }}
          env:
          {{- end }}
            {{- include "railgun.env" $v }}
          {{- include "railgun.probes" $port | nindent 10 }}
          {{- include "railgun.container" (list $v $daemon) | nindent 10 }}
            {{- if eq $daemon "raftd" }}
            - {name: secret, mountPath: /etc/railgun, readOnly: true}
            {{- end }}
        {{- end }}
      containers:
        {{- /* The frontds share one port: the kernel spreads the connections over them. */}}
        {{- $frontds := list }}
        {{- range $v.frontds | default 1 | int | until }}
          {{- $frontds = append $frontds (list "frontd" .) }}
        {{- end }}
        {{- if or $v.nats $v.kafka $v.amqp }}
          {{- if gt (len $frontds) 15 }}
            {{- fail "with nats, kafka or amqp, frontds is at most 15" }}
          {{- end }}
          {{- $frontds = append $frontds (list "gateway" 15) }}
        {{- end }}
        {{- $frontdValues := $v }}
        {{- if eq (toString $v.frontdExtras) "false" }}
          {{- $frontdValues = omit $v "extraEnv" "extraEnvFrom" "extraVolumeMounts" }}
        {{- end }}
        {{- range $frontds }}
        {{- $role := index . 0 }}
        {{- $instance := index . 1 }}
        {{- $keys := get $config $role }}
        {{- $port := dig "http.port" 8470 $keys | add (mul 10 $instance) }}
        - name: {{ $role }}{{ if and $instance (eq $role "frontd") }}-{{ $instance }}{{ end }}
          image: {{ $v.images }}/frontd:{{ $chosen.tag }}
          args:
            {{- if eq $role "gateway" }}
            - --instance=gateway
            - --set=nats.enabled={{ $v.nats | default false }}
            - --set=kafka.enabled={{ $v.kafka | default false }}
            {{- if $v.amqp }}
            - --set=amqp.enabled=true
            - --set=amqp_tls.port={{ $ports.amqpTls }}
            - --set=amqp_monitor.port={{ $ports.amqpMonitor }}
            {{- end }}
            {{- if $v.natsMonitor }}
            - --set=nats_monitor.enabled=true
            {{- end }}
            {{- if $v.natsWebsocket }}
            - --set=nats_websocket.enabled=true
            {{- end }}
            # These clients compare the name of the service with the certificate.
            {{- $host := printf "%s.%s" $name $.Release.Namespace }}
            {{- $names := list $name $host (print $host ".svc") (print $host ".svc.cluster.local") }}
            {{- $names = get $keys "tls.names" | nospace | splitList "," | concat $names | compact | uniq }}
            {{- if gt (len $names) 8 }}
              {{- fail "with nats, kafka or amqp, tls.names has room for 4 names beside those of the service" }}
            {{- end }}
            {{- $keys = omit $keys "tls.names" }}
            - {{ join "," $names | print "--set=tls.names=" | quote }}
            {{- else if $instance }}
            - --instance={{ $instance }}
            {{- end }}
            # Only its own folder of the volume is mounted there.
            - --set=data_dir=/var/lib/railgun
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
            {{- include "railgun.arguments" $keys }}
          env:
            {{- include "railgun.address" $ | nindent 12 }}
            - name: RAILGUN_FRONTD_LISTEN_ADVERTISE
              value: $(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc
            {{- include "railgun.env" $frontdValues }}
          {{- if eq $role "gateway" }}
          ports:
            - {containerPort: {{ $ports.nats }}}
            - {containerPort: {{ $ports.kafka }}}
            {{- if $v.amqp }}
            - {containerPort: {{ $ports.amqp }}}
            - {containerPort: {{ $ports.amqpTls }}}
            - {containerPort: {{ $ports.amqpMonitor }}}
            {{- end }}
            {{- if $v.natsMonitor }}
            - {containerPort: {{ $ports.monitor }}}
            {{- end }}
            {{- if $v.natsWebsocket }}
            - {containerPort: {{ $ports.websocket }}}
            {{- end }}
          # Kafka's clients wait for a gateway that hangs until it is killed.
          livenessProbe:
            httpGet: {path: /livez, port: {{ $port }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 5
            terminationGracePeriodSeconds: 1
          {{- include "railgun.readyProbes" $port | nindent 10 }}
          {{- else if $instance }}
          {{- include "railgun.probes" $port | nindent 10 }}
          {{- else }}
          ports:
            - containerPort: {{ $ports.clients }}
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    {{- $.Files.Get "files/stop.sh" | trim | nindent 20 }}
          {{- include "railgun.probes" $port | nindent 10 }}
          {{- end }}
          {{- include "railgun.container" (list $frontdValues $role) | nindent 10 }}
            {{- if $instance }}
            # Only the first frontd needs the token of the service account, for its preStop hook.
            - {name: no-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- end }}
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
