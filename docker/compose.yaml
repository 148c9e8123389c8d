# One node: docker compose -f docker/compose.yaml up --detach
# Then: docker compose -f docker/compose.yaml run --rm adminctl status
# Programs need a token. This adds a user, and prints its connection string:
#   docker compose -f docker/compose.yaml run --rm adminctl user add shop --role write,consume,admin
# Programs in other containers of this network replace localhost in it by frontd.
name: railgun
x-daemon: &daemon
  # A missing image is built, not fetched: in a registry, these names are not ours.
  pull_policy: never
  restart: always
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  stop_grace_period: 40s
  volumes: [run:/run/railgun, data:/var/lib/railgun]
  environment: &isolated {RAILGUN_ISOLATED: "true"}
services:
  raftd:
    <<: *daemon
    image: railgun/raftd
    build: {context: .., dockerfile: docker/Dockerfile, target: raftd}
  tierd:
    <<: *daemon
    image: railgun/tierd
    build: {context: .., dockerfile: docker/Dockerfile, target: tierd}
  logd:
    <<: *daemon
    image: railgun/logd
    build: {context: .., dockerfile: docker/Dockerfile, target: logd}
  routerd:
    <<: *daemon
    image: railgun/routerd
    build: {context: .., dockerfile: docker/Dockerfile, target: routerd}
  frontd:
    <<: *daemon
    image: railgun/frontd
    build: {context: .., dockerfile: docker/Dockerfile, target: frontd}
    # Other containers of this network may connect. From outside, only this machine can.
    command: ["--set=listen.address=::"]
    # Change them in the file .env beside this one, which upgrades leave alone. With operator and
    # true, programs need neither a token nor TLS.
    environment: &clients
      <<: *isolated
      RAILGUN_FRONTD_LISTEN_LOCAL: ${RAILGUN_FRONTD_LISTEN_LOCAL:-none}
      RAILGUN_FRONTD_INSECURE_LISTEN: ${RAILGUN_FRONTD_INSECURE_LISTEN:-false}
      RAILGUN_FRONTD_LISTEN_ADVERTISE: ${RAILGUN_FRONTD_LISTEN_ADVERTISE:-localhost}
    ports: ["127.0.0.1:7470:7470"]
    # frontd reads what strangers send, so it does not get the volume with the keys and records.
    volumes: &own [run:/run/railgun, frontd:/var/lib/railgun]
  # For NATS, Kafka and AMQP clients: docker compose --profile gateway
  gateway:
    <<: *daemon
    profiles: [gateway]
    image: railgun/frontd
    build: {context: .., dockerfile: docker/Dockerfile, target: frontd}
    command: ["--instance=gateway", "--set=nats.enabled=true", "--set=kafka.enabled=true",
              "--set=amqp.enabled=true", "--set=listen.address=::"]
    environment: *clients
    ports: ["127.0.0.1:4222:4222", "127.0.0.1:9092:9092", "127.0.0.1:5672:5672"]
    volumes: *own
  pushd:
    <<: *daemon
    image: railgun/pushd
    build: {context: .., dockerfile: docker/Dockerfile, target: pushd}
    # To let pushes reach other containers, set it in .env to their network, such as 172.16.0.0/12.
    environment:
      <<: *isolated
      RAILGUN_PUSHD_PUSH_ALLOW: ${RAILGUN_PUSHD_PUSH_ALLOW:-}
  adminctl:
    image: railgun/adminctl
    build: {context: .., dockerfile: docker/Dockerfile, target: adminctl}
    pull_policy: never
    init: true # Without it, Ctrl+C does not end adminctl.
    # Whoever can open this socket needs no token.
    environment: {RAILGUN_SERVER: "unix:/run/railgun/clients-0.sock"}
    volumes: [run:/run/railgun]
    profiles: [tools]
    command: [status]
volumes:
  run:
  data:
  frontd:
