#!/bin/bash
# clients: Kafka, NATS and AMQP clients use a gateway from another address, with a token and TLS.
# Usage: clients.sh CONNECTION-STRING HOST BROKER... < CA-FILE
# The brokers are what the gateway must name, as HOST:PORT.
# HOSTS: lines that replace /etc/hosts. KAFKA_PORT: another port than 9092.
set -euo pipefail
if [ -n "${HOSTS:-}" ]; then
    # shellcheck disable=SC2016 # expanded by the inner shell
    exec unshare -m bash -c 'file=$(mktemp); echo "$HOSTS" > "$file"; mount --bind "$file" /etc/hosts
        rm "$file"; HOSTS= exec bash "$@"' bash "$0" "$@"
fi
token=${1#*//} host=$2
token=${token%@*}
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
cat > "$dir/ca.pem"
cc -o "$dir/jetstream" examples/nats/jetstream.c -lnats
kafka() {
    timeout 90 kcat -b "$host:${KAFKA_PORT:-9092}" -X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN -X sasl.username=any \
        -X "sasl.password=$token" -X "ssl.ca.location=$dir/ca.pem" -X ssl.endpoint.identification.algorithm=https "$@"
}
names_brokers() {
    kafka -L | sed -n 's/^ *broker [0-9]* at \([^ ]*\).*/\1/p' | sort | cmp -s - <(printf '%s\n' "$@")
}
for _ in $(seq 100); do names_brokers "${@:3}" && break; sleep 0.2; done
names_brokers "${@:3}" || { kafka -L; exit 1; }
seq 100 | kafka -P -t handed -X enable.idempotence=true
kafka -G readers -X auto.offset.reset=earliest -c 100 -q handed | cmp - <(seq 100)
NATS_TOKEN=$token NATS_CA=$dir/ca.pem "$dir/jetstream" "$host:4222" handed workers 100 | cmp - <(seq 100)
amqp() {
    timeout 90 /usr/bin/python3 - "amqps://$1@$host:5672/%2F" "$dir/ca.pem" <<'EOF'
import pika, ssl, sys
where = pika.URLParameters(sys.argv[1])
where.ssl_options = pika.SSLOptions(ssl.create_default_context(cafile=sys.argv[2]), where.host)
with pika.BlockingConnection(where) as connection:
    channel = connection.channel()
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.basic_publish("", queue, b"pear")
    assert next(channel.consume(queue, auto_ack=True))[2] == b"pear"
EOF
}
amqp "any:$token"
# Without a token, none gets in.
if amqp guest:guest 2> /dev/null; then exit 1; fi
if NATS_CA=$dir/ca.pem "$dir/jetstream" "$host:4222" handed others 1 > /dev/null 2>&1; then exit 1; fi
if timeout 90 kcat -b "$host:${KAFKA_PORT:-9092}" -C -t handed -e > /dev/null 2>&1; then exit 1; fi
