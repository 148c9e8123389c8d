"""rights: users that the release has stored gain nothing by an upgrade, and their `deny` rules
also cover partitions and dead letters. users.tar.xz has a lone node with them."""
import shutil
import subprocess
from pathlib import Path

from gateways import Cluster
from nodes import KIT, expect
from sites import SITE

STREAMS = ('pay', 'pay._p1', 'pay.faq', 'pay-dead')
USERS = {
    'only': ['--rule', 'allow pub stream:pay'],
    'except': ['--role', 'write,read', '--rule', 'deny pub stream:pay'],
    'tree': ['--role', 'write,read', '--rule', 'deny pub stream:pay.#'],
    'elsewhere': ['--role', 'write,read', '--rule', 'deny pub stream:mail.#'],
}
WRITABLE = {('only', 'pay'), ('except', 'pay.faq'), *(('elsewhere', name) for name in STREAMS)}


def start(cluster: Cluster, programs: str) -> None:
    shutil.copytree(KIT + '/etc', cluster.dir(SITE) + '/etc')
    cluster.start(SITE, programs)


def make(cluster: Cluster, old: str) -> None:
    start(cluster, old)
    for stream in STREAMS:
        labels = ['--labels', 'nats.dead_letters=true'] if stream == 'pay-dead' else []
        cluster.must(SITE, 'stream', 'ensure', stream, *labels)
    Path(cluster.folder, 'users').mkdir()
    for user, rights in USERS.items():
        Path(cluster.folder, 'users', user).write_text(
            cluster.must(SITE, 'user', 'add', user, *rights))
    cluster.stop(SITE)
    subprocess.run(['tar', '--sparse', '--owner=0', '--group=0', '--numeric-owner', '-cJf',
                    KIT + '/users.tar.xz', '-C', cluster.folder, 'users', f'node-{SITE}/data'],
                   check=True)


def writable(cluster: Cluster, programs: str) -> set[tuple[str, str]]:
    codes = {(user, stream): cluster.call([programs + '/adminctl', 'pub', stream, 'x'],
                                          RAILGUN_SERVER=cluster.connection_string(user)).returncode
             for user in USERS for stream in STREAMS}
    expect(set(codes.values()), {0, 6})
    return {pair for pair, code in codes.items() if code == 0}


def check(cluster: Cluster, new: str) -> None:
    print('users and rules', flush=True)
    subprocess.run(['tar', '--no-same-owner', '-mxJf', KIT + '/users.tar.xz', '-C', cluster.folder],
                   check=True)
    start(cluster, new)
    expect(writable(cluster, new), WRITABLE)
    cluster.must(SITE, 'cluster', 'upgrade')
    cluster.must(SITE, 'user', 'token', 'add', 'only')
    expect(writable(cluster, new), WRITABLE)
    cluster.must(SITE, 'user', 'set', 'only', *USERS['only'])
    expect(writable(cluster, new), WRITABLE | {('only', 'pay._p1'), ('only', 'pay-dead')})
    cluster.stop(SITE)
    shutil.rmtree(cluster.dir(SITE))
