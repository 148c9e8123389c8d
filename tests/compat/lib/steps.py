"""steps: what the upgrades from all releases do and check."""
import shutil

from nodes import KIT, NUMBERS, STORE, Cluster, Failed


def found(cluster: Cluster, programs: str) -> None:
    """Start a new cluster with an object store."""
    cluster.start(1, programs)
    token = cluster.must(1, 'cluster', 'token', '--uses', '2').strip()
    for number in NUMBERS[1:]:
        cluster.start(number, programs, '--join', token)
    cluster.wait_until_ok()
    cluster.must(1, 'store', 'set', STORE)


def replace(cluster: Cluster, number: int, programs: str) -> None:
    cluster.must(number, 'node', 'drain', *cluster.to_drain(number))
    cluster.stop(number)
    cluster.start(number, programs)
    cluster.must(number, 'node', 'undrain', *cluster.to_drain(number))
    cluster.wait_until_ok()


def change_catalogue(cluster: Cluster, name: str) -> None:
    """What is made through one node can be used at once on the next one, whichever releases they run."""
    for number in NUMBERS:
        stream, other = f'{name}.{number}', number % len(NUMBERS) + 1
        cluster.must(number, 'stream', 'ensure', stream, '--max-records', '1')
        cluster.must(other, 'stream', 'set', stream, 'max_records=10')
        cluster.must(other, 'group', 'ensure', stream, 'readers')
        cluster.must(number, 'pub', stream, text='one\ntwo\n')
        if cluster.must(other, 'consume', stream, '-g', 'readers', '-n', '2', '--idle', '30s') != 'one\ntwo\n':
            raise Failed(cluster.said)
    cluster.must(1, 'stream', 'delete', f'{name}.2', '--now', '--yes', f'{name}.2')
    cluster.must(2, 'user', 'add', name, '--role', 'read')
    cluster.must(3, 'user', 'delete', name, '--yes', name)


def compare_catalogues(cluster: Cluster) -> None:
    names = [sorted(stream['name'] for stream in cluster.json(number, 'stream', 'ls')) for number in NUMBERS]
    if any(other != names[0] for other in names):
        raise Failed(f'the nodes list different streams: {names}')


def compare_replicas(cluster: Cluster) -> None:
    done = cluster.run(1, 'stream', 'verify', '--all')
    if done.returncode != 0:
        raise Failed(f'stream verify: {[line for line in done.stdout.splitlines() if " ok " not in line]} {done.stderr}')


def old_daemons_refuse(cluster: Cluster, old: str) -> None:
    """Each gets a copy, so that the cluster can go on."""
    for number in NUMBERS:
        copy = f'{cluster.folder}/copy-{number}'
        shutil.copytree(cluster.dir(number) + '/data', copy + '/data')
        shutil.copytree(KIT + '/etc', copy + '/etc')
        for daemon in 'raftd', 'logd':
            done = cluster.call(['timeout', '20', f'{old}/{daemon}', '--config', f'{copy}/etc/{daemon}.conf'])
            if done.returncode in (0, 124) or 'of an unknown version' not in done.stderr:
                raise Failed(f'the old {daemon} does not refuse the data of node {number}: {cluster.said}')
