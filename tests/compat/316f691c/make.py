#!/usr/bin/python3 -B
"""make: how data.tar.xz was made. Usage: make.py BIN_DIR     (the programs of the release)

Afterwards `check.sh --write BIN_DIR` writes expected/ again. Look at that before you keep it.
"""
import os
import sys
import tempfile
from pathlib import Path

sys.path += [f'{sys.path[0]}/{folder}' for folder in ('../lib', '../../lib', '../../gateways')]
import clients  # noqa: E402
import logins  # noqa: E402
from disks import FIRST_PORT, MACHINE, SIBLINGS, Cluster  # noqa: E402
from kafka_share_client import ACCEPT, REJECT, RELEASE, configure  # noqa: E402
from nodes import expect, wait_for  # noqa: E402
from steps import found  # noqa: E402


def add_disks(cluster: Cluster) -> None:
    """Each further disk has the only replica of a stream."""
    for number in SIBLINGS:
        os.mkdir(cluster.dir(number))
    cluster.start(1, cluster.programs[1], f'--machine={MACHINE}', f'--disk-port={FIRST_PORT}',
                  *cluster.disk_options())
    cluster.wait_until_ok()
    for number in SIBLINGS:
        cluster.ctl(f'stream ensure on-{number} --replicas 1')
        cluster.ctl(f'pub on-{number}', f'only on disk {number}\n')
        cluster.ctl(f'stream move on-{number} --to {number}')


def add_keys(cluster: Cluster) -> None:
    cluster.ctl('stream ensure locks --table')
    cluster.ctl('stream ensure orders')
    cluster.ctl('group ensure orders billing --on-crash count')
    for first in range(0, 3000, 500):
        cluster.ctl('pub orders -K :', ''.join(f'shop{i % 3}.k{i // 6}:order {i}{"." * 1000}\n'
                                               for i in range(first, first + 500)))
        cluster.ctl('get orders shop0.k0')
    cluster.ctl('consume orders -g billing -n 10 --prefetch 1')
    wait_for(lambda: list(Path(cluster.dir(2)).rglob('*.rgk')), lambda: 'there is no summary')


def add_packed(cluster: Cluster, first: int) -> None:
    for partition, codec in enumerate(clients.CODECS):
        clients.produce_packed(cluster, 1, 'clicks', clients.lines(first, 4), codec, partition)


def add_share_groups(cluster: Cluster) -> None:
    """`workers` has a hole and a dead letter."""
    for stream in 'jobs', 'jobs.dead':
        cluster.ctl(f'stream ensure {stream}')
    clients.produce_packed(cluster, 1, 'jobs', clients.lines(0, 16), 'lz4')
    for group in 'workers', 'rolling':
        expect(configure(clients.Connection(1), group, share_auto_offset_reset='earliest',
                         share_record_lock_duration_ms=clients.LOCK_MS,
                         errors_deadletterqueue_topic_name='jobs.dead'), 0)
    clients.do_jobs(cluster, 1, 'rolling', 1)
    with clients.sharing(cluster, 1, 'workers') as worker:
        for job, how in zip(worker.take(4), (ACCEPT, RELEASE, REJECT, ACCEPT)):
            expect(worker.acknowledge(how, job), [])
    wait_for(lambda: cluster.ctl('read jobs.dead'), lambda: 'there is no dead letter')


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, Cluster(folder) as cluster:
        found(cluster, os.path.abspath(sys.argv[1]))
        add_disks(cluster)
        logins.add(cluster)
        cluster.ctl(f'stream ensure clicks --partitions {len(clients.CODECS)} --max-age 0')
        add_packed(cluster, 0)
        add_keys(cluster)
        add_packed(cluster, 4)
        cluster.ctl('stream remove clicks --partition 3 --offsets 2 --yes clicks')
        cluster.kafka_next(1, 2)
        add_share_groups(cluster)
        os.mkdir(folder + '/backups')
        for name in clients.STREAMS:
            cluster.ctl(f'stream backup {name} backups/{name}.tar --all-partitions')
        Path(folder, 'store.key').write_text(cluster.ctl('store key'))
        cluster.ctl('store ship --wait')
        cluster.wait_until_ok()
        cluster.save('--exclude=node-?/run', '--exclude=node-?/log', 'store', 'store.key',
                     'backups', 'node-1/railgun-disk', 'node-1/etc/disks',
                     *(f'node-{number}' for number in SIBLINGS))


main()
