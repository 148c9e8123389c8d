"""rights: the release's users gain nothing by an upgrade, and doctor names those who lose."""
import json
import shutil

from gateways import Cluster
from nodes import KIT, expect
from sites import SITE

INBOX = '_INBOX.' + 'private' * 4
STREAMS = ('pay', 'pay._p1', 'pay.faq', 'pay-dead')
USERS = {
    'only': ['--rule', 'allow pub stream:pay'],
    'except': ['--role', 'write,read', '--rule', 'deny pub stream:pay'],
    'tree': ['--role', 'write,read', '--rule', 'deny pub stream:pay.#'],
    'elsewhere': ['--role', 'write,read', '--rule', 'deny pub stream:mail.#'],
    'owner': ['--rule', f'allow sub topic:{INBOX}'],
}


def writable(cluster: Cluster, programs: str, tokens: dict[str, str]) -> set[tuple[str, str]]:
    codes = {(user, stream): cluster.call([programs + '/adminctl', 'pub', stream, 'x'],
                                          RAILGUN_SERVER=token).returncode
             for user, token in tokens.items() for stream in STREAMS}
    expect(set(codes.values()), {0, 6})
    return {pair for pair, code in codes.items() if code == 0}


def check(cluster: Cluster, old: str, new: str) -> None:
    print('users and rules', flush=True)
    shutil.copytree(KIT + '/etc', cluster.dir(SITE) + '/etc')
    cluster.start(SITE, old)
    for stream in STREAMS:
        labels = ['--labels', 'nats.dead_letters=true'] if stream == 'pay-dead' else []
        cluster.must(SITE, 'stream', 'ensure', stream, *labels)
    tokens = {user: cluster.must(SITE, 'user', 'add', user, *rights).strip()
              for user, rights in USERS.items()}
    before = writable(cluster, old, tokens)
    doctor = cluster.call([new + '/adminctl', '--dir', cluster.dir(SITE), '-o', 'json', 'doctor'])
    findings = json.loads(doctor.stdout)
    expect(sorted(one['problem'].partition(':')[0] for one in findings if one['check'] == 'rights'),
           ['user except', 'user except', 'user only', 'user tree'])

    cluster.stop(SITE)
    cluster.start(SITE, new)
    after = before - {('except', 'pay._p1'), ('except', 'pay-dead'), ('tree', 'pay-dead')}
    expect(len(before) - len(after), 3)
    expect('user except' in cluster.run(SITE, 'doctor').stderr, True)
    expect(cluster.run(SITE, 'user', 'set', 'only', *USERS['only']).stderr, '')
    expect(writable(cluster, old, tokens), after)

    cluster.must(SITE, 'user', 'add', 'red', '--rule', 'allow pub stream:red-*')
    expect(cluster.json(SITE, 'cluster', 'status')['level'], 5)
    cluster.must(SITE, 'user', 'token', 'add', 'only')
    expect(writable(cluster, old, tokens), after)
    cluster.must(SITE, 'user', 'set', 'only', *USERS['only'])
    expect('gains all partitions' in cluster.said, True)
    expect(writable(cluster, old, tokens), after | {('only', 'pay._p1'), ('only', 'pay-dead')})
    cluster.stop(SITE)
    shutil.rmtree(cluster.dir(SITE))
