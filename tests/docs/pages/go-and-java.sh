# shellcheck shell=bash
# tests/gateways/jetstream_test.py and tests/gateways/kafka_move.py run these examples.
# skip: parcels -> go
# skip: examples/java -> java
# skip: read payments -> java
