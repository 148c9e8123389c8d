"""upgrade: the stored cluster goes to this build machine by machine while programs use it, and
back. Then it goes up for good. Before and after that, a site with the other release mirrors it."""
import os
from collections.abc import Callable

import clients
import jobs
import logins
from disks import Cluster
from gateways import fail_jobs, finish_jobs
from nodes import KIT, NEWEST_LEVEL, Failed, expect
from pipeline import Pipeline
from receiver import Receiver
from steps import change_catalogue, compare_catalogues, compare_replicas, old_daemons_refuse
from transactions import replace_in_use

LEVEL = 5


def use(cluster: Cluster, number: int, turn: int) -> None:
    """Write what the release has added, and read what all earlier turns have written."""
    codec = clients.CODECS[turn % len(clients.CODECS)]
    clients.produce_packed(cluster, number, 'turns', clients.lines(30 * turn, 30), codec)
    clients.expect_records(cluster, number, 'turns', clients.lines(0, 30 * turn + 30))
    logins.bind_password(cluster, number, 'turns', f'turn-{turn}')
    for each in range(turn + 1):
        expect(cluster.must(number, 'get', 'turns', f'k{30 * each}', '-f', '%k:%p\\n'),
               clients.lines(30 * each, 1))
        expect(logins.nats_admits(number, {'user': f'turn-{each}', 'pass': logins.PASSWORD}), True)
    expect(clients.do_jobs(cluster, number, 'rolling', 1), [(turn + 1, 1)])


def run(folder: str, built: str, new: str, check_data: Callable[[Cluster, str], None]) -> None:
    """`built` is the folder of the release. `check_data` gets that of the adminctl that asks."""
    old = built + '/bin'

    def roll(name: str, order: tuple[int, ...], programs: str, first_turn: int) -> None:
        for turn, number in enumerate(order, first_turn):
            print(f'{name}: machine {number}', flush=True)
            replace_in_use(cluster, number, programs, f'{name}-{number}')
            use(cluster, number, turn)
            pipeline.wait_for_progress()
            if name == 'up' and number != order[-1]:
                change_catalogue(cluster, f'mixed-{number}')
                jobs.are_refused(cluster, new)
                if 'older version' not in cluster.run(number, 'cluster', 'upgrade').stderr:
                    raise Failed(f'an old node does not prevent the new level: {cluster.said}')
        expect(cluster.level(), LEVEL)
        compare_catalogues(cluster)
        check_data(cluster, programs)

    with Cluster(folder, KIT + '/data.tar.xz') as cluster, Receiver() as receiver:
        cluster.start_all(old)
        cluster.ctl('stream ensure turns')
        cluster.ctl('user add turns --role read')
        with Pipeline(cluster, built, receiver) as pipeline:
            roll('up', (2, 1, 3), new, 0)
            if os.environ.get('UPGRADES') == 'last':
                pipeline.finish()
                compare_replicas(cluster)
                return
            fail_jobs(cluster, 1, 'failed')
            roll('back', (3, 2, 1), old, 3)
            finish_jobs(cluster, 'failed')
            pipeline.finish()
        compare_replicas(cluster)
        clients.sites.mirror(cluster, new, 'old-to-new')
        cluster.stop_all()
        cluster.start_all(new)
        cluster.must(2, 'cluster', 'upgrade')
        expect(cluster.level(), NEWEST_LEVEL)
        use(cluster, 1, 6)
        clients.sites.mirror(cluster, old, 'new-to-old')
        cluster.ctl('store ship --wait')
        cluster.stop_all()
        old_daemons_refuse(cluster, old)
        clients.sites.restore(cluster, new)
