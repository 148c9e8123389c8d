# shellcheck shell=bash
# nats-migrate: tests/gateways/mirror_nats_test.py runs these commands beside a nats-server.
# skip: adminctl mirror -> nats-server
# text: nats.secret
