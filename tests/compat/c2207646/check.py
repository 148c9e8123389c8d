"""check: see check.sh, which builds the programs of the release and then runs this."""
import os

import questions
import upgrade
from checks import check_configuration, count, judge, main
from nodes import KIT, Cluster, client_port


def check_programs(cluster, old, prefix):
    """`old` and `prefix` are folders with include/ and lib/."""
    with open(KIT + '/../80771a3/expected/program') as file:
        printed = file.read()
    for name, header, library in ('old', old, old), ('linked', old, prefix), ('new', prefix, prefix):
        for source, words, expected in [(KIT, [cluster.folder + '/users'], ''),
                                        (KIT + '/../80771a3', [f'127.0.0.1:{client_port(2)}', name], printed)]:
            program = cluster.folder + '/program'
            done = cluster.call([os.environ.get('CC', 'cc'), '-std=c17', '-D_GNU_SOURCE', f'-I{header}/include',
                                 source + '/program.c', '-o', program, f'-L{header}/lib', '-lrailgun'])
            if done.returncode == 0:
                done = cluster.call([program, *words], LD_LIBRARY_PATH=library + '/lib')
            different = set(done.stdout.splitlines()) ^ set(expected.splitlines())
            judge(done.returncode == 0 and done.stdout == expected,
                  f'{source}/program.c ({name}): exit code {done.returncode}: {sorted(different)} {done.stderr[-500:]}')


def check_all_at_once(folder, arguments):
    old, new, write = arguments.old + '/bin', arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster:
        check_configuration(cluster, new)
        cluster.start_all(new)
        count(*questions.ask(cluster, 'data', new, 2, write))
        count(*questions.ask(cluster, 'data', old, 3))
        count(*questions.ask(cluster, 'after', new, 1, write))
        count(*questions.ask(cluster, 'scripts', new, 1, write))
        if arguments.prefix:
            check_programs(cluster, arguments.old, arguments.prefix)
        else:
            print('not tried: the library, as no LIB_PREFIX was given')


def check_node_by_node(folder, arguments):
    upgrade.run(folder, arguments.old + '/bin', arguments.bin,
                lambda cluster: count(*questions.ask(cluster, 'data', cluster.programs[1])))
    count(1, 0)


main(Cluster, check_all_at_once, check_node_by_node)
