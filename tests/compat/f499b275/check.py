"""check: see check.sh, which builds the programs of the release and then runs this."""
import os
import shutil
from argparse import Namespace
from pathlib import Path

import questions
import reopen
import stored
import upgrade
from checks import check_configuration, count, judge, main
from nodes import ADDRESSES, KIT, LAST_RELEASE, SERVING_LEVEL, client_port, expect
from queues import Cluster
from sites import SITE


def check_data(cluster: Cluster, programs: str, number: int = 1, write: bool = False) -> None:
    for name in 'records', 'data':
        count(*questions.ask(cluster, name, programs, number, write))


def run_program(cluster: Cluster, new: str | None, source: str, server: str, output: str) -> None:
    """Build a program with each release, and run the old build with the new library, too."""
    if not new:
        print('not tried: the library, as no LIB_PREFIX was given')
        return
    old = LAST_RELEASE
    for name, header, library in ('old', old, old), ('linked', old, new), ('new', new, new):
        program = cluster.folder + '/program'
        done = cluster.call([os.environ.get('CC', 'cc'), '-std=c17', '-D_GNU_SOURCE',
                             f'-I{header}/include', f'{KIT}/{source}', '-o', program,
                             f'-L{header}/lib', '-lrailgun'])
        if done.returncode == 0:
            done = cluster.call([program, server, name], LD_LIBRARY_PATH=library + '/lib')
        different = sorted(set(done.stdout.splitlines()) ^ set(output.splitlines()))
        judge(done.returncode == 0 and done.stdout == output,
              f'{source} ({name}): exit code {done.returncode}: {different} {done.stderr[-500:]}')


def check_at_once(folder: str, arguments: Namespace) -> None:
    new, write = arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster:
        check_configuration(cluster, new)
        if not write:
            stored.restores.restore(cluster, new)
            stored.restores.restore_backups(cluster, new)
        cluster.start_all(new)
        check_data(cluster, new, 2, write)
        check_data(cluster, LAST_RELEASE + '/bin', 3)
        stored.expect_state(cluster, 1)
        for name in 'after', 'scripts':
            count(*questions.ask(cluster, name, new, 1, write))
        run_program(cluster, arguments.prefix, 'program.c', ADDRESSES,
                    '4 partitions, the last is clicks._p3\n')
        expect(cluster.level(), SERVING_LEVEL)


def check_programs(folder: str, arguments: Namespace) -> None:
    """Programs and scripts of the release use a new node."""
    with Cluster(folder) as cluster:
        server = f'127.0.0.1:{client_port(SITE)}'
        shutil.copytree(KIT + '/etc', cluster.dir(SITE) + '/etc')
        cluster.start(SITE, arguments.bin)
        run_program(cluster, arguments.prefix, 'library.c', server,
                    Path(KIT, 'expected/library').read_text())
        lines = cluster.call([KIT + '/cli.sh', arguments.bin, server, cluster.dir(SITE)]).stdout
        for line in lines.splitlines():
            judge(line.startswith('ok'), line.removeprefix('FAILED '))
        judge(lines.endswith('ok the end\n'), 'cli.sh did not come to its end')


def check_node_by_node(folder: str, arguments: Namespace) -> None:
    upgrade.run(folder, LAST_RELEASE, arguments.bin, check_data)


main(check_at_once, check_programs, check_node_by_node,
     *reopen.checks_of(Cluster, 'records', 'data'))
