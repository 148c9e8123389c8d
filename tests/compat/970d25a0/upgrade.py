"""upgrade: the stored cluster goes to this build node by node while programs use it, back, and up again, with the
steps of the manual. Then `cluster upgrade` ends the way back."""
import itertools
import tempfile
from collections.abc import Callable

from gateways import Cluster, Nats, fail_jobs, finish_jobs
from nodes import KIT, NEWEST_LEVEL, NUMBERS, Failed, expect
from pipeline import Pipeline
from receiver import URL, Receiver
from steps import change_catalogue, compare_catalogues, compare_replicas, old_daemons_refuse, replace


class Gateways:
    """Writes through one node, and takes the next message through another. Both go on where data.tar.xz has stopped."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.rounds = itertools.count()

    def use(self, number: int) -> None:
        done, other = next(self.rounds), number % len(NUMBERS) + 1
        self.cluster.kcat(number, '-P', '-t', 'clicks', '-K:', '-H', 'page=home', text=f'k{done + 11}:click {done + 11}\n')
        expect(self.cluster.kafka_next(other, 1), f'k{done + 5},page=home,click {done + 5}\n')
        with Nats(number) as writer, Nats(other) as reader:
            expect(writer.json('sales.eu', f'sales {done + 11}')['seq'], done + 11)
            expect(reader.take('sales', 'worker'), f'sales {done + 4}')


def new_settings_are_refused(cluster: Cluster, number: int) -> None:
    """A leader of the release would ignore them."""
    with tempfile.NamedTemporaryFile('w') as headers:
        print('Authorization: x', file=headers, flush=True)
        for command in 'stream ensure early --table', f'push ensure clicks early --url {URL} --headers-file {headers.name}':
            if 'needs level 4' not in cluster.run(number, *command.split()).stderr:
                raise Failed(f'`{command}` is not refused at level 3: {cluster.said}')


def run(folder: str, built: str, new: str, check_data: Callable[[Cluster, str], None]) -> None:
    """`built` is the folder of the release. `check_data` is called whenever all nodes run the same release,
    with the folder of the adminctl that is to ask."""
    old = built + '/bin'

    def roll(name: str, order: tuple[int, ...], programs: str) -> None:
        for number in order:
            print(f'{name}: node {number}', flush=True)
            replace(cluster, number, programs)
            gateways.use(number)
            pipeline.wait_for_progress()
            if name == 'up' and number != order[-1]:
                change_catalogue(cluster, f'mixed-{number}')
                new_settings_are_refused(cluster, number)
                if cluster.run(number, 'cluster', 'upgrade').returncode == 0:
                    raise Failed(f'an upgrade succeeds while a node runs the old release: {cluster.said}')
        expect(cluster.level(), 3)
        compare_catalogues(cluster)
        check_data(cluster, programs)

    with Cluster(folder, KIT + '/data.tar.xz') as cluster, Receiver() as receiver:
        cluster.start_all(old)
        gateways = Gateways(cluster)
        with Pipeline(cluster, built, receiver) as pipeline:
            roll('up', (2, 1, 3), new)
            fail_jobs(cluster, 1, 'failed')
            roll('back', (3, 2, 1), old)
            finish_jobs(cluster, 'failed')
            compare_replicas(cluster)
            roll('again', (1, 3, 2), new)
            cluster.must(2, 'cluster', 'upgrade')
            expect(cluster.level(), NEWEST_LEVEL)
            gateways.use(1)
            pipeline.wait_for_progress()
            pipeline.finish()
        cluster.stop_all()
        old_daemons_refuse(cluster, old)
        cluster.start_all(new)
        check_data(cluster, old)  # from level 5 on, a new adminctl shows the gateways' labels as fields
        compare_replicas(cluster)


def run_alone(folder: str, old: str, new: str) -> None:
    """A node that is alone keeps level 3 for all that the release could do. So does a new node that joins it."""
    with Cluster(folder) as cluster:
        cluster.start(1, old)
        cluster.stop(1)
        cluster.start(1, new)
        fail_jobs(cluster, 1, 'failed')
        cluster.kcat(1, '-P', '-t', 'clicks', text='click\n')
        cluster.ctl('pipe clicks -g copy --mode keyed --to failed.dead -n 1')
        cluster.ctl(f'push ensure clicks shop --url {URL}')
        cluster.start(2, new, '--join', cluster.ctl('cluster token').strip())
        expect(cluster.level(), 3)
        cluster.stop_all()
        cluster.start(1, old)
        cluster.start(2, old)
        finish_jobs(cluster, 'failed')
