# A trial on a laptop: one small pod for all protocols, with a user and a stream. It has no second
# copy of any record. `--set replicas=3` adds copies later.
replicas: 1
nats: true
kafka: true
amqp: true
storage: {size: 5Gi}
resources:
  requests: {cpu: 10m, memory: 32Mi}
users:
  trial: {roles: [write, consume, admin]}
streams:
  orders: {}
