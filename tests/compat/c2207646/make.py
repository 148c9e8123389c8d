#!/usr/bin/env python3
"""make: how data.tar.xz was made. Usage: make.py BIN_DIR     (the programs of the release)

Afterwards `check.sh --write BIN_DIR` writes expected/ anew. Look at what it wrote before you keep it.
"""
import glob
import os
import sys
import tempfile

sys.path.append(os.path.dirname(os.path.abspath(__file__)) + '/../lib')
from nodes import NUMBERS, STORE, Cluster, wait_for  # noqa: E402


def lines(word, count, padding=0):
    return ''.join(f'{word} {i}{"." * padding}\n' for i in range(1, count + 1))


def add_streams(cluster):
    def ctl(command, text=''):
        return cluster.must(1, *command.split(), text=text)

    ctl('stream ensure orders --dedup optional --dedup-forever true --description replicated')
    ctl('pub orders --id order-{n} -H shop=north -k key', lines('order', 300))
    ctl('consume orders -g shop -n 100 --prefetch 1')
    ctl('consume orders -g owner --mode exclusive -n 10 --prefetch 1')
    ctl('consume orders -g paused -n 5 --prefetch 1')
    ctl('group pause orders paused')
    ctl('group ensure orders dying --dlq orders.dead --dlq-max-failed 3')
    ctl('consume orders -g dying -n 4 --prefetch 1 --reject --reason spoilt')
    ctl('stream ensure single --replicas 1')
    ctl('pub single', lines('alone', 20))
    ctl('stream ensure trimmed --max-records 100')
    ctl('pub trimmed', lines('record', 1000))
    ctl('stream ensure fenced --fence writer-7')
    ctl('pub fenced --fence writer-7', 'behind the fence\n')
    ctl('stream ensure deleted --delete-grace 36500d')
    ctl('pub deleted', lines('deleted', 20))
    ctl('stream delete deleted --yes deleted')
    ctl('stream ensure gone')
    ctl('stream delete gone --now --yes gone')
    ctl('-N games stream ensure orders')
    ctl('-N games pub orders', lines('move', 50))
    ctl('-N games consume orders -g players -n 20 --prefetch 1')
    ctl('-N games es ensure chat --max-topics 100')
    ctl('quota set games --streams 2 --groups 50 --bytes 1G')


def add_users(cluster):
    os.mkdir(cluster.folder + '/users')
    for name, words in {
        'shop': ['--role', 'write,consume'],
        'till': ['--rule', 'allow sub stream:orders'],
        'ann': ['--role', 'admin,write,consume', '-N', 'games'],
        'left': ['--role', 'read'],
    }.items():
        printed = cluster.must(1, 'user', 'add', name, *words)
        with open(f'{cluster.folder}/users/{name}', 'w') as file:
            print(*[word for word in printed.split() if word.startswith('railgun://')], file=file)
    cluster.must(1, 'user', 'delete', 'left', '--yes', 'left')


def chunks(cluster, number):
    return set(glob.glob(cluster.dir(number) + '/data/logd/chunks/**/*.*', recursive=True))


def size(paths):
    return sum(os.path.getsize(path) for path in paths if os.path.exists(path))


def add_history(cluster, programs):
    """The older records of `archive` are only in the store. Those of `logs` are in chunks and in the journal."""
    cluster.must(1, 'store', 'set', STORE)
    cluster.must(1, 'stream', 'ensure', 'archive')
    cluster.must(1, 'pub', 'archive', text=lines('archived', 6000, 1000))
    cluster.must(1, 'consume', 'archive', '-g', 'slow', '-n', '10', '--prefetch', '1')
    cluster.must(1, 'store', 'ship', '--wait')
    cluster.must(1, 'pub', 'archive', 'the newest record stays on the disks')
    cluster.must(1, 'store', 'ship', '--wait')
    wait_for(lambda: all(size(chunks(cluster, number)) < 8000 for number in NUMBERS), lambda: 'the chunks stay')
    cluster.stop_all()
    del os.environ['RAILGUN_LOGD_HISTORY_LOCAL']
    cluster.start_all(programs)
    before = {number: chunks(cluster, number) for number in NUMBERS}
    cluster.must(1, 'stream', 'ensure', 'logs')
    cluster.must(1, 'pub', 'logs', text=lines('logged', 6000, 1000))
    wait_for(lambda: all(chunks(cluster, number) - before[number] for number in NUMBERS), lambda: 'no chunks')


def main():
    programs = os.path.abspath(sys.argv[1])
    os.environ['RAILGUN_LOGD_HISTORY_LOCAL'] = '1'
    with tempfile.TemporaryDirectory() as folder, Cluster(folder) as cluster:
        cluster.start(1, programs)
        cluster.must(1, 'stream', 'ensure', 'early')
        cluster.must(1, 'pub', 'early', text=lines('before the cluster', 50))
        token = cluster.must(1, 'cluster', 'token', '--uses', '2').strip()
        for number in NUMBERS[1:]:
            cluster.start(number, programs, '--join', token)
        cluster.wait_until_ok()
        add_history(cluster, programs)
        add_streams(cluster)
        add_users(cluster)
        wait_for(lambda: cluster.must(1, 'stream', 'verify', 'early').count(' ok') == len(NUMBERS), lambda: cluster.said)
        cluster.save('store', 'users')


main()
