"""check: see check.sh."""
import subprocess
from argparse import Namespace
from pathlib import Path

import clients
import logins
import questions
import reopen
from checks import check_configuration, count, judge, main
from disks import Cluster
from nodes import KIT, LAST_RELEASE, LIB, SERVING_LEVEL, expect, wait_for
from pipeline import Pipeline
from receiver import Receiver
from sites import SITE
from steps import compare_replicas, replace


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
        expect(cluster.level(), SERVING_LEVEL)


def raise_level(cluster: Cluster, pipeline: Pipeline) -> None:
    """Only node 2 is upgraded. It waits for the command, unless it wins an election first."""
    def is_raised() -> bool:
        status = cluster.run(1, '-o', 'json', 'cluster', 'status').stdout
        return f'"level": {SERVING_LEVEL}' in status

    wait_for(lambda: is_raised() or 'old_level' in cluster.run(2, '-o', 'json', 'status').stdout,
             lambda: f'the upgraded node does not say why it waits: {cluster.said}')
    pipeline.wait_for_progress()
    wait_for(lambda: is_raised() or 'raised to 6' in cluster.run(2, 'cluster', 'upgrade').stderr,
             lambda: cluster.said)
    wait_for(is_raised, lambda: cluster.said)


def check_upgrade_from_this_level(folder: str, arguments: Namespace) -> None:
    """The last release runs at level 5. Its cluster is upgraded under load, and goes back."""
    new, old = arguments.bin, LAST_RELEASE + '/bin'
    subprocess.run([LIB + '/build.sh', Path(LAST_RELEASE).name], check=True)
    with Cluster(folder, KIT + '/data.tar.xz') as cluster, Receiver() as receiver:
        cluster.start_all(old)
        expect(cluster.level(), 5)
        with Pipeline(cluster, LAST_RELEASE, receiver) as pipeline:
            cluster.must(2, 'node', 'drain', '2')
            cluster.stop(2)
            cluster.begin(2, new, '--timeout', '100ms')
            raise_level(cluster, pipeline)
            cluster.must(1, 'node', 'undrain', '2')
            cluster.wait_until_ok()
            for number, programs in (3, new), (1, new), (2, old), (1, old), (3, old):
                replace(cluster, number, programs)
                pipeline.wait_for_progress()
            pipeline.finish()
        expect(cluster.level(), SERVING_LEVEL)
        count(*questions.ask(cluster, 'records', old))
        compare_replicas(cluster)


main(check_stored_data, check_upgrade_from_this_level,
     *reopen.checks_of(Cluster, 'records', 'data'))
