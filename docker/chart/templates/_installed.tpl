{{- /* Access, plaintext, replicas and tag, as YAML. Where the values say nothing new, what is
installed counts, so that no upgrade opens, closes or shrinks a cluster by accident. If nothing is
installed, or Helm cannot ask (helm template), tokens and TLS are required. */}}
{{- define "railgun.chosen" -}}
{{- $name := include "railgun.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $pod := dig "spec" "template" "spec" dict $set }}
{{- $running := dig "spec" "replicas" 0 $set | int }}
{{- /* To enlarge the volumes, the StatefulSet is deleted without its pods. */}}
{{- if and .Release.IsUpgrade (not $set) }}
  {{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
    {{- if and (eq (dig "metadata" "labels" "app" "" .) $name) (not .metadata.deletionTimestamp) }}
      {{- $pod = .spec }}
      {{- $running = splitList "-" .metadata.name | last | add1 | max $running | int }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range dig "spec" "volumeClaimTemplates" list $set }}
  {{- $size := .spec.resources.requests.storage }}
  {{- if ne (include "railgun.bytes" $size) (include "railgun.bytes" $.Values.storage.size) }}
    {{- fail (printf "storage.size is %v, but the StatefulSet has %v, and Kubernetes cannot change that. See \"A larger volume\" in docs/operate/kubernetes.md" $.Values.storage.size $size) }}
  {{- end }}
{{- end }}

{{- /* The value `replicas` counts when it differs from that of the last upgrade. If that is unknown,
the upgrade only adds pods. The same holds after a failed upgrade, whose values Helm does not reuse. */}}
{{- $replicas := .Values.replicas | default 0 | int }}
{{- $asked := dig "metadata" "annotations" "railgun/replicas-value" "unknown" $set }}
{{- $last := sub .Release.Revision 1 | printf "sh.helm.release.v1.%s.v%d" .Release.Name | lookup "v1" "Secret" .Release.Namespace }}
{{- if and (ne $asked (toString $replicas)) (dig "metadata" "labels" "status" "" $last | eq "failed") }}
  {{- $asked = "unknown" }}
{{- end }}
{{- if and (or $set $pod) (or (not $replicas) (eq $asked (toString $replicas))) }}
  {{- $replicas = $running }}
{{- else }}
  {{- $replicas = $replicas | default 3 | max (eq $asked "unknown" | ternary $running 0) }}
{{- end }}

{{- $access := "none" }}
{{- $plaintext := false }}
{{- $image := "" }}
{{- range $pod.containers }}
  {{- if eq .name "frontd" }}
    {{- $image = splitList "@" .image | first }}
    {{- range .args }}
      {{- if hasPrefix "--set=listen.local=" . }}
        {{- $access = trimPrefix "--set=listen.local=" . }}
      {{- end }}
      {{- $plaintext = or $plaintext (eq . "--set=insecure_listen=true") }}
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
{{- $tag := include "railgun.tag" . }}
{{- if kindIs "float64" .Values.tag }}
  {{- if not (and (eq (float64 $tag) .Values.tag) (hasSuffix (print ":" $tag) $image)) }}
    {{- fail (printf "tag was read as the number %v, which may have lost zeros. Write it in quotes (tag: \"1.10\"), or use --set-string tag=1.10" .Values.tag) }}
  {{- end }}
{{- end }}
access: {{ $access | quote }}
replicas: {{ $replicas }}
plaintext: {{ or $plaintext (ne $access "none") }}
tag: {{ $tag | quote }}
{{- end }}
