"""check: see check.sh, which builds the programs of the release and then runs this."""
from argparse import Namespace
from pathlib import Path

import clients
import jobs
import logins
import questions
import upgrade
from checks import check_configuration, check_program, count, judge, main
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


def check_all_at_once(folder: str, arguments: Namespace) -> None:
    old, new, write = arguments.old + '/bin', arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster:
        check_configuration(cluster, new)
        if not write:
            clients.sites.restore(cluster, new, lambda: logins.check(cluster, SITE))
            clients.sites.restore_backups(cluster, new)
        stored = summaries(cluster)
        cluster.start_all(new)
        check_data(cluster, new, 2, write)
        check_data(cluster, old, 3)
        judge(set() < stored <= summaries(cluster), 'the summaries of keys are not made again')
        expect(clients.do_jobs(cluster, 1, 'workers', 2), [(1, 2), (4, 1)])
        for name in 'after', 'scripts':
            count(*questions.ask(cluster, name, new, 1, write))
        check_program(cluster, arguments, '4 partitions, the last is clicks._p3\n')
        expect(cluster.level(), upgrade.LEVEL)
        if not write:
            jobs.are_not_dropped(cluster, old)
    count(1, 0)


def check_node_by_node(folder: str, arguments: Namespace) -> None:
    upgrade.run(folder, arguments.old, arguments.bin, check_data)
    count(1, 0)


main(Cluster, check_all_at_once, check_node_by_node)
