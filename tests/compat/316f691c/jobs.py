"""jobs: the release has no timers, priorities, rates or queues. It must not drop them silently."""
import shutil
from pathlib import Path

from disks import Cluster
from nodes import KIT, NUMBERS, Done, Failed, client_port, expect, wait_for
from sites import SITE

STREAMS = {'timed': 'stream set timed timers=true',
           'bound': 'stream set bound bindings=amq.fanout',
           'urgent': 'group ensure urgent workers --priorities strict',
           'slow': 'group ensure slow workers --rate 10/s'}


def expect_refusal(cluster: Cluster, done: Done, words: str) -> None:
    if done.returncode == 0 or words not in done.stderr:
        raise Failed(f'no refusal with "{words}": {cluster.said}')


def are_refused(cluster: Cluster, new: str) -> None:
    """Each node of a mixed cluster refuses them, whichever release it runs."""
    for number in NUMBERS:
        for command in ('stream ensure timed --timers', 'pub turns later --after 1h',
                        'group ensure turns urgent --priorities strict',
                        'group ensure turns slow --rate 10/s'):
            done = cluster.call([new + '/adminctl', '--dir', cluster.dir(number), *command.split()])
            expect_refusal(cluster, done, 'timers' if command.startswith('pub') else 'upgrade')


def are_not_dropped(cluster: Cluster, old: str) -> None:
    """Raise the level. The release then makes no backup of such streams, and no planned switch."""
    adminctl = [old + '/adminctl', '--dir', cluster.dir(1)]
    settings = Path(cluster.dir(1), 'etc/frontd.conf')
    text = settings.read_text()
    for more in '\namqp = { port = 5673; };\n', '':
        settings.write_text(text + more)
        expect("remove 'amqp'" in cluster.run(1, 'doctor').stderr, bool(more))
    cluster.ctl('cluster upgrade')
    token = Path(cluster.folder, 'jobs.token')
    token.touch(0o600)
    token.write_text(cluster.ctl('user add old-site --role read'))
    for name in STREAMS:
        cluster.ctl(f'stream ensure {name}')
        expect(cluster.call([*adminctl, 'stream', 'backup', name, name + '.tar']).returncode, 0)
    shutil.copytree(KIT + '/etc', cluster.dir(SITE) + '/etc')
    cluster.start(SITE, old)
    cluster.must(SITE, 'mirror', 'ensure', 'east', '--streams', ','.join([*STREAMS, 'queue']),
                 '--from', f'railgun://127.0.0.1:{client_port(1)}', '--secret-file', str(token))
    cluster.must(SITE, 'mirror', 'verify', 'east')
    for name, command in STREAMS.items():
        cluster.ctl(command)
        done = cluster.call([*adminctl, 'stream', 'backup', name, 'lacking.tar'])
        expect_refusal(cluster, done, 'use adminctl 0.5.0')
        for words in ['group', 'ls'], ['stream', 'info'], ['read']:
            expect(cluster.call([*adminctl, *words, name]).returncode, 0)

    def states() -> list[str]:
        return [copy['state'] for copy in cluster.json(SITE, 'mirror', 'info', 'east')['copies']]

    wait_for(lambda: states() == ['stopped'] * len(STREAMS), lambda: cluster.said)
    expect('upgrade the site' in cluster.must(SITE, 'mirror', 'info', 'east'), True)
    cluster.ctl('stream freeze timed')
    done = cluster.run(SITE, 'mirror', 'promote', 'east', 'timed', '--timeout', '2s')
    expect_refusal(cluster, done, 'cannot')
    cluster.ctl('stream ensure queue --retention acked --set remove_acked=true --set queue=true')
    wait_for(lambda: "stream 'queue': UNSUPPORTED" in cluster.must(SITE, 'mirror', 'info', 'east'),
             lambda: cluster.said)
    expect(cluster.run(SITE, 'stream', 'info', 'queue').returncode, 3)
