{{- $name := include "railgun.name" . }}
{{- $v := .Values }}
{{- $labels := include "railgun.labels" (list .) }}
{{- $chosen := include "railgun.chosen" . | fromYaml }}
{{- $ports := include "railgun.ports" . | fromJson }}
{{- $config := include "railgun.config" . | fromJson }}
{{- $containers := include "railgun.containers" . | fromJson }}
{{- $external := include "railgun.external" . | fromJson }}
{{- /* With --reuse-values, values that an earlier chart lacked are missing. */}}
{{- $push := $v.push | default dict }}
{{- $account := $v.serviceAccount | default dict }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  # So that the next upgrade can tell whether it asks for another number.
  annotations: {railgun/replicas-value: {{ $v.replicas | default "" | toString | quote }}}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $chosen.replicas }}
  minReadySeconds: {{ dig "minReadySeconds" 30 $v.AsMap | int }}
  # No node becomes ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {{ include "railgun.labels" (list . (dict "helm.sh/chart" nil) $v.podLabels) }}
      {{- $annotations := $v.podAnnotations | default dict | deepCopy }}
      {{- $_ := (.Files.Glob "files/*").AsConfig | sha256sum | set $annotations "checksum/scripts" }}
      {{- /* EKS gives a pod its role when it is created, so a new role needs new pods. */}}
      {{- with $account.annotations }}
        {{- $_ := include "railgun.texts" . | sha256sum | set $annotations "checksum/service-account" }}
      {{- end }}
      {{- /* No frontd needs that role. */}}
      {{- $skipped := list "frontd" "gateway" }}
      {{- range untilStep 1 ($v.frontds | int) 1 }}
        {{- $skipped = print "frontd-" . | append $skipped }}
      {{- end }}
      {{- $_ = join "," $skipped | dict "eks.amazonaws.com/skip-containers" | merge $annotations }}
      annotations: {{ include "railgun.texts" $annotations }}
    spec:
      # Only a pod that is scaled away may need so long. The scripts end any other within 160 s.
      terminationGracePeriodSeconds: {{ $v.scaleDownSeconds | default 3600 | int }}
      {{- include "railgun.pod" . }}
      {{- range $key := list "affinity" "priorityClassName" "topologySpreadConstraints" }}
      {{- with get $v $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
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
        - name: scripts
          configMap: {name: {{ $name }}-scripts}
        - name: declared
          configMap: {name: {{ $name }}-declared}
        {{- if $external.kafka }}
        - name: brokers
          configMap: {name: {{ $name }}-brokers}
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
        {{- range $containers.sidecars }}
        {{- $daemon := .role }}
        - name: {{ .name }}
          restartPolicy: Always
          args:
            {{- with .instance }}
            - --instance={{ . }}
            {{- end }}
            - "--set=http.address=::"
            {{- include "railgun.arguments" (get $config $daemon) }}
          ports:
            - {name: http-{{ .name }}, containerPort: {{ .port }}}
            {{- if eq $daemon "raftd" }}
            - {name: railgun, containerPort: {{ $ports.nodes }}}
            {{- end }}
          env:
            {{- include "railgun.podEnv" (list $ (get $config $daemon)) | nindent 12 }}
          {{- if eq $daemon "raftd" }}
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
              valueFrom: {configMapKeyRef: {name: {{ $name }}-cluster, key: expect}}
            - name: POD_CLUSTER_ID
              valueFrom: {configMapKeyRef: {name: {{ $name }}-cluster, key: cluster-id, optional: true}}
            - name: RAILGUN_RAFTD_CLUSTER_SECRET_FILE
              value: /etc/railgun/secret
            {{- with $v.storeMaxLag }}
            - name: RAILGUN_RAFTD_STORE_MAX_LAG
              value: {{ . | quote }}
            {{- end }}
          {{- else if and (eq $daemon "logd") $v.metricsSecret }}
            - name: RAILGUN_LOGD_HTTP_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $v.metricsSecret | quote }}, key: token}}
          {{- else if and (eq $daemon "pushd") $push.allow }}
            - name: RAILGUN_PUSHD_PUSH_ALLOW
              value: {{ $push.allow | quote }}
          {{- end }}
            {{- include "railgun.env" $v }}
          {{- include "railgun.container" (list $v . $chosen.tag) | nindent 10 }}
            {{- if eq $daemon "raftd" }}
            - {name: secret, mountPath: /etc/railgun, readOnly: true}
            {{- else if eq $daemon "tierd" }}
            - {name: declared, mountPath: /etc/railgun-chart/declared, readOnly: true}
            {{- end }}
        {{- end }}
      containers:
        {{- /* The frontds share one port: the kernel spreads the connections over them. */}}
        {{- $frontdValues := $v }}
        {{- if eq (toString $v.frontdExtras) "false" }}
          {{- $frontdValues = omit $v "extraEnv" "extraEnvFrom" "extraVolumeMounts" }}
        {{- end }}
        {{- range $containers.frontds }}
        {{- $role := .role }}
        {{- $instance := .instance }}
        {{- $keys := get $config $role }}
        - name: {{ .name }}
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
            {{- if $external.kafka }}
            - --set=kafka_published.enabled=true
            - {{ print "--set=kafka_published.advertise=" $external.addresses.kafka | quote }}
            - --set=kafka_published.brokers=/etc/railgun/brokers/addresses
            {{- end }}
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
            {{- if and $oidc.clientId (not $oidc.issuer) }}
            {{- fail "oidc.clientId needs oidc.issuer" }}
            {{- end }}
            {{- range $key, $value := dict "client_id" $oidc.clientId "scope" $oidc.scope "parameters" $oidc.parameters }}
            {{- if $value }}
            - {{ printf "--set=oidc.%s=%s" $key $value | quote }}
            {{- end }}
            {{- end }}
            {{- if $oidc.caSecret }}
            - --set=oidc.ca_file=/etc/railgun/oidc-ca/ca.crt
            {{- end }}
            - {{ include "railgun.names" (list $ $role) | print "--set=tls.names=" | quote }}
            {{- include "railgun.arguments" (omit $keys "tls.names") }}
          env:
            {{- include "railgun.podEnv" (list $ $keys) | nindent 12 }}
            - name: RAILGUN_FRONTD_LISTEN_ADVERTISE
              value: $(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc
            {{- if eq .name "frontd" }}
            - name: POD_LIVE_PORTS
              value: "{{ range $containers.sidecars }}{{ if has .role (list "raftd" "logd") }}{{ .port }} {{ end }}{{ end }}"
            {{- end }}
            {{- include "railgun.env" $frontdValues }}
          ports:
            - {name: http-{{ .name }}, containerPort: {{ .port }}}
            {{- $container := .name }}
            {{- range include "railgun.listeners" $ | fromJsonArray }}
            {{- if eq .container $container }}
            - {name: {{ .name }}, containerPort: {{ .port }}}
            {{- end }}
            {{- end }}
          {{- include "railgun.container" (list $frontdValues . $chosen.tag) | nindent 10 }}
            {{- if and (eq $role "gateway") $external.kafka }}
            - {name: brokers, mountPath: /etc/railgun/brokers, readOnly: true}
            {{- end }}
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
