"""upgrade: the stored cluster goes to this build node by node while programs use it, back, and up again, with the
steps of the manual. Then `cluster upgrade` ends the way back."""
import contextlib
import pathlib

from load import ADDRESSES, Flow
from nodes import KIT, NUMBERS, Cluster, Failed, wait_for
from steps import change_catalogue, compare_catalogues, compare_replicas, old_daemons_refuse, replace


def refuse_push(cluster, number):
    done = cluster.run(number, 'push', 'ensure', 'old.flow', 'shop', '--url', 'http://127.0.0.1:0/')
    if done.returncode == 0 or 'needs level 3' not in done.stderr:
        raise Failed(f'a push was not refused at level 2: {cluster.said}')
    for option in ('--group-mode', 'keyed'), ('--filter', 'a'):
        done = cluster.run(number, 'group', 'ensure', 'old.flow', 'keys', *option)
        if done.returncode == 0 or 'needs level 3' not in done.stderr:
            raise Failed(f'{option} was not refused at level 2: {cluster.said}')


def roll(cluster, flows, name, order, programs):
    for number in order:
        print(f'{name}: node {number}', flush=True)
        replace(cluster, number, programs)
        change_catalogue(cluster, f'{name}-{number}')
        for flow in flows:
            flow.wait_for_progress()
        if name == 'up' and number != order[-1] and cluster.run(number, 'cluster', 'upgrade').returncode == 0:
            raise Failed('the level was raised while a node runs the old release')
        if name == 'up':
            refuse_push(cluster, number)
    compare_catalogues(cluster)
    if name != 'back':  # the old release takes records that only the store has for a difference
        compare_replicas(cluster)


def shorten_wait_for_store(cluster):
    """After a start, uploads wait for five looks at the store. With the usual minute between looks, the next restart
    always comes first: nothing is uploaded, and after `store.max_lag` the cluster is rightly degraded."""
    for number in NUMBERS:
        path = pathlib.Path(cluster.dir(number), 'etc/raftd.conf')
        path.write_text(path.read_text().replace('look_every = "60s"', 'look_every = "1s"'))


def wait_for_store(cluster):
    for number in NUMBERS:
        wait_for(lambda: cluster.json(number, 'store', 'status')['state'] == 'works', lambda: cluster.said)


def run(folder, old, new, check_data):
    """`check_data` is called with the cluster whenever all nodes run the same release."""
    with Cluster(folder, KIT + '/data.tar.xz') as cluster, contextlib.ExitStack() as running:
        shorten_wait_for_store(cluster)
        cluster.start_all(old)
        flows = []
        for arguments in [('old.flow', old, ADDRESSES),
                          ('new.flow', new, cluster.connection_string('shop'), 'default', 'exclusive'),
                          ('games.flow', old, cluster.connection_string('ann'), 'games')]:
            flows.append(Flow(cluster, *arguments))
            running.callback(flows[-1].kill)
        roll(cluster, flows, 'up', (2, 1, 3), new)
        roll(cluster, flows, 'back', (3, 2, 1), old)
        check_data(cluster)
        roll(cluster, flows, 'again', (1, 3, 2), new)
        cluster.must(2, 'cluster', 'upgrade')
        change_catalogue(cluster, 'upgraded')
        for flow in flows:
            flow.wait_for_progress()
        for flow in flows:
            flow.finish()
        cluster.stop_all()
        old_daemons_refuse(cluster, old)
        cluster.start_all(new)
        check_data(cluster)
        compare_replicas(cluster)
        wait_for_store(cluster)
