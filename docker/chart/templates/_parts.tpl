{{- /* The name of the objects. Its default must stay, because volumes are named by it. */}}
{{- define "railgun.name" -}}
{{- $part := .Values.nameOverride | default "" }}
{{- $name := contains $part .Release.Name | ternary .Release.Name (print .Release.Name "-" $part) }}
{{- $name = .Values.fullnameOverride | default $name }}
{{- if and (ne $name .Release.Name) (gt (len $name) 52) }}
  {{- fail (print "the name " $name " has more than 52 characters: set fullnameOverride") }}
{{- end }}
{{- $name }}
{{- end }}

{{- /* A daemon that waits for others lives, but is not ready. Reading the journal may take long. */}}
{{- define "railgun.probes" -}}
livenessProbe:
  httpGet: {path: /livez, port: {{ . }}}
  failureThreshold: 6
  terminationGracePeriodSeconds: 160
{{- include "railgun.readyProbes" . | nindent 0 }}
{{- end }}

{{- define "railgun.readyProbes" -}}
readinessProbe:
  httpGet: {path: /readyz, port: {{ . }}}
startupProbe:
  httpGet: {path: /livez, port: {{ . }}}
  periodSeconds: 1
  failureThreshold: 3600
{{- end }}

{{- /* The bytes of a quantity such as 1.5Gi. */}}
{{- define "railgun.bytes" -}}
{{- $units := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := toString . | regexFind "[A-Za-z]*$" }}
{{- toString . | trimSuffix $unit | float64 | mulf (get $units $unit | default 1) }}
{{- end }}

{{- /* Takes the values, and the name of a daemon or "gateway". Ends with the list of mounts. */}}
{{- define "railgun.container" -}}
{{- $v := index . 0 }}
{{- $role := index . 1 }}
{{- $daemon := $role | replace "gateway" "frontd" }}
{{- $given := $v.resources | default dict }}
{{- $resources := dict "limits" (dict "memory" (get $v.memory $daemon | default "1Gi")) }}
{{- range list (pick $given "requests" "limits") (get $given $daemon) (get $given $role) | compact }}
  {{- $resources = deepCopy . | mergeOverwrite $resources }}
{{- end }}
{{- $request := get ($resources.requests | default dict) "memory" | default 0 }}
{{- if gt (include "railgun.bytes" $request | float64) (include "railgun.bytes" $resources.limits.memory | float64) }}
  {{- $_ := set $resources.limits "memory" $request }}
{{- end -}}
imagePullPolicy: {{ $v.imagePullPolicy | default "IfNotPresent" }}
{{- with $v.extraEnvFrom }}
envFrom: {{ toJson . }}
{{- end }}
resources:
  {{- toYaml $resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: run, mountPath: /run/railgun}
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

{{- /* Takes the name of the release, and maps of further labels. */}}
{{- define "railgun.labels" }}
  {{- $labels := dict }}
  {{- range rest . | compact }}
    {{- $labels = include "railgun.texts" . | fromJson | mergeOverwrite $labels }}
  {{- end }}
  {{- if hasKey $labels "app" }}
    {{- fail "the label app selects the pods, and cannot be changed: choose another label" }}
  {{- end -}}
{app: {{ first . }}{{ range $key, $text := $labels }}, {{ quote $key }}: {{ quote $text }}{{ end }}}
{{- end }}

{{- /* The parts of this pod's name in DNS. */}}
{{- define "railgun.address" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
{{- end }}

{{- /* Access, plaintext and tag, as YAML. Where the values say nothing, the installed StatefulSet
counts, so that no upgrade opens or closes a cluster by accident. If there is none, or Helm cannot
ask (helm template), tokens and TLS are required. With --reuse-values, values that an earlier chart
lacked are missing. */}}
{{- define "railgun.chosen" -}}
{{- $access := "none" }}
{{- $plaintext := false }}
{{- $image := "" }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "railgun.name" .) }}
{{- range dig "spec" "template" "spec" "containers" list $installed }}
  {{- if eq .name "frontd" }}
    {{- $image = .image }}
    {{- range .args }}
      {{- if hasPrefix "--set=listen.local=" . }}
        {{- $access = trimPrefix "--set=listen.local=" . }}
      {{- end }}
      {{- $plaintext = or $plaintext (eq . "--set=insecure_listen=true") }}
    {{- end }}
  {{- end }}
{{- end }}
{{- /* It counts only for the first start. If it changed, scaling would restart all pods. */}}
{{- $expect := min .Values.replicas 15 }}
{{- range dig "spec" "template" "spec" "initContainers" list $installed }}
  {{- range .env }}
    {{- if eq .name "RAILGUN_RAFTD_CLUSTER_EXPECT" }}
      {{- $expect = .value }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $access = .Values.access | default $access }}
{{- if kindIs "bool" .Values.plaintext }}
  {{- $plaintext = .Values.plaintext }}
  {{- if and (not $plaintext) (ne $access "none") }}
    {{- fail (printf "plaintext=false needs access=none, but access is %s. Set access=none, or plaintext=true" $access) }}
  {{- end }}
{{- end }}
{{- $tag := .Values.tag }}
{{- /* A whole number from --set comes back as a float in later upgrades. */}}
{{- if kindIs "float64" $tag }}
  {{- $tag = printf "%.0f" $tag }}
  {{- if not (and (eq (float64 $tag) .Values.tag) (hasSuffix (print ":" $tag) $image)) }}
    {{- fail (printf "tag was read as the number %v, which may have lost zeros. Write it in quotes (tag: \"1.10\"), or use --set-string tag=1.10" .Values.tag) }}
  {{- end }}
{{- end }}
access: {{ $access | quote }}
expect: {{ $expect | quote }}
plaintext: {{ or $plaintext (ne $access "none") }}
tag: {{ $tag | quote }}
{{- end }}
