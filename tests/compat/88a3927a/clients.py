"""clients: what programs for Kafka and NATS have made in the stored cluster, and must still find."""
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from gateways import Nats
from nodes import PATIENCE, expect
from transactions import settings

PARTITIONS = 3
TOPIC = {'retention.ms': '-1', 'retention.bytes': '5000000', 'segment.ms': '3600000', 'max.message.bytes': '50000'}
STREAM = {'name': 'sales', 'subjects': ['sales.>'], 'deny_purge': True, 'max_msgs_per_subject': 100,
          'max_bytes': 1000000, 'metadata': {'team': 'shop'}}
CONSUMERS: dict[str, dict[str, object]] = {
    'worker': {'max_deliver': 5, 'filter_subject': 'sales.eu', 'ack_wait': 90 * 10**9, 'max_waiting': 7},
    'pushed': {'deliver_subject': 'deliveries', 'deliver_group': 'tills', 'headers_only': True}}


def add_position(producer: Producer, offset: int) -> None:
    """Let the transaction move the group `counter` in the topic `clicks`."""
    consumer = Consumer(settings(1) | {'group.id': 'counter'})
    producer.send_offsets_to_transaction([TopicPartition('clicks', 0, offset)], consumer.consumer_group_metadata(), PATIENCE)
    consumer.close()


def expect_settings(number: int) -> None:
    admin = AdminClient(settings(number))
    expect(len(admin.list_topics(timeout=PATIENCE).topics['clicks'].partitions), PARTITIONS)
    (answer,) = admin.describe_configs([ConfigResource('topic', 'clicks')]).values()
    expect({name: answer.result()[name].value for name in TOPIC}, TOPIC)
    wanted = {'STREAM.INFO.sales': STREAM} | {f'CONSUMER.INFO.sales.{name}': each for name, each in CONSUMERS.items()}
    with Nats(number) as nats:
        for subject, config in wanted.items():
            found = nats.json('$JS.API.' + subject)['config']
            expect({name: found.get(name) for name in config}, config)
