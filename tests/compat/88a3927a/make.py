#!/usr/bin/env python3
"""make: how data.tar.xz was made. Usage: make.py BIN_DIR     (the programs of the release)

Afterwards `check.sh --write BIN_DIR` writes expected/ again. Look at what it wrote before you keep it.
"""
import json
import os
import sys
import tempfile
from pathlib import Path

from confluent_kafka.admin import AdminClient, NewTopic

sys.path += [f'{sys.path[0]}/{folder}' for folder in ('../lib', '../../lib')]
import clients  # noqa: E402
import rights  # noqa: E402
from copies import STREAMS  # noqa: E402
from gateways import Cluster, Nats  # noqa: E402
from nodes import PATIENCE, wait_for  # noqa: E402
from steps import found  # noqa: E402
from transactions import begin, settings  # noqa: E402

LONG = '18000d'  # the data must outlast the project


def lines(name: str, count: int, keys: int, size: int = 0) -> str:
    return ''.join(f'k{i % keys}:{name} {i}{"." * size}\n' for i in range(1, count + 1))


def add_tables(cluster: Cluster) -> None:
    cluster.ctl(f'stream ensure prices --table --per-key 2 --tombstone-age {LONG} --labels team=shop')
    cluster.ctl('pub prices -K :', lines('price', 30, 5))
    cluster.ctl('del prices k1')
    cluster.ctl(f'put prices k2 offer --ttl {LONG}')
    cluster.ctl('put prices k3 brief --ttl 100ms')
    wait_for(lambda: cluster.run(1, 'get', 'prices', 'k3').returncode != 0, lambda: 'a value does not expire')
    cluster.ctl('stream ensure locks --table')


def add_removed(cluster: Cluster) -> None:
    """Records of `orders` were removed before their upload, and after it."""
    cluster.ctl('stream ensure orders')
    cluster.ctl('pub orders -K :', lines('order', 3000, 10, 1000))
    cluster.ctl('consume orders -g billing -n 10 --prefetch 1')
    cluster.ctl('stream remove orders --offsets 12-1500 --yes orders')
    cluster.ctl('store ship --wait')
    cluster.ctl('stream remove orders --key k2 --yes orders')


def add_limits(cluster: Cluster) -> None:
    """`recent` is at its limit. `full` refuses further records."""
    cluster.ctl('stream ensure recent --max-bytes 20K')
    for _ in range(8):
        cluster.ctl('pub recent -K :', lines('recent', 20, 5, 200))
    wait_for(lambda: cluster.json(1, 'stream', 'info', 'recent')['bytes'] <= 20 << 10, lambda: cluster.said)
    cluster.ctl('stream ensure full --max-bytes 10K --refuse-when-full')
    cluster.ctl('pub full -K :', lines('full', 9, 5, 1000))


def add_kafka(cluster: Cluster) -> None:
    admin = AdminClient(settings(1))
    topics = [NewTopic('clicks', clients.PARTITIONS, 3, config=clients.TOPIC)]
    topics += [NewTopic(name, 1, 3, config={'retention.ms': '-1'}) for name in ('paid', 'undecided')]
    for answer in admin.create_topics(topics).values():
        answer.result()
    for partition in range(clients.PARTITIONS):
        cluster.kcat(1, '-P', '-t', 'clicks', '-p', str(partition), '-K:', '-z', 'gzip', text=lines('click', 20, 1))
    for text, position in ('first', 3), ('aborted', 9), ('second', 5):
        producer = begin(1, 'paid', text)
        clients.add_position(producer, position)
        (producer.abort_transaction if text == 'aborted' else producer.commit_transaction)(PATIENCE)


def add_jetstream(_: Cluster) -> None:
    with Nats(1) as nats:
        nats.json('$JS.API.STREAM.CREATE.sales', json.dumps(clients.STREAM))
        for name, config in clients.CONSUMERS.items():
            nats.add_consumer('sales', name, **config)
        for i in range(1, 21):
            nats.json('sales.eu', f'sale {i}')
        nats.take('sales', 'worker')
        nats.json('$JS.API.STREAM.MSG.DELETE.sales', '{"seq":2,"no_erase":true}')


def add_backups(cluster: Cluster) -> None:
    os.mkdir(cluster.folder + '/backups')
    for stream in cluster.json(1, 'stream', 'ls'):
        if stream['name'].startswith(STREAMS):
            cluster.ctl(f'stream backup {stream["name"]} backups/{stream["name"]}.tar')
    Path(cluster.folder, 'store.key').write_text(cluster.ctl('store key'))
    cluster.ctl('store ship --wait')


def add_unfinished(cluster: Cluster) -> None:
    """The cluster stops during a transaction and a lease."""
    begin(1, 'undecided', 'open', 30)
    cluster.ctl('put locks report ann --ttl 30s')


def main() -> None:
    programs = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as folder, Cluster(folder) as cluster:
        found(cluster, programs)
        for add in add_tables, add_removed, add_limits, add_kafka, add_jetstream, add_backups, add_unfinished:
            add(cluster)
        cluster.save('store', 'store.key', 'backups')
    with tempfile.TemporaryDirectory() as folder, Cluster(folder) as cluster:
        rights.make(cluster, programs)


main()
