"""check: see check.sh."""
from argparse import Namespace

import clients
import questions
import reopen
import rights
from checks import check_configuration, count, judge, main
from copies import expect_positions, sites
from gateways import Cluster
from nodes import KIT, PATIENCE, expect, wait_for
from transactions import begin, committed


def check_data(cluster: Cluster, programs: str, number: int, write: bool = False) -> None:
    for name in 'records', 'data':
        count(*questions.ask(cluster, name, programs, number, write))
    clients.expect_settings(number)
    expect(committed(cluster, number, 'paid', 2), ['first', 'second'])


def check_unfinished(cluster: Cluster) -> None:
    begin(2, 'undecided', 'next').commit_transaction(PATIENCE)
    expect(committed(cluster, 3, 'undecided', 1), ['next'])
    wait_for(lambda: cluster.run(1, 'put', 'locks', 'report', 'bob', '--if-offset', '0').returncode == 0,
             lambda: f'the stored lease does not end: {cluster.said}')


def check_limits(cluster: Cluster) -> None:
    judge('QUOTA' in cluster.run(1, 'pub', 'full', '.' * 2000).stderr, f'a full stream refuses: {cluster.said}')
    recent = cluster.json(1, 'stream', 'info', 'recent')
    judge(recent['first_offset'] == 74, f'the upgrade removes nothing from a stream at its limit: {recent}')
    end = recent['next_offset']
    cluster.ctl('pub recent', f'{"." * 1000}\n' * 30)
    wait_for(lambda: cluster.json(1, 'stream', 'info', 'recent')['first_offset'] >= end,
             lambda: f'max_bytes does not remove the stored records: {cluster.said}')


def check_stored_data(folder: str, arguments: Namespace) -> None:
    new, write = arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster:
        check_configuration(cluster, new)
        if not write:
            sites.restore(cluster, new)
            sites.restore_backups(cluster, new)
            rights.check(cluster, new)
        cluster.start_all(new)
        check_data(cluster, new, 2, write)
        expect_positions(cluster, 1)
        count(*questions.ask(cluster, 'after', new, 1, write))
        check_unfinished(cluster)
        if not write:
            check_limits(cluster)


main(check_stored_data, *reopen.checks_of(Cluster, 'records', 'data'))
