# shellcheck shell=bash
# tests/gateways/mirror_kafka_test.py and tests/gateways/kafka_move.py run the mirror's commands.
# skip: adminctl mirror -> kafka
# skip: kafka-consumer-groups.sh -> kafka
# text: kafka.properties
