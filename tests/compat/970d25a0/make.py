#!/usr/bin/env python3
"""make: how data.tar.xz was made. Usage: make.py BIN_DIR     (the programs of the release)

Afterwards `check.sh --write BIN_DIR` writes expected/ anew. Look at what it wrote before you keep it.
"""
import json
import os
import sys
import tempfile

sys.path.append(os.path.dirname(os.path.abspath(__file__)) + '/../lib')
from gateways import Cluster, Nats  # noqa: E402
from nodes import NUMBERS, wait_for  # noqa: E402
from receiver import URL, Receiver  # noqa: E402



def add_groups(cluster: Cluster) -> None:
    """Each group has stopped in the middle of `orders`."""
    cluster.ctl('stream ensure orders')
    cluster.ctl('pub orders -K :', ''.join(f'{("eu.ann", "eu.bob", "us.eve")[i % 3]}:order {i}\n' for i in range(1, 61)))
    cluster.ctl('stream ensure invoices')
    cluster.ctl('pipe orders -g billing --mode exclusive --to invoices -n 20 --prefetch 1')
    cluster.ctl('consume orders -g books --mode keyed -n 10 --prefetch 1')
    cluster.ctl('consume orders -g europe --filter eu.# -n 10 --prefetch 1')
    cluster.ctl('group ensure orders dying --group-mode keyed --dlq orders.dead --dlq-max-failed 3')
    cluster.ctl('consume orders -g dying -n 2 --prefetch 1 --reject --reason spoilt')


def add_push(cluster: Cluster) -> None:
    """The push has posted five records. It is paused, and three more wait."""
    cluster.ctl('stream ensure news')
    cluster.ctl('pub news', ''.join(f'news {i}\n' for i in range(1, 6)))
    with Receiver():
        cluster.ctl(f'push ensure news shop --url {URL}')
        wait_for(lambda: cluster.json(1, 'group', 'info', 'news', 'shop')['floor'] == 5, lambda: cluster.said)
        cluster.ctl('push pause news shop')
    cluster.ctl('pub news', ''.join(f'news {i}\n' for i in range(6, 9)))


def add_kafka(cluster: Cluster) -> None:
    cluster.kcat(1, '-P', '-t', 'clicks', '-K:', '-H', 'page=home', text=''.join(f'k{i}:click {i}\n' for i in range(1, 11)))
    cluster.kcat(1, '-P', '-t', 'deleted', '-K:', '-Z', text='k1:\n')
    cluster.kafka_next(1, 4)


def add_jetstream(cluster: Cluster) -> None:
    with Nats(1) as nats:
        for name, retention in ('sales', 'limits'), ('tasks', 'workqueue'), ('alerts', 'interest'):
            config = {'name': name, 'subjects': [name + '.>'], 'retention': retention, 'num_replicas': 3}
            nats.json(f'$JS.API.STREAM.CREATE.{name}', json.dumps(config))
            nats.add_consumer(name, 'worker', max_deliver=5, filter_subject=name + '.eu')
            for i in range(1, 11):
                nats.json(name + '.eu', f'{name} {i}')
            for verdict in '+ACK', '+TERM', '+ACK':
                nats.take(name, 'worker', verdict)


def main() -> None:
    programs = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as folder, Cluster(folder) as cluster:
        cluster.start(1, programs)
        token = cluster.ctl('cluster token --uses 2').strip()
        for number in NUMBERS[1:]:
            cluster.start(number, programs, '--join', token)
        cluster.wait_until_ok()
        for add in add_groups, add_push, add_kafka, add_jetstream:
            add(cluster)
        cluster.save()


main()
