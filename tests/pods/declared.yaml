# Values for kubernetes.sh: users and streams.
users:
  shop:
    roles: [write, consume, admin]
    rules: ["deny pub stream:pay.#"]
  till:
    namespace: games
    rules: ["allow pub stream:scores"]
streams:
  orders:
    description: "what the \"shop\" sold"
    max_age: 30d
    max_records: 10000000
    dedup: {mode: optional}
    groups:
      billing: {ack_wait: 30s, backoff: [1s, 10s]}
  scores: {namespace: games, partitions: 2}
