# Values for chart.sh: all that fits the chart to a company's cluster.
routerds: 2
frontds: 3
machines: true
kafka: true
config:
  logd: {memory: {keys: 4294967296}, http.port: 9471}
  routerd: {log_level: debug}
  frontd:
    listen: {port: 7000}
    tls.names: [a.example, b.example]
    oidc.audience: "it's \"$(POD_NAME)\": \\ #"
    kafka.partitions: 3
  gateway: {kafka: {partitions: 12, port: 9093}, nats_monitor.enabled: false}
resources:
  requests: {cpu: 100m}
  logd: {requests: {cpu: 2}, limits: {memory: 17179869184}}
  raftd: {requests: {memory: 1Gi}}
  frontd: {limits: {cpu: 1.5}}
serviceAccount:
  name: streams
  annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/railgun"}
service: {type: NodePort, annotations: {example.org/internal: true}}
commonLabels: {cost-centre: 12345678}
podLabels: {team: data}
podAnnotations: {prometheus.io/scrape: true}
imagePullSecrets: [first, {name: second}]
imagePullPolicy: Always
nodeSelector: {fast: true}
tolerations: [{key: streams, value: true, effect: NoExecute, tolerationSeconds: 0}, {operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: database}}}
priorityClassName: high
topologySpreadConstraints: [{maxSkew: 2, topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]
podSecurityContext: {fsGroupChangePolicy: OnRootMismatch}
extraEnv: [{name: NUMBER, value: 5000000}, {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
extraEnvFrom: [{secretRef: {name: proxy}}]
extraVolumes: [{name: archive, persistentVolumeClaim: {claimName: archive}}]
extraVolumeMounts: [{name: archive, mountPath: /mnt/archive}]
digests: {logd: "sha256:0000000000000000000000000000000000000000000000000000000000000000"}
probes:
  liveness: {failureThreshold: 12}
  logd: {startup: {failureThreshold: 7200}}
podDisruptionBudget: {maxUnavailable: 2}
networkPolicy:
  enabled: true
  clients: [{namespaceSelector: {matchLabels: {team: shop}}}]
external:
  type: LoadBalancer
  host: streams.example
  brokers: [192.0.2.1, "b.example:443"]
  spec: {loadBalancerSourceRanges: [192.0.2.0/24]}
extraObjects:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-extra"}, data: {release: "{{ .Release.Name }}"}}
