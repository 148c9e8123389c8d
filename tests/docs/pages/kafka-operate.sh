# shellcheck shell=bash
# skip: --bootstrap-server -> kafka

# setup
adminctl up --detach --kafka

# before: group ls bookings
seq 30 | kcat -b localhost:9092 -P -t bookings
kcat -b localhost:9092 -G billing -X auto.offset.reset=earliest -e bookings
