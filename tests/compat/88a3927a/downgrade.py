"""downgrade: doctor names the streams that the release would trim, and its advice saves them."""
import re
import shutil

from gateways import Cluster
from nodes import KIT, expect, wait_for
from sites import SITE

STREAMS = {
    'raised': '--table --max-records 5',
    'ignored': '--table --max-records 5',
    'roomy': '--table --max-records 50 --max-bytes 1M',
    'sized': '--table --max-bytes 100B',
}


def check(cluster: Cluster, old: str, new: str) -> None:
    def ctl(line: str) -> str:
        return cluster.must(SITE, *line.split())

    def restart(programs: str) -> None:
        cluster.stop(SITE)
        cluster.start(SITE, programs)

    def named() -> list[str]:
        return re.findall(r"going back .* stream '(\w+)'", cluster.run(SITE, 'doctor').stderr)

    print('going back', flush=True)
    shutil.copytree(KIT + '/etc', cluster.dir(SITE) + '/etc')
    cluster.start(SITE, old)
    restart(new)
    for name, settings in STREAMS.items():
        ctl(f'stream ensure {name} {settings}')
        ctl(f'put {name} live kept')
        for key in range(6):
            ctl(f'put {name} {key} x')
            ctl(f'del {name} {key}')
    expect(named(), ['ignored', 'raised', 'sized'])
    expect('max_records to at least 7' in cluster.said, True)
    ctl('stream set raised max_records=7')
    ctl('stream set sized max_bytes=0')
    expect(named(), ['ignored'])
    restart(old)
    wait_for(lambda: cluster.run(SITE, 'get', 'ignored', 'live').returncode == 3,
             lambda: f'the warning was needless: {cluster.said}')
    for name in 'raised', 'roomy', 'sized':
        expect(ctl(f'get {name} live').strip(), 'kept')
    cluster.stop(SITE)
    shutil.rmtree(cluster.dir(SITE))
