{{- /* The containers of a pod, as JSON: `sidecars` and `frontds`. Each has a name, a role (a daemon
or "gateway"), an instance, and the port of its metrics and health checks. */}}
{{- define "railgun.containers" }}
  {{- $v := .Values }}
  {{- $config := include "railgun.config" . | fromJson }}
  {{- $has_gateway := or $v.nats $v.kafka $v.amqp }}
  {{- if and $has_gateway (gt ($v.frontds | int) 15) }}
    {{- fail "with nats, kafka or amqp, frontds is at most 15" }}
  {{- end }}
  {{- $all := dict "sidecars" list "frontds" list }}
  {{- range list
      (list "raftd" 8473 1) (list "tierd" 8474 1) (list "logd" 8471 1)
      (list "routerd" 8472 ($v.routerds | default 1))
      (list "pushd" 8475 (($v.push | default dict).enabled | default false | ternary 1 0))
      (list "frontd" 8470 ($v.frontds | default 1))
      (list "gateway" 8470 ($has_gateway | default false | ternary 1 0)) }}
    {{- $role := index . 0 }}
    {{- $first := dig $role "http.port" (index . 1) $config }}
    {{- $kind := has $role (list "frontd" "gateway") | ternary "frontds" "sidecars" }}
    {{- range index . 2 | int | until }}
      {{- $instance := eq $role "gateway" | ternary 15 . }}
      {{- $name := eq . 0 | ternary $role (print $role "-" .) }}
      {{- $item := dict "name" $name "role" $role "instance" $instance "port" (mul 10 $instance | add $first | toString) }}
      {{- $_ := append (get $all $kind) $item | set $all $kind }}
    {{- end }}
  {{- end }}
  {{- toJson $all }}
{{- end }}

{{- /* The resources of a container, as YAML. Takes the values and the role. The default requests
are for light work. Where the values have a limit of their own, Kubernetes requests that limit. */}}
{{- define "railgun.resources" }}
  {{- $v := index . 0 }}
  {{- $role := index . 1 }}
  {{- $daemon := $role | replace "gateway" "frontd" }}
  {{- $given := $v.resources | default dict }}
  {{- $resources := dict "requests" dict "limits" dict }}
  {{- range list (pick $given "requests" "limits") (get $given $daemon) (get $given $role) | compact }}
    {{- $resources = deepCopy . | mergeOverwrite $resources }}
  {{- end }}
  {{- $requests := $resources.requests | default dict }}
  {{- $limits := $resources.limits | default dict }}
  {{- if not (or $limits.cpu (hasKey $requests "cpu")) }}
    {{- $_ := get (dict "logd" "200m" "frontd" "100m" "raftd" "50m") $daemon | default "10m" | set $requests "cpu" }}
  {{- end }}
  {{- if not $limits.memory }}
    {{- $_ := get $v.memory $daemon | default "1Gi" | set $limits "memory" }}
    {{- $share := get (dict "logd" 1 "raftd" 2 "frontd" 4) $daemon | default 8 }}
    {{- if not (hasKey $requests "memory") }}
      {{- $bytes := include "railgun.bytes" $limits.memory | float64 | int64 }}
      {{- $_ := printf "%dMi" (mul $share 1048576 | div $bytes | max 1) | set $requests "memory" }}
    {{- end }}
  {{- end }}
  {{- if gt (include "railgun.bytes" ($requests.memory | default 0) | float64) (include "railgun.bytes" $limits.memory | float64) }}
    {{- $_ := set $limits "memory" $requests.memory }}
  {{- end }}
  {{- dict "requests" $requests "limits" $limits | toYaml }}
{{- end }}

{{- /* The probes of a container, as YAML. Takes the values and the container. A daemon that waits
for others lives, but is not ready. Reading the journal may take long. */}}
{{- define "railgun.probes" }}
  {{- $given := (index . 0).probes | default dict }}
  {{- $container := index . 1 }}
  {{- $probes := dict
      "liveness" (dict "failureThreshold" 6 "terminationGracePeriodSeconds" 160)
      "readiness" (dict "periodSeconds" 5 "failureThreshold" 6)
      "startup" (dict "periodSeconds" 1 "failureThreshold" 3600) }}
  {{- /* Kafka's clients wait for a gateway that hangs until it is killed. */}}
  {{- if eq $container.role "gateway" }}
    {{- $_ := set $probes "liveness" (dict "periodSeconds" 2 "timeoutSeconds" 2 "failureThreshold" 5 "terminationGracePeriodSeconds" 1) }}
  {{- end }}
  {{- range list (pick $given "liveness" "readiness" "startup") (get $given $container.role) | compact }}
    {{- $probes = deepCopy . | mergeOverwrite $probes }}
  {{- end }}
  {{- range $kind, $probe := $probes }}
    {{- $path := eq $kind "readiness" | ternary "/readyz" "/livez" }}
{{ $kind }}Probe: {{ dict "path" $path "port" (atoi $container.port) | set $probe "httpGet" | toJson }}
  {{- end }}
{{- end }}

{{- /* What all containers have. Takes the values, the container and the tag. Ends with the list of
mounts. */}}
{{- define "railgun.container" -}}
{{- $v := index . 0 }}
{{- $container := index . 1 }}
{{- $daemon := $container.role | replace "gateway" "frontd" -}}
image: {{ include "railgun.image" (list $v $daemon (index . 2)) }}
imagePullPolicy: {{ $v.imagePullPolicy | default "IfNotPresent" }}
command: [sh, /etc/railgun-chart/scripts/run.sh, {{ $daemon }}]
lifecycle:
  preStop: {exec: {command: [sh, /etc/railgun-chart/scripts/stop.sh{{ if eq $container.name "frontd" }}, node{{ end }}]}}
{{- include "railgun.probes" . }}
{{- with $v.extraEnvFrom }}
envFrom: {{ toJson . }}
{{- end }}
resources:
  {{- include "railgun.resources" (list $v $container.role) | nindent 2 }}
{{ include "railgun.containerSecurity" . }}
volumeMounts:
  - {name: run, mountPath: /run/railgun}
  - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
  {{- if eq $daemon "frontd" }}
  # frontd reads what strangers send, so it does not see the keys and records of the others.
  - {name: data, mountPath: /var/lib/railgun, subPath: frontd}
  {{- else }}
  - {name: data, mountPath: /var/lib/railgun}
  {{- end }}
  {{- range $v.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "railgun.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* The first items of each container's `env`, for the scripts. Takes the chart's context and
the daemon's keys. */}}
{{- define "railgun.podEnv" -}}
{{- $root := index . 0 -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
- {name: POD_SET, value: {{ include "railgun.name" $root | quote }}}
- {name: POD_STOP_DELAY, value: {{ dig "stopDelaySeconds" 5 $root.Values.AsMap | int | quote }}}
{{- if hasKey (index . 1) "drain_timeout" }}
- {name: POD_DAEMON_STOP_SECONDS, value: "135"}
{{- end }}
{{- end }}

{{- /* The last items of each container's `env`. Kubernetes takes only texts. */}}
{{- define "railgun.env" }}
            - {name: RAILGUN_ISOLATED, value: "true"}
            {{- range .extraEnv }}
            {{- if kindIs "invalid" .value }}
            - {{ toJson . }}
            {{- else }}
            - {{ dict "name" .name "value" (include "railgun.text" .value) | toJson }}
            {{- end }}
            {{- end }}
{{- end }}
