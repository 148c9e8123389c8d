"""check: see check.sh."""
from argparse import Namespace
from pathlib import Path

import clients
import logins
import questions
from checks import check_configuration, count, judge, main
from disks import Cluster
from nodes import KIT, expect
from sites import SITE


def check_data(cluster: Cluster, programs: str, number: int = 1, write: bool = False) -> None:
    for name in 'records', 'data':
        count(*questions.ask(cluster, name, programs, number, write))
    clients.expect_clicks(cluster, number)
    logins.check(cluster, number)
    cluster.expect_siblings()


def summaries(cluster: Cluster) -> set[tuple[str, int]]:
    return {(file.name, file.stat().st_mtime_ns) for file in Path(cluster.dir(2)).rglob('*.rgk')}


def check_stored_data(folder: str, arguments: Namespace) -> None:
    new, write = arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster:
        check_configuration(cluster, new)
        if not write:
            clients.sites.restore(cluster, new, lambda: logins.check(cluster, SITE))
            clients.sites.restore_backups(cluster, new)
        stored = summaries(cluster)
        cluster.start_all(new)
        check_data(cluster, new, 2, write)
        judge(set() < stored <= summaries(cluster), 'the summaries of keys are not made again')
        expect(clients.do_jobs(cluster, 1, 'workers', 2), [(1, 2), (4, 1)])
        count(*questions.ask(cluster, 'after', new, 1, write))
        expect(cluster.level(), 5)


main(check_stored_data)
