{{- $name := include "railgun.name" . }}
{{- $chosen := include "railgun.chosen" . | fromYaml }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-scripts
  labels: {{ include "railgun.labels" (list .) }}
data:
  {{- (.Files.Glob "files/*").AsConfig | nindent 2 }}
---
# The pods add keys of their own, above all cluster-id. Nothing here is part of the pod template, so
# that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-cluster
  labels: {{ include "railgun.labels" (list .) }}
data:
  # How many nodes found the cluster, while there is no cluster-id.
  expect: {{ min $chosen.replicas 15 | max 1 | quote }}
