"""checks: reads the arguments of check.sh, runs the checks of a release, and counts the results."""
import argparse
import os
import signal
import sys
import tempfile
from collections.abc import Callable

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


def absolute(path: str) -> str:
    return os.path.abspath(path)


def main(*checks: Check) -> None:
    """Each check gets an empty folder and the arguments. With --write, only the first one runs."""
    named = {check.__name__.removeprefix('check_').replace('_', '-'): check for check in checks}
    parser = argparse.ArgumentParser()
    parser.add_argument('--write', action='store_true')
    parser.add_argument('--only', choices=list(named))
    parser.add_argument('bin', type=absolute)
    parser.add_argument('prefix', type=absolute, nargs='?')
    arguments = parser.parse_intermixed_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # stops the nodes
    only = next(iter(named)) if arguments.write else arguments.only
    for name in [only] if only else named:
        print(f'--- {os.path.basename(KIT)}: {name.replace("-", " ")}', flush=True)
        with tempfile.TemporaryDirectory() as folder:
            try:
                named[name](folder, arguments)
                count(1, 0)
            except Failed as error:
                judge(False, error)
    print(f'{passed} passed, {failed} failed')
    sys.exit(failed != 0)
