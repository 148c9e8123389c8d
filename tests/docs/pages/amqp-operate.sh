# shellcheck shell=bash
# amqp-operate: the exchange `shop` has routed a message to the queue `jobs`. A second vhost exists.

# setup
small_nodes
start 1 --amqp
api() { curl -sSf -u guest:guest -X "$1" --json "$3" "http://localhost:15672/api/$2"; }
api PUT vhosts/shop '{}'
api PUT queues/%2F/jobs '{"durable": true}'
api PUT exchanges/%2F/shop '{"type": "fanout", "durable": true}'
api POST bindings/%2F/e/shop/q/jobs '{}'
api POST exchanges/%2F/shop/publish \
    '{"properties": {}, "routing_key": "", "payload": "7.png", "payload_encoding": "string"}'
