# shellcheck shell=bash
# amqp-move: `make amqp-move` runs the migration beside a RabbitMQ. Here, only Railgun's side runs.
# skip: rabbitmqctl -> RabbitMQ
# skip: rabbitmq-plugins -> RabbitMQ

# setup
small_nodes
start 1 --amqp
echo '{"queues": [{"name": "celery", "vhost": "/", "durable": true}]}' > definitions.json

# finally
cat back.json # "celery"
