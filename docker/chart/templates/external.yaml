{{- $name := include "railgun.name" . }}
{{- $external := include "railgun.external" . | fromJson }}
{{- $given := .Values.external }}
{{- $services := list }}
{{- if $external }}
  {{- $services = list (dict "name" (print $name "-external") "host" $given.host "ports" $external.ports
      "spec" (dict "selector" (dict "app" $name))) }}
{{- end }}
{{- /* Kafka's clients must reach a certain pod, also while it is not ready or stops. */}}
{{- range $i, $broker := $external.brokers }}
  {{- $services = dict "name" (print $name "-kafka-" $i) "host" (regexReplaceAll ":[0-9]+$" .address "") "ports" (list .port)
      "spec" (dict "selector" (dict "app" $name "statefulset.kubernetes.io/pod-name" .pod) "publishNotReadyAddresses" true)
      | append $services }}
{{- end }}
{{- range $services }}
{{- $annotations := include "railgun.texts" ($given.annotations | default dict) | fromJson }}
{{- if and (eq $given.type "LoadBalancer") (not (regexMatch "^[0-9.]+$|:" .host)) }}
  {{- $_ := dict "external-dns.alpha.kubernetes.io/hostname" .host | merge $annotations }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  labels: {{ include "railgun.labels" (list $) }}
  {{- with $annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $given.type }}
  ports: {{ toJson .ports }}
  {{- $given.spec | default dict | deepCopy | mergeOverwrite .spec | toYaml | nindent 2 }}
{{- end }}
{{- if $external.kafka }}
---
# For kafka_published.brokers. The gateways follow changes without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-brokers
  labels: {{ include "railgun.labels" (list .) }}
data:
  addresses: |
    {{- range $external.brokers }}
    {{ .pod }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc:{{ (include "railgun.ports" $ | fromJson).kafka }} {{ .address }}
    {{- end }}
{{- end }}
