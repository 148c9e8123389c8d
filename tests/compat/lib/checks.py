"""checks: reads the arguments of check.sh, runs the two checks of a release, and counts the results."""
import argparse
import os
import signal
import sys
import tempfile

from load import ADDRESSES
from nodes import KIT, Cluster, Failed

passed = failed = 0


def count(right, wrong):
    global passed, failed
    passed, failed = passed + right, failed + wrong


def judge(is_right, what):
    count(is_right, not is_right)
    if not is_right:
        print('FAILED', what)


def check_configuration(cluster, new):
    for name in sorted(os.listdir(KIT + '/etc')):
        done = cluster.call([f'{new}/{name.removesuffix(".conf")}', '--check-config', '--config', f'{cluster.dir(1)}/etc/{name}'])
        judge(done.returncode == 0, cluster.said)


def check_program(cluster: Cluster, arguments: argparse.Namespace, output: str) -> None:
    """Build program.c with each release, and run the old one with the new library, too."""
    old, new = arguments.old, arguments.prefix
    if not new:
        print('not tried: the library, as no LIB_PREFIX was given')
        return
    for name, header, library in ('old', old, old), ('linked', old, new), ('new', new, new):
        program = cluster.folder + '/program'
        done = cluster.call([os.environ.get('CC', 'cc'), '-std=c17', f'-I{header}/include', KIT + '/program.c',
                             '-o', program, f'-L{header}/lib', '-lrailgun'])
        if done.returncode == 0:
            done = cluster.call([program, ADDRESSES, name], LD_LIBRARY_PATH=library + '/lib')
        judge(done.returncode == 0 and done.stdout == output, f'program.c ({name}): {cluster.said}')


def main(check_all_at_once, check_node_by_node):
    """Each check gets an empty folder and the arguments."""
    parser = argparse.ArgumentParser()
    parser.add_argument('old', type=os.path.abspath)
    parser.add_argument('--write', action='store_true')
    parser.add_argument('--without-upgrade', action='store_true')
    parser.add_argument('--only', choices=['at-once', 'node-by-node'])
    parser.add_argument('bin', type=os.path.abspath)
    parser.add_argument('prefix', type=os.path.abspath, nargs='?')
    arguments = parser.parse_intermixed_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # stops the nodes
    for name, check in ('at-once', check_all_at_once), ('node-by-node', check_node_by_node):
        if arguments.only in (None, name) and not ((arguments.write or arguments.without_upgrade) and check is check_node_by_node):
            print(f'--- a cluster of three is upgraded {name.replace("-", " ")}', flush=True)
            with tempfile.TemporaryDirectory() as folder:
                try:
                    check(folder, arguments)
                except Failed as error:
                    judge(False, error)
    print(f'{passed} passed, {failed} failed')
    sys.exit(failed != 0)
