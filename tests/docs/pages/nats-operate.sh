# shellcheck shell=bash
# nats-operate: the consumer `billing` is behind in the stream `sales`.

# setup
small_nodes
start 1 --nats --nats-monitor-port 8222
fill sales
