#!/usr/bin/python3 -B
"""make: how data.tar.xz was made. Usage: make.py BIN_DIR     (the programs of the release)

Two minutes later, when the stored timers are due, `check.sh --write BIN_DIR` writes expected/
again. Look at that before you keep it.
"""
import os
import sys
import tempfile
from pathlib import Path

sys.path += [f'{sys.path[0]}/{folder}' for folder in ('../lib', '../../lib', '../../gateways')]
import queues  # noqa: E402
from nodes import expect, wait_for  # noqa: E402
from steps import found  # noqa: E402
from stored import STREAMS  # noqa: E402


def add_streams(cluster: queues.Cluster) -> None:
    """`orders` has a dead letter. `plain` has IDs, but no deduplication."""
    cluster.ctl('stream ensure locks --table')
    cluster.ctl('put locks report ann')
    cluster.ctl('stream ensure payments --dedup optional --set dedup.forever=true')
    cluster.ctl('pub payments paid --key ann --header shop=north --id invoice-1')
    cluster.ctl('stream ensure plain')
    for payload in 'first', 'second':
        cluster.ctl(f'pub plain {payload} --id same')
    cluster.ctl('stream ensure orders --retention acked')
    cluster.ctl('group ensure orders billing --dlq orders.dead --dlq-max-failed 1')
    cluster.ctl('pub orders', ''.join(f'order {number}\n' for number in range(1, 6)))
    cluster.ctl('consume orders -g billing -n 1 --prefetch 1')
    cluster.ctl('consume orders -g billing -n 1 --prefetch 1 --reject')
    wait_for(lambda: cluster.ctl('read orders.dead') == 'order 2\n', lambda: cluster.said)
    cluster.ctl('stream ensure clicks --partitions 4')
    for partition in range(4):
        text = ''.join(f'k{4 * partition + i}:click {4 * partition + i}\n' for i in range(4))
        cluster.kcat(1, '-P', '-t', 'clicks', '-p', str(partition), '-K:', text=text)
    cluster.kafka_next(1, 2)


def add_jobs(cluster: queues.Cluster) -> None:
    """Of the timers, only `soon` becomes due."""
    cluster.ctl('stream ensure jobs')
    cluster.ctl('group ensure jobs workers --priorities strict')
    cluster.ctl('group ensure jobs slow --rate 10/s')
    for payload, priority in ('low', 0), ('high 1', 9), ('middle', 5), ('high 2', 9):
        cluster.must(1, 'pub', 'jobs', payload, '--priority', str(priority))
    expect(cluster.ctl('consume jobs -g workers -n 1 --prefetch 1'), 'high 1\n')
    cluster.ctl('stream ensure alarms --timers')
    cluster.ctl('pub alarms late --timer late --key ann --priority 3 --at 2099-01-01T00:00Z')
    cluster.must(1, 'pub', 'alarms', 'report', '--timer', 'nightly', '--cron', '30 2 * * *',
                 '--zone', 'Europe/Berlin', '--at', '2099-01-01T00:00Z')
    cluster.ctl('pub alarms never --timer cancelled --after 2m')
    cluster.ctl('timer cancel alarms cancelled')
    cluster.must(1, 'pub', 'alarms', 'wake up', '--timer', 'soon', '--after', '2m')


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, queues.Cluster(folder) as cluster:
        found(cluster, os.path.abspath(sys.argv[1]))
        cluster.must(1, 'user', 'add', 'till', '--role', 'read', '--rule', 'deny sub stream:orders',
                     '--rule', 'allow pub exchange:shop')
        add_streams(cluster)
        queues.add(cluster)
        add_jobs(cluster)
        wait_for(lambda: cluster.ctl('read failed-mails'), lambda: 'there is no dead letter')
        os.mkdir(folder + '/backups')
        for order, name in enumerate(STREAMS):
            cluster.ctl(f'stream backup {name} backups/{order:02}-{name}.tar --all-partitions')
        Path(folder, 'store.key').write_text(cluster.ctl('store key'))
        cluster.ctl('store ship --wait')
        cluster.wait_until_ok()
        expect(cluster.ctl('read alarms') + cluster.ctl('read reminders'), '')  # nothing is due yet
        cluster.save('store', 'store.key', 'backups')


main()
