"""sites: a second site of one node, which gets the stored streams from backups, from the store, or by a mirror."""
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

import questions
from checks import count
from gateways import Cluster
from nodes import KIT, STORE, client_port, expect, wait_for

SITE = 11  # a node number whose ports are free


def produce_large(cluster: Cluster, number: int, topic: str) -> None:
    """From level 5 on, these batches stay packed."""
    for codec in 'gzip', 'snappy', 'lz4', 'zstd':
        text = ''.join(f'{Random(at).randbytes(2500).hex() * 2}\n' for at in range(4))
        cluster.kcat(number, '-P', '-t', topic, '-z', codec, text=text)


class Sites:
    """`expect_state` checks the settings and positions on a node."""

    def __init__(self, streams: tuple[str, ...] = (),
                 expect_state: Callable[[Cluster, int], None] = lambda *_: None) -> None:
        self.streams, self.expect_state = streams, expect_state

    @contextmanager
    def site(self, cluster: Cluster, programs: str, what: str) -> Iterator[None]:
        """In the end, the site must have the stored records, settings and positions."""
        print(what, flush=True)
        shutil.copytree(KIT + '/etc', cluster.dir(SITE) + '/etc')
        cluster.start(SITE, programs)
        yield
        count(*questions.ask(cluster, 'records', programs, SITE))
        self.expect_state(cluster, SITE)
        cluster.stop(SITE)
        shutil.rmtree(cluster.dir(SITE))

    def restore(self, cluster: Cluster, programs: str,
                check_users: Callable[[], None] = lambda: None) -> None:
        with self.site(cluster, programs, 'restore from the store'):
            cluster.must(SITE, 'restore', '--from', STORE, '--key', 'store.key')
            cluster.must(SITE, 'cluster', 'resume')  # a drill does not take the store over
            check_users()

    def restore_backups(self, cluster: Cluster, programs: str) -> None:
        with self.site(cluster, programs, 'restore of backups'):
            for file in sorted(Path(cluster.folder, 'backups').iterdir()):
                cluster.must(SITE, 'stream', 'restore', str(file))

    def mirror(self, cluster: Cluster, programs: str, name: str) -> None:
        """Make a planned switch to a site with these programs, and then thaw the streams."""
        token = Path(cluster.folder, name + '.token')
        token.touch(0o600)
        token.write_text(cluster.ctl(f'user add {name} --role read'))
        streams = ','.join([*self.streams, name])
        with self.site(cluster, programs, f'mirror {name}'):
            cluster.must(SITE, 'mirror', 'ensure', 'east',
                         '--from', f'railgun://127.0.0.1:{client_port(1)}',
                         '--secret-file', str(token), '--streams', streams)
            cluster.kcat(1, '-P', '-t', name, '-z', 'gzip', text=f'{"fresh" * 50}\n' * 20)
            produce_large(cluster, 1, name)
            wait_for(lambda: cluster.run(SITE, 'read', name).stdout == cluster.ctl(f'read {name}'),
                     lambda: cluster.said)
            cluster.ctl(f'stream remove {name} --offsets 5-7 --yes {name}')
            cluster.ctl(f'stream remove {name} --offsets 22 --yes {name}')
            cluster.ctl(f'stream freeze {streams}')
            cluster.must(SITE, 'mirror', 'promote', 'east')
            expect(cluster.must(SITE, 'read', name, '-f', '%o,%t,%p'),
                   cluster.ctl(f'read {name} -f %o,%t,%p'))
        cluster.ctl(f'stream freeze --undo {streams}')
