{{- $name := include "railgun.name" . }}
{{- $v := .Values }}
{{- $labels := include "railgun.labels" (list .) }}
{{- $containers := include "railgun.containers" . | fromJson }}
{{- $containers = concat $containers.sidecars $containers.frontds }}
{{- $budget := $v.podDisruptionBudget | default dict }}
{{- if dig "enabled" true $budget }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  maxUnavailable: {{ dig "maxUnavailable" 1 $budget }}
  selector:
    matchLabels: {app: {{ $name }}}
{{- end }}

{{- $monitor := $v.podMonitor | default dict }}
{{- if $monitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ include "railgun.labels" (list . $monitor.labels) }}
spec:
  selector:
    matchLabels: {app: {{ $name }}}
  # The alerts and the dashboard in monitoring/ use these names of jobs.
  podMetricsEndpoints:
    {{- range $containers }}
    - port: http-{{ .name }}
      relabelings: [{action: replace, targetLabel: job, replacement: railgun}]
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
    {{- end }}
    {{- with $v.metricsSecret }}
    - port: http-logd
      path: /metrics/detailed
      authorization: {credentials: {name: {{ quote . }}, key: token}}
      relabelings: [{action: replace, targetLabel: job, replacement: railgun-detailed}]
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
    {{- end }}
{{- end }}

{{- $policy := $v.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $listeners := include "railgun.listeners" . | fromJsonArray }}
---
# It limits no outgoing connections: object stores, pushes and mirrors can be anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  podSelector:
    matchLabels: {app: {{ $name }}}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {app: {{ $name }}}}}]
    - ports:
        {{- range $listeners }}
        - port: {{ .port }}
        {{- end }}
      {{- with $policy.clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports:
        {{- range $containers }}
        - port: {{ .port }}
        {{- end }}
      {{- with $policy.metrics }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}

{{- range $v.extraObjects }}
---
{{ tpl (kindIs "string" . | ternary . (toYaml .)) $ }}
{{- end }}
