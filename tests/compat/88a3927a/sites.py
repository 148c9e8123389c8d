"""sites: a second site of one node, which gets the stored streams from backups, from the store, or by a mirror."""
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

import clients
import questions
from checks import count
from gateways import Cluster, Nats
from nodes import KIT, STORE, client_port, expect, wait_for

SITE = 11  # a node number whose ports are free
STREAMS = ('prices', 'orders', 'recent', 'full', 'clicks', 'paid', 'sales')


def produce_large(cluster: Cluster, number: int, topic: str) -> None:
    """From level 5 on, these batches stay packed."""
    for codec in 'gzip', 'snappy', 'lz4', 'zstd':
        text = ''.join(f'{Random(at).randbytes(2500).hex() * 2}\n' for at in range(4))
        cluster.kcat(number, '-P', '-t', topic, '-z', codec, text=text)


@contextmanager
def site(cluster: Cluster, programs: str, what: str) -> Iterator[None]:
    """In the end, the site must have the records, settings and positions of the stored cluster."""
    print(what, flush=True)
    shutil.copytree(KIT + '/etc', cluster.dir(SITE) + '/etc')
    cluster.start(SITE, programs)
    yield
    count(*questions.ask(cluster, 'records', programs, SITE))
    clients.expect_settings(SITE)
    expect_positions(cluster, SITE)
    cluster.stop(SITE)
    shutil.rmtree(cluster.dir(SITE))


def expect_positions(cluster: Cluster, number: int) -> None:
    """The groups go on where they were, and pass over removed records."""
    expect(cluster.must(number, *'consume orders -g billing -n 3 --prefetch 1 -f %o,'.split()), '11,1501,1503,')
    expect(cluster.kafka_next(number, 1), 'k0,,click 6\n')
    with Nats(number) as nats:
        expect(nats.take('sales', 'worker'), 'sale 3')


def restore(cluster: Cluster, programs: str) -> None:
    with site(cluster, programs, 'restore from the store'):
        cluster.must(SITE, 'restore', '--from', STORE, '--key', 'store.key')


def restore_backups(cluster: Cluster, programs: str) -> None:
    with site(cluster, programs, 'restore of backups'):
        for file in sorted(Path(cluster.folder, 'backups').iterdir()):
            cluster.must(SITE, 'stream', 'restore', str(file))


def mirror(cluster: Cluster, programs: str, name: str) -> None:
    """Make a planned switch to a site with these programs. Afterwards, the cluster takes its streams back."""
    token = Path(cluster.folder, name + '.token')
    token.touch(0o600)
    token.write_text(cluster.ctl(f'user add {name} --role read'))
    streams = ','.join([*STREAMS, name])
    with site(cluster, programs, f'mirror {name}'):
        cluster.must(SITE, 'mirror', 'ensure', 'east', '--from', f'railgun://127.0.0.1:{client_port(1)}',
                     '--secret-file', str(token), '--streams', streams)
        cluster.kcat(1, '-P', '-t', name, '-z', 'gzip', text=f'{"fresh" * 50}\n' * 20)
        produce_large(cluster, 1, name)
        wait_for(lambda: cluster.run(SITE, 'read', name).stdout == cluster.ctl(f'read {name}'), lambda: cluster.said)
        cluster.ctl(f'stream remove {name} --offsets 5-7 --yes {name}')
        cluster.ctl(f'stream remove {name} --offsets 22 --yes {name}')
        cluster.ctl(f'stream freeze {streams}')
        cluster.must(SITE, 'mirror', 'promote', 'east')
        expect(cluster.must(SITE, 'read', name, '-f', '%o,%t,%p'), cluster.ctl(f'read {name} -f %o,%t,%p'))
    cluster.ctl(f'stream freeze --undo {streams}')
