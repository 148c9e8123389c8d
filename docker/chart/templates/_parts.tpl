{{- /* The name of the objects. Its default must stay, because volumes are named by it. */}}
{{- define "railgun.name" -}}
{{- $part := .Values.nameOverride | default "" }}
{{- $name := contains $part .Release.Name | ternary .Release.Name (print .Release.Name "-" $part) }}
{{- $name = .Values.fullnameOverride | default $name }}
{{- if and (or .Release.IsInstall (ne $name .Release.Name)) (gt (len $name) 52) }}
  {{- fail (print "the name " $name " has more than 52 characters: set fullnameOverride") }}
{{- end }}
{{- $name }}
{{- end }}

{{- /* The bytes of a quantity such as 1.5Gi. */}}
{{- define "railgun.bytes" -}}
{{- $units := dict "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := toString . | regexFind "[A-Za-z]*$" }}
{{- toString . | trimSuffix $unit | float64 | mulf (get $units $unit | default 1) }}
{{- end }}

{{- /* The labels of an object. Takes the chart's context, and maps of further labels, in which null
removes a label. */}}
{{- define "railgun.labels" }}
  {{- $root := first . }}
  {{- $labels := dict
      "app.kubernetes.io/name" $root.Chart.Name
      "app.kubernetes.io/instance" $root.Release.Name
      "app.kubernetes.io/version" (include "railgun.tag" $root | trunc 63 | trimAll "_.-")
      "app.kubernetes.io/managed-by" $root.Release.Service
      "helm.sh/chart" (print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_") }}
  {{- $labels = set $labels "app" (include "railgun.name" $root) }}
  {{- range prepend (rest .) $root.Values.commonLabels | compact }}
    {{- if get . "app" }}
      {{- fail "the label app selects the pods, and cannot be changed: choose another label" }}
    {{- end }}
    {{- range $key, $value := . }}
      {{- if kindIs "invalid" $value }}{{ $_ := unset $labels $key }}{{ end }}
    {{- end }}
    {{- $labels = include "railgun.texts" . | fromJson | mergeOverwrite $labels }}
  {{- end }}
  {{- toJson $labels }}
{{- end }}

{{- /* The tag of the images. A whole number from --set comes back as a float in later upgrades. */}}
{{- define "railgun.tag" }}
  {{- if kindIs "float64" .Values.tag }}
    {{- printf "%.0f" .Values.tag }}
  {{- else }}
    {{- .Values.tag | default .Chart.AppVersion }}
  {{- end }}
{{- end }}

{{- /* Takes the values, a daemon and the tag. */}}
{{- define "railgun.image" }}
  {{- $v := index . 0 }}
  {{- $daemon := index . 1 }}
  {{- print $v.images "/" $daemon ":" (index . 2) }}
  {{- with get ($v.digests | default dict) $daemon }}@{{ . }}{{ end }}
{{- end }}

{{- /* What each pod of the chart gets from the values, also that of the Job. */}}
{{- define "railgun.pod" }}
{{- $v := .Values }}
      serviceAccountName: {{ ($v.serviceAccount | default dict).name | default (include "railgun.name" .) | toYaml }}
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
      enableServiceLinks: false
      securityContext:
        {{- $security := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") "fsGroupChangePolicy" "OnRootMismatch" }}
        {{- range list "runAsUser" "runAsGroup" "fsGroup" }}
          {{- if not $v.anyUser }}{{ $_ := set $security . 7470 }}{{ end }}
        {{- end }}
        {{- range $key, $value := $v.podSecurityContext }}{{ $_ := set $security $key $value }}{{ end }}
        {{- toYaml $security | nindent 8 }}
{{- end }}
