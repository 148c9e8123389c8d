"""clients: what programs for Kafka have made in the stored cluster, and must still find."""
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from urllib.request import ProxyHandler, build_opener
from uuid import UUID

from gateways import Cluster, kafka_port
from kafka_share_client import ACCEPT, Worker
from kafka_wire_test import Client
from nodes import PATIENCE, expect
from sites import Sites

CODECS = ('gzip', 'snappy', 'lz4', 'zstd')  # one for each partition of `clicks`
STREAMS = ('orders', 'clicks', 'jobs', 'jobs.dead', 'on-4', 'on-5', '__group_settings')
LOCK_MS = 3_000_000


class Connection(Client):
    def __init__(self, number: int) -> None:
        self.socket = socket.create_connection(('127.0.0.1', kafka_port(number)), PATIENCE)
        self.input = self.socket.makefile('rb')


def lines(first: int, count: int) -> str:
    """Keys and values, each of which is large enough to stay packed."""
    return ''.join(f'k{i}:{Random(i).randbytes(2500).hex() * 2}\n'
                   for i in range(first, first + count))


def count_packed(cluster: Cluster) -> int:
    total = 0
    for file in Path(cluster.folder).glob('node-*/run/logd-0.http'):
        url = f'http://{file.read_text().strip()}/metrics'
        with build_opener(ProxyHandler({})).open(url, timeout=PATIENCE) as metrics:
            total += sum(int(line.split()[1]) for line in metrics
                         if line.startswith(b'railgun_packed_batches_total '))
    return total


def produce_packed(cluster: Cluster, number: int, topic: str, text: str, codec: str,
                   partition: int = 0) -> None:
    before = count_packed(cluster)
    cluster.kcat(number, '-P', '-t', topic, '-p', str(partition), '-K:', '-z', codec, text=text)
    expect(count_packed(cluster) > before, True)


def expect_records(cluster: Cluster, number: int, topic: str, text: str,
                   partition: int = 0) -> None:
    found = cluster.kcat(number, '-Ce', '-t', topic, '-p', str(partition), '-K:',
                         '-Xcheck.crcs=true')
    expect((topic, partition, found == text), (topic, partition, True))


def expect_clicks(cluster: Cluster, number: int) -> None:
    for partition in range(len(CODECS)):  # the last one has lost a record from within a batch
        text = lines(0, 1) + lines(2, 6) if partition == 3 else lines(0, 8)
        expect_records(cluster, number, 'clicks', text, partition)


@contextmanager
def sharing(cluster: Cluster, number: int, group: str) -> Iterator[Worker]:
    worker = Worker(Connection(number), group)
    worker.topic = UUID(cluster.json(number, 'stream', 'info', 'jobs')['stream_id']).bytes
    worker.partitions = [0]
    yield worker
    worker.crash()  # closes the connection


def do_jobs(cluster: Cluster, number: int, group: str, count: int) -> list[tuple[int, int]]:
    """Returns the offsets and delivery counts of a share group's next records."""
    with sharing(cluster, number, group) as worker:
        jobs = worker.take(count)
        expect(worker.records[-1].key, b'k%d' % jobs[-1][1])
        expect(worker.lock_ms, LOCK_MS)
        expect(worker.acknowledge(ACCEPT, *jobs), [])
    return [job[1:] for job in jobs]


def expect_copy(cluster: Cluster, number: int) -> None:
    expect_clicks(cluster, number)
    expect(do_jobs(cluster, number, 'workers', 1)[0][0], 1)
    expect(cluster.kafka_next(number, 1)[:3], 'k2,')


sites = Sites(STREAMS, expect_copy)
