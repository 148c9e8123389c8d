{{- $name := include "railgun.name" . }}
{{- $labels := include "railgun.labels" (list .) }}
{{- $files := include "railgun.declared" . | fromJson }}
# The users and streams of the values. The first pod follows changes without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-declared
  labels: {{ $labels }}
data:
  {{- toYaml $files | nindent 2 }}
{{- range include "railgun.users" . | fromJsonArray }}
---
# The first pod fills it, so that no token passes through Helm or Git.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .secret | quote }}
  labels: {{ $labels }}
{{- end }}
{{- if or .Values.users .Values.streams }}
---
# A Job cannot be changed, so other values give it another name.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ trunc 45 $name }}-declared-{{ toJson .Values | print .Chart.Version | sha256sum | trunc 8 }}
  labels: {{ $labels }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ include "railgun.labels" (list . .Values.podLabels (dict "app" nil "app.kubernetes.io/component" "declared")) }}
      {{- with .Values.podAnnotations }}
      annotations: {{ include "railgun.texts" . }}
      {{- end }}
    spec:
      restartPolicy: Never
      {{- include "railgun.pod" . }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with (.Values.affinity | default dict).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      volumes:
        - name: scripts
          configMap: {name: {{ $name }}-scripts}
      containers:
        - name: await
          image: {{ include "railgun.image" (list .Values "tierd" (include "railgun.tag" .)) }}
          imagePullPolicy: {{ .Values.imagePullPolicy | default "IfNotPresent" }}
          command: [sh, /etc/railgun-chart/scripts/await.sh, {{ trim $files.checksum | quote }}]
          env:
            {{- include "railgun.podEnv" (list . dict) | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "railgun.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: scripts, mountPath: /etc/railgun-chart/scripts, readOnly: true}
{{- end }}
