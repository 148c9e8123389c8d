# shellcheck shell=bash
# nats: the node advertises the page's name, to which nothing connects.
# skip: nats pub -> the tool nats
