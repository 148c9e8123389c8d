{{- $name := include "railgun.name" . }}
{{- $v := .Values }}
{{- $labels := include "railgun.labels" (list .) }}
{{- $ports := include "railgun.ports" . | fromJson }}
{{- $service := $v.service | default dict }}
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
    {{- range include "railgun.listeners" . | fromJsonArray }}
    {{- if ne .name "kafka-external" }}
    - {name: {{ .name }}, port: {{ .port }}}
    {{- end }}
    {{- end }}
