# Give --reuse-values to each `helm upgrade` that has --set or --values. Without it, Helm takes the
# values of this file for all others.

# The objects are named like the release, or RELEASE-nameOverride if the release's name lacks that
# word, or fullnameOverride. Never change the name later: the pods would get new, empty volumes.
nameOverride: ""
fullnameOverride: ""
# Number of nodes. With three or more, any one may fail.
# "": three in a new installation; an upgrade keeps what is installed.
replicas: ""
# Containers of these daemons in each pod, up to 16.
routerds: 1
frontds: 1
# Tell each node its machine, so that pods on one machine never hold two replicas of a stream.
# Only for local volumes. See docs/operate/kubernetes.md.
machines: false
# How long a pod that is scaled away may take to move its replicas to the others.
scaleDownSeconds: 3600
# How long a pod that stops goes on serving, until services and load balancers have dropped it.
stopDelaySeconds: 5
# How long a new pod must be ready before the next one stops: the time for which DNS is cached.
minReadySeconds: 30
# The end of the names of services, for the certificates.
clusterDomain: cluster.local
# Let the pods read the zone of their machine from the API of Kubernetes. That needs a ClusterRole,
# and is only needed before Kubernetes 1.35.
readMachines: false
# The images are IMAGES/raftd:TAG, IMAGES/logd:TAG and so on. Write a tag like "1.10" in quotes.
images: railgun
# "": the chart's version.
tag: ""
# Pins images, such as {raftd: "sha256:...", logd: "sha256:..."}.
digests: {}
# A Secret whose key "secret" has at least 32 random characters.
secret: railgun
# What programs without a token may do: a role, or "none". See docs/operate/security.md.
# "": "none" in a new installation; an upgrade keeps what is installed.
access: ""
# May programs connect without TLS? They always may if `access` is a role.
# "": false in a new installation; an upgrade keeps what is installed.
plaintext: ""
# A Secret with a certificate of your company in tls.crt and tls.key, as cert-manager makes it.
tlsSecret: ""
# A Secret whose ca.crt has the authorities of client certificates. See docs/operate/logins.md.
clientCaSecret: ""
# A Secret whose key "token" has at least 16 random characters. Prometheus needs this token for the
# metrics of each stream and group. See docs/operate/monitor.md.
metricsSecret: ""
# Clients and people may log in with the tokens of this OpenID Connect issuer.
oidc:
  issuer: ""
  audience: ""
  # The issuer's public client for the dashboard; "": the dashboard offers no such login.
  clientId: ""
  # What the dashboard asks the issuer for; "": "openid profile email".
  scope: ""
  # Further parameters of that request, such as "resource=https://streams.example".
  parameters: ""
  # A Secret whose ca.crt has the authority of the issuer's certificate; "": the public ones.
  caSecret: ""
# Each change gets into the object store within this time; "": 5m. See docs/operate/object-store.md.
storeMaxLag: ""
# Serve NATS clients on port 4222, and Kafka clients on port 9092.
nats: false
kafka: false
# With `nats`: its monitoring pages on port 8222, and WebSocket on port 8080. See docs/use/nats.md.
natsMonitor: false
natsWebsocket: false
# Serve RabbitMQ's clients on the ports 5672 and 5671, and its management API on port 15672.
amqp: false
push:
  # Run pushd, for pushes and mirrors.
  # An upgrade with --reuse-values from a chart without it leaves it off.
  enabled: true
  # Private networks that pushes may reach, such as "10.96.0.0/12". See docs/use/push.md.
  allow: ""
# Users, such as {shop: {roles: [write], rules: ["deny pub stream:pay.#"]}}. Each gets its connection
# string in the Secret NAME-user-USER. Further keys: `secret`, for another name, and `namespace`.
users: {}
# Streams with the fields of etc/streams.conf, such as {orders: {max_age: 30d, groups: {billing: {}}}}.
# Further key: `namespace`. To change a field later, raise the `version` beside it.
streams: {}
storage:
  size: 20Gi
  # "": the default of the cluster.
  class: ""
# Memory limits of the containers.
memory: {raftd: 192Mi, tierd: 1Gi, logd: 640Mi, routerd: 768Mi, frontd: 1Gi, pushd: 1Gi}
# Any key of etc/DAEMON.conf, such as {logd: {memory: {keys: 1G}}, frontd: {kafka.partitions: 12}}.
# The gateway gets the keys of frontd, and then those of `gateway`.
config: {}
# Such as {requests: {cpu: 100m}, logd: {requests: {cpu: 2}}}: for each container, and then for those
# of one daemon, as in `config`. A memory limit here replaces that of `memory`, and a larger request
# raises it. A pod has six containers or more, so give a CPU limit only together with a request.
# The default requests are for light work: 0.38 CPUs and 1.3 GiB for a pod without a gateway.
resources: {}
# Such as {liveness: {failureThreshold: 12}, logd: {startup: {failureThreshold: 7200}}}: times and
# thresholds of the probes liveness, readiness and startup, for each container and then for one daemon.
probes: {}
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

serviceAccount:
  # false: the account exists already.
  create: true
  # "": the name of the release.
  name: ""
  annotations: {}
# The service for clients.
service:
  # "": ClusterIP.
  type: ""
  annotations: {}
# For clients outside Kubernetes. They always need a token and TLS.
external:
  # NodePort or LoadBalancer; "": off.
  type: ""
  # The name by which they reach the load balancer, or the machines.
  host: ""
  # With NodePort: the port for native and HTTP clients. The other ports follow it.
  firstNodePort: 30470
  # With `kafka`: HOST or HOST:PORT of each pod, in their order. A pod without an entry has the name
  # POD.HOST with LoadBalancer, and a port of its own at `host` with NodePort.
  brokers: []
  # For each of these services; `spec` takes fields such as loadBalancerSourceRanges.
  annotations: {}
  spec: {}
# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  # "": that of Prometheus.
  interval: ""
# Only the pods themselves may reach the ports between nodes.
networkPolicy:
  enabled: false
  # Who may reach the ports for clients, and those of the metrics: the `from` of a rule; []: anybody.
  clients: []
  metrics: []
# Further objects, as maps or texts. They may contain templates.
extraObjects: []
# For all objects except the volume claims.
commonLabels: {}

# For the pods, written as in Kubernetes.
podLabels: {}
podAnnotations: {}
imagePullSecrets: []
imagePullPolicy: IfNotPresent
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
extraVolumes: []
# Replaces the chart's own, which spread over machines and zones.
topologySpreadConstraints: []
# Adds to the chart's own, which runs as user and group 7470.
podSecurityContext: {}
# true: the cluster chooses user and group, as OpenShift does.
anyUser: false
# For each container.
extraEnv: []
extraEnvFrom: []
extraVolumeMounts: []
# false: not for the frontds and the gateway. Set it if these three hold secrets of other daemons.
frontdExtras: true
