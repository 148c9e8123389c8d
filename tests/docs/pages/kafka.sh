# shellcheck shell=bash
# kafka: these are settings of Kafka's topics, not keys of a daemon.

# text: retention.ms
# text: retention.bytes
