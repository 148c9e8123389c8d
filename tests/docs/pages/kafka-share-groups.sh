# shellcheck shell=bash
# skip: kafka-configs.sh -> kafka
