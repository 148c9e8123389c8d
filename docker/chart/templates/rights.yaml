{{- $name := include "railgun.name" . }}
{{- $v := .Values }}
{{- $labels := include "railgun.labels" (list .) }}
{{- $account := $v.serviceAccount | default dict }}
{{- $accountName := $account.name | default $name | toYaml }}
{{- $role := printf "railgun:%s:%s" .Release.Namespace $name | quote }}
{{- if dig "create" true $account }}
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
  # A pod that stops asks whether it is scaled away, and whether the others are available.
  - {apiGroups: [apps], resources: [statefulsets, statefulsets/scale], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-cluster], verbs: [get, patch]}
  {{- with include "railgun.users" . | fromJsonArray }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ range . }}{{ quote .secret }}, {{ end }}]
    verbs: [get, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $accountName }}}
{{- if $v.readMachines }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels: {{ $labels }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels: {{ $labels }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $accountName }}, namespace: {{ .Release.Namespace }}}
{{- end }}
