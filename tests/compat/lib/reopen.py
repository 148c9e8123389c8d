"""reopen: a stored cluster starts under hard conditions, and must still have all its data.

Each condition gets a fresh copy of data.tar.xz:
- One of three nodes is down. The other two must reach the level at which a cluster serves.
- The databases are missing, so each node replays its logs. The logs hold requests, which the
  replay must decide by the rules of their time.
- Two of three nodes are lost, and `cluster recover` continues with the third.
"""
import json
import shutil
from argparse import Namespace
from collections.abc import Callable
from pathlib import Path

import questions
from checks import Check, count, judge
from nodes import KIT, SERVING_LEVEL, Cluster, expect, wait_for


def wait_until_serving(cluster: Cluster, number: int) -> None:
    def level() -> int:
        status = cluster.run(number, '-o', 'json', 'cluster', 'status').stdout
        return int(json.loads(status or '{}').get('level', 0))

    wait_for(lambda: level() >= SERVING_LEVEL, lambda: f'the level does not rise: {cluster.said}')
    expect(level(), SERVING_LEVEL)


def catalogue(cluster: Cluster, number: int) -> dict[str, object]:
    """Return the streams, groups and users, and what each user may do with each stream."""
    def column(key: str, *words: str) -> list[str]:
        return [row[key] for row in cluster.json(number, *words)]

    users = column('name', 'user', 'ls')
    found: dict[str, object] = {'users': cluster.json(number, 'user', 'ls')}
    for name in column('name', 'stream', 'ls', '--all'):
        info = cluster.json(number, 'stream', 'info', name, '--partition', '0')
        found[f'stream {name}'] = info['stream_id'], info['version'], info['spec']
        for group in column('group', 'group', 'ls', name, '--all'):
            info = cluster.json(number, 'group', 'info', name, group, '--partition', '0')
            found[f'group {name} {group}'] = info['version'], info['spec']
        for user in users:
            for verb in 'pub', 'sub':
                done = cluster.run(number, 'auth', 'can-i', verb, f'stream:{name}', '--user', user)
                found[f'{user} {verb} {name}'] = done.returncode, done.stdout
    return found


def checks_of(make_cluster: Callable[[str, str], Cluster], *asked: str) -> tuple[Check, Check]:
    """`asked` names the files of questions that change nothing."""
    archive = KIT + '/data.tar.xz'

    def check_two_nodes_and_replay(folder: str, arguments: Namespace) -> None:
        new = arguments.bin
        with make_cluster(folder + '/two', archive) as cluster:
            for number in 1, 2:
                cluster.begin(number, new, '--timeout', '100ms')
            wait_until_serving(cluster, 2)
            cluster.start(3, new)
            cluster.wait_until_ok()
            stored = catalogue(cluster, 3)
        with make_cluster(folder + '/replay', archive) as cluster:
            databases = list(Path(cluster.folder).glob('node-*/data/*/db'))
            judge(len(databases) >= 6, f'each raftd and logd has a database: {databases}')
            for database in databases:
                shutil.rmtree(database)
            cluster.start_all(new)
            for name in asked:
                count(*questions.ask(cluster, name, new, 2))
            replayed = catalogue(cluster, 3)
        for key in stored | replayed:
            before, after = stored.get(key), replayed.get(key)
            judge(before == after, f'{key} is {after} after a replay, and was {before}')

    def check_recovery_of_one_node(folder: str, arguments: Namespace) -> None:
        with make_cluster(folder, archive) as cluster:
            cluster.begin(2, arguments.bin, '--timeout', '100ms')
            recover = 'cluster', 'recover', '--lost', cluster.others(2)
            wait_for(lambda: cluster.run(2, *recover, '--dry-run').returncode == 0,
                     lambda: cluster.said)
            cluster.must(2, *recover, '--accept-loss')
            wait_until_serving(cluster, 2)
            cluster.must(2, 'stream', 'ensure', 'recovered', '--replicas', '1')
            cluster.must(2, 'pub', 'recovered', 'new')
            expect(cluster.must(2, 'read', 'recovered'), 'new\n')

    return check_two_nodes_and_replay, check_recovery_of_one_node
