"""upgrade: the stored cluster goes to this build node by node while programs use it, and back.
Then it goes up for good. Before and after that, a site with the other release mirrors it."""
from collections.abc import Callable

import queues
import stored
from gateways import fail_jobs, finish_jobs
from nodes import KIT, NEWEST_LEVEL, NUMBERS, SERVING_LEVEL, Failed, expect, wait_for
from pipeline import Pipeline
from queues import Cluster
from receiver import Receiver
from steps import change_catalogue, compare_catalogues, compare_replicas, old_daemons_refuse
from transactions import replace_in_use


def use(cluster: Cluster, number: int, turn: int) -> None:
    """Use queues, timers and message IDs, and check what all earlier turns have written."""
    other = number % len(NUMBERS) + 1
    queues.use(number, other, f'turn-{turn}')
    cluster.must(number, 'pub', 'turns', str(turn), '--after', '1ms')
    runs = ''.join(f'{each}\n' for each in range(turn + 1))
    wait_for(lambda: cluster.must(other, 'read', 'turns') == runs, lambda: cluster.said)
    for each in range(turn + 1):
        cluster.must(other, 'pub', 'once', str(each), '--key', 'ann', '--id', f'turn-{each}')
    expect(cluster.must(number, 'read', 'once'), runs)


def run(folder: str, built: str, new: str, check_data: Callable[[Cluster, str], None]) -> None:
    """`built` is the folder of the release. `check_data` gets that of the adminctl that asks."""
    old = built + '/bin'

    def roll(name: str, order: tuple[int, ...], programs: str, first_turn: int) -> None:
        for turn, number in enumerate(order, first_turn):
            print(f'{name}: node {number}', flush=True)
            replace_in_use(cluster, number, programs, f'{name}-{number}')
            use(cluster, number, turn)
            pipeline.wait_for_progress()
            if name == 'up' and number != order[-1]:
                change_catalogue(cluster, f'mixed-{number}')
                if 'older version' not in cluster.run(number, 'cluster', 'upgrade').stderr:
                    raise Failed(f'an old node does not prevent the new level: {cluster.said}')
        expect(cluster.level(), SERVING_LEVEL)
        compare_catalogues(cluster)
        check_data(cluster, programs)

    with Cluster(folder, KIT + '/data.tar.xz') as cluster, Receiver() as receiver:
        cluster.start_all(old)
        cluster.ctl('stream ensure turns --timers')
        cluster.ctl('stream ensure once --dedup optional --set dedup.forever=true')
        with Pipeline(cluster, built, receiver) as pipeline:
            roll('up', (2, 1, 3), new, 0)
            fail_jobs(cluster, 1, 'failed')
            roll('back', (3, 2, 1), old, 3)
            finish_jobs(cluster, 'failed')
            pipeline.finish()
        compare_replicas(cluster)
        stored.mirrors.mirror(cluster, new, 'old-to-new')
        cluster.stop_all()
        cluster.start_all(new)
        cluster.must(2, 'cluster', 'upgrade')
        expect(cluster.level(), NEWEST_LEVEL)
        use(cluster, 1, 6)
        stored.mirrors.mirror(cluster, old, 'new-to-old')
        cluster.ctl('store ship --wait')
        cluster.stop_all()
        old_daemons_refuse(cluster, old)
        stored.restores.restore(cluster, new)
