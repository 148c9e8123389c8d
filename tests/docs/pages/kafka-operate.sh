# shellcheck shell=bash
# skip: --bootstrap-server -> kafka

# setup
adminctl up --detach --kafka

# before: group ls orders
seq 30 | kcat -b localhost:9092 -P -t orders
kcat -b localhost:9092 -G billing -X auto.offset.reset=earliest -e orders
