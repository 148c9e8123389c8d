"""upgrade: the stored cluster goes to this build node by node while programs use it, and back. Then it goes up for
good. Before and after that, a site with the other release mirrors it."""
from collections.abc import Callable

import clients
import questions
from checks import count
from copies import sites
from gateways import Cluster, fail_jobs, finish_jobs
from nodes import KIT, NEWEST_LEVEL, Failed, expect
from pipeline import Pipeline
from receiver import Receiver
from sites import produce_large
from steps import change_catalogue, compare_catalogues, compare_replicas, old_daemons_refuse
from transactions import replace_in_use

LEVEL = 4


def run(folder: str, built: str, new: str, check_data: Callable[[Cluster, str], None]) -> None:
    """`built` is the folder of the release. `check_data` gets the folder of the adminctl that is to ask."""
    old = built + '/bin'

    def roll(name: str, order: tuple[int, ...], programs: str) -> None:
        for number in order:
            print(f'{name}: node {number}', flush=True)
            replace_in_use(cluster, number, programs, f'{name}-{number}')
            clients.expect_settings(number)
            pipeline.wait_for_progress()
            if name == 'up' and number != order[-1]:
                change_catalogue(cluster, f'mixed-{number}')
                early = cluster.run(number, 'group', 'ensure', 'clicks', 'early', '--on-crash', 'count')
                if 'needs level 5' not in early.stderr:  # a leader of the release would ignore it
                    raise Failed(f'--on-crash is not refused at level 4: {cluster.said}')
                if 'needs level 5' not in cluster.run(number, 'user', 'add', 'red', '--rule=allow pub txn:a').stderr:
                    raise Failed(f'a new rule does not ask for the upgrade: {cluster.said}')
                if 'needs level 5' not in cluster.run(number, 'cluster', 'set', 'copy_rate=1G').stderr:
                    raise Failed(f'copy_rate is not refused at level 4: {cluster.said}')
                if cluster.run(number, 'cluster', 'upgrade').returncode == 0:
                    raise Failed(f'an upgrade succeeds while a node runs the old release: {cluster.said}')
        expect(cluster.level(), LEVEL)
        compare_catalogues(cluster)
        check_data(cluster, programs)

    with Cluster(folder, KIT + '/data.tar.xz') as cluster, Receiver() as receiver:
        cluster.start_all(old)
        with Pipeline(cluster, built, receiver) as pipeline:
            roll('up', (2, 1, 3), new)
            fail_jobs(cluster, 1, 'failed')
            produce_large(cluster, 1, 'large')
            large = cluster.ctl('read large')
            roll('back', (3, 2, 1), old)
            expect(cluster.ctl('read large'), large)
            finish_jobs(cluster, 'failed')
            pipeline.finish()
        compare_replicas(cluster)
        sites.mirror(cluster, new, 'old-to-new')
        cluster.stop_all()
        cluster.start_all(new)
        cluster.must(2, 'cluster', 'upgrade')
        expect(cluster.level(), NEWEST_LEVEL)
        for stream in 'clicks', 'sales':  # so that the new level writes their settings
            cluster.ctl(f'stream set {stream} labels=owner=ann')
        sites.mirror(cluster, old, 'new-to-old')
        count(*questions.ask(cluster, 'records', old))
        clients.expect_settings(1)
        compare_replicas(cluster)
        cluster.ctl('store ship --wait')
        cluster.stop_all()
        old_daemons_refuse(cluster, old)
        sites.restore(cluster, new)
