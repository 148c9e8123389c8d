"""transactions: Kafka's transactions, and a change of a node's programs in the middle of one."""
from confluent_kafka import Producer  # type: ignore[import]

from gateways import Cluster, kafka_port
from nodes import NUMBERS, PATIENCE, expect, wait_for
from steps import replace


def settings(number: int) -> dict[str, object]:
    return {'bootstrap.servers': f'127.0.0.1:{kafka_port(number)}', 'log_level': 0}


def begin(number: int, topic: str, text: str, seconds: int = 900) -> Producer:
    """Returns a producer with an open transaction. It has fenced the topic's previous producer."""
    producer = Producer(settings(number) | {'transactional.id': topic, 'transaction.timeout.ms': 1000 * seconds})
    producer.list_topics(topic, PATIENCE)
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce(topic, text, partition=0)
    expect(producer.flush(PATIENCE), 0)
    return producer


def committed(cluster: Cluster, number: int, topic: str, count: int) -> list[str]:
    return cluster.kcat(number, '-C', '-t', topic, '-p', '0', '-c', str(count), '-Xisolation.level=read_committed').split()


def replace_in_use(cluster: Cluster, number: int, programs: str, name: str) -> None:
    """A transaction of Kafka and a long lease must outlast the change, and a short lease must end."""
    other = number % len(NUMBERS) + 1
    cluster.ctl(f'stream ensure {name}')
    producer = begin(other, name, 'paid')
    cluster.ctl(f'put locks {name}.long ann --if-offset 0 --ttl 1h')
    cluster.ctl(f'put locks {name}.short ann --if-offset 0 --ttl 1s')
    replace(cluster, number, programs)
    producer.commit_transaction(PATIENCE)
    expect(committed(cluster, number, name, 1), ['paid'])
    wait_for(lambda: cluster.run(number, 'put', 'locks', name + '.short', 'bob', '--if-offset', '0').returncode == 0,
             lambda: f'a lease does not end: {cluster.said}')
    expect(cluster.run(number, 'put', 'locks', name + '.long', 'bob', '--if-offset', '0').returncode, 4)
