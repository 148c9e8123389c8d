"""checks: reads the arguments of check.sh, runs the checks of a release, and counts the results."""
import argparse
import os
import signal
import sys
import tempfile
from collections.abc import Callable
from functools import partial

import questions
from load import ADDRESSES
from nodes import KIT, Cluster, Failed

Check = Callable[[str, argparse.Namespace], None]
passed = failed = 0


def count(right: int, wrong: int) -> None:
    global passed, failed
    passed, failed = passed + right, failed + wrong


def judge(is_right: bool, what: object) -> None:
    count(is_right, not is_right)
    if not is_right:
        print('FAILED', what)


def check_configuration(cluster: Cluster, new: str) -> None:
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


def check_at_terminal(kind: type[Cluster], folder: str, arguments: argparse.Namespace) -> None:
    """A person starts the release's scripts, on a fresh copy of the stored cluster."""
    with kind(folder, KIT + '/data.tar.xz') as cluster:
        cluster.start_all(arguments.bin)
        for name in 'records', 'data', 'after', 'scripts':
            if os.path.exists(f'{KIT}/questions.{name}'):
                count(*questions.ask_at_terminal(cluster, name, arguments.bin))


def absolute(path: str) -> str:
    return os.path.abspath(path)


def main(kind: type[Cluster], check_all_at_once: Check, check_node_by_node: Check) -> None:
    """Each check gets an empty folder and the arguments."""
    checks: dict[str, Check] = {'at-once': check_all_at_once,
                                'at-a-terminal': partial(check_at_terminal, kind),
                                'node-by-node': check_node_by_node}
    parser = argparse.ArgumentParser()
    parser.add_argument('old', type=absolute)
    parser.add_argument('--write', action='store_true')
    parser.add_argument('--without-upgrade', action='store_true')
    parser.add_argument('--only', choices=list(checks))
    parser.add_argument('bin', type=absolute)
    parser.add_argument('prefix', type=absolute, nargs='?')
    arguments = parser.parse_intermixed_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # stops the nodes
    for name, check in checks.items():
        is_left_out = name == 'node-by-node' and arguments.without_upgrade
        if ('at-once' if arguments.write else arguments.only) in (None, name) and not is_left_out:
            print(f'--- {os.path.basename(KIT)}: {name.replace("-", " ")}', flush=True)
            with tempfile.TemporaryDirectory() as folder:
                try:
                    check(folder, arguments)
                except Failed as error:
                    judge(False, error)
    print(f'{passed} passed, {failed} failed')
    sys.exit(failed != 0)
