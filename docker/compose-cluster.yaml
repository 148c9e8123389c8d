# Three nodes on this machine, to try a cluster. Each container is a whole node.
#   export COMPOSE_FILE=docker/compose-cluster.yaml
#   docker compose up --detach
#   docker compose exec node1 adminctl cluster status --wait
#   docker compose kill node2 && docker compose start node2
# Programs need a token. This adds a user, and prints its connection string:
#   docker compose exec node1 adminctl user add shop --role write,consume,admin
# Programs in other containers of this network replace its addresses by
# node1:7470,node2:7471,node3:7472. Kafka's clients must run on this machine itself.
name: railgun-cluster
x-container: &container
  image: railgun/node
  # A missing image is built, not fetched: in a registry, this name is not ours.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
x-node: &node
  <<: *container
  init: true
  restart: unless-stopped
  stop_grace_period: 2m
  # Without the internet, asking for the name of a stopped node would take long.
  dns_opt: ["timeout:1"]
  depends_on:
    secret: {condition: service_completed_successfully}
x-settings: &settings
  RAILGUN_RAFTD_CLUSTER_SEEDS: node1,node2,node3
  RAILGUN_RAFTD_CLUSTER_SECRET_FILE: /run/railgun/secret
  RAILGUN_FRONTD_LISTEN_ADVERTISE: localhost
  # As in compose.yaml, change these in the file .env beside this one.
  RAILGUN_FRONTD_LISTEN_LOCAL: ${RAILGUN_FRONTD_LISTEN_LOCAL:-none}
  RAILGUN_FRONTD_INSECURE_LISTEN: ${RAILGUN_FRONTD_INSECURE_LISTEN:-false}
  RAILGUN_PUSHD_PUSH_ALLOW: ${RAILGUN_PUSHD_PUSH_ALLOW:-}
services:
  # Makes the secret with which the nodes join, once.
  secret:
    <<: *container
    build: {context: .., dockerfile: docker/Dockerfile, target: node}
    entrypoint: [sh, -c, "cd /run/railgun && umask 077 && [ -s secret ] || openssl rand -hex 32 > secret"]
    volumes: [secret:/run/railgun]
  node1:
    <<: *node
    command: [--listen=0.0.0.0, --port=7470, --nats-port=4222, --kafka-port=9092, --amqp-port=5672]
    ports: ["127.0.0.1:7470:7470", "127.0.0.1:4222:4222", "127.0.0.1:9092:9092", "127.0.0.1:5672:5672"]
    environment: {<<: *settings, RAILGUN_RAFTD_CLUSTER_ADVERTISE: node1}
    volumes: [node1:/var/lib/railgun, "secret:/run/railgun:ro"]
  node2:
    <<: *node
    command: [--listen=0.0.0.0, --port=7471, --nats-port=4223, --kafka-port=9093, --amqp-port=5673]
    ports: ["127.0.0.1:7471:7471", "127.0.0.1:4223:4223", "127.0.0.1:9093:9093", "127.0.0.1:5673:5673"]
    environment: {<<: *settings, RAILGUN_RAFTD_CLUSTER_ADVERTISE: node2}
    volumes: [node2:/var/lib/railgun, "secret:/run/railgun:ro"]
  node3:
    <<: *node
    command: [--listen=0.0.0.0, --port=7472, --nats-port=4224, --kafka-port=9094, --amqp-port=5674]
    ports: ["127.0.0.1:7472:7472", "127.0.0.1:4224:4224", "127.0.0.1:9094:9094", "127.0.0.1:5674:5674"]
    environment: {<<: *settings, RAILGUN_RAFTD_CLUSTER_ADVERTISE: node3}
    volumes: [node3:/var/lib/railgun, "secret:/run/railgun:ro"]
volumes:
  secret:
  node1:
  node2:
  node3:
