# shellcheck shell=bash
# amqp-frameworks: the settings for Celery name the gateway.

# setup
adminctl up --detach --amqp
