"""nodes: a cluster of three in a temporary folder, of which each node runs the programs of any release.

The catalogue in data.tar.xz has the addresses of the nodes, so their ports are fixed. It names the store as
dir:/proc/self/cwd/store, so all programs run in the cluster's folder.
"""
import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any, Self

KIT = os.path.dirname(os.path.abspath(sys.argv[0]))  # the folder of the release
LIB = os.path.dirname(os.path.abspath(__file__))
LAST_RELEASE = os.path.abspath(LIB + '/../../../build/compat/f499b275')  # see build.sh
SERVING_LEVEL = 6  # an older cluster raises itself to this level
NEWEST_LEVEL = 7
NUMBERS = (1, 2, 3)
STORE = 'dir:/proc/self/cwd/store'
PATIENCE = 120  # seconds, for whatever must happen
Done = subprocess.CompletedProcess[str]


class Failed(Exception):
    """Something went wrong, so that the steps after it make no sense."""


def client_port(number: int) -> int:
    return 27470 + number


def cluster_port(number: int) -> int:
    return 27400 + 100 * number


ADDRESSES = ','.join(f'127.0.0.1:{client_port(number)}' for number in NUMBERS)


def wait_for(fact: Callable[[], object], what: Callable[[], str]) -> None:
    """`what` is a function that describes the failure."""
    deadline = time.monotonic() + PATIENCE
    while not fact():
        if time.monotonic() > deadline:
            raise Failed(what())
        time.sleep(0.1)


def expect(got: object, wanted: object) -> None:
    if got != wanted:
        raise Failed(f'{got!r} instead of {wanted!r}')


def need_free_ports() -> None:
    for port in [*range(client_port(1), client_port(11)), *range(cluster_port(1), cluster_port(4))]:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(('', port))
            except OSError as error:
                raise Failed(f'the stored cluster needs port {port}: {error.strerror}') from None


class Cluster:
    def __init__(self, folder: str, archive: str | None = None) -> None:
        need_free_ports()
        self.folder = folder
        self.programs: dict[int, str] = {}  # of the nodes that were started
        self.said = ''  # by the last command
        os.environ.update(XDG_STATE_HOME=folder + '/state', XDG_CONFIG_HOME=folder + '/config')
        os.makedirs(folder + '/store')
        if archive:
            subprocess.run(['tar', '--no-same-owner', '-mxJf', archive, '-C', folder], check=True)
        for number in NUMBERS:
            shutil.copytree(KIT + '/etc', self.dir(number) + '/etc', dirs_exist_ok=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: object, _trace: object) -> None:
        if isinstance(error, Failed):
            print(self.logs())
        for number in list(self.programs):
            self.run(number, 'down')

    def dir(self, number: int) -> str:
        return f'{self.folder}/node-{number}'

    def to_drain(self, number: int) -> list[str]:
        """What `node drain` takes before this node is stopped."""
        return [str(number)]

    def others(self, number: int) -> str:
        """Return the numbers of all other nodes, with commas."""
        return ','.join(str(each) for each in NUMBERS if each != number)

    def connection_string(self, name: str) -> str:
        with open(f'{self.folder}/users/{name}') as file:
            return file.read().strip()

    def call(self, words: list[str], text: str = '', **variables: str) -> Done:
        try:
            done = subprocess.run(words, input=text, capture_output=True, text=True, errors='replace', cwd=self.folder,
                                  env=dict(os.environ, **variables), timeout=2 * PATIENCE)
        except subprocess.TimeoutExpired:
            raise Failed(f'{" ".join(words)} does not end') from None
        self.said = f'{" ".join(words[1:])[:200]}: exit code {done.returncode}: {done.stdout[-1500:]} {done.stderr[-1500:]}'
        return done

    def run(self, number: int, *words: str, text: str = '') -> Done:
        """Run the adminctl of this node."""
        return self.call([self.programs[number] + '/adminctl', '--dir', self.dir(number), *words], text)

    def must(self, number: int, *words: str, text: str = '') -> str:
        done = self.run(number, *words, text=text)
        if done.returncode != 0:
            raise Failed(self.said)
        return done.stdout

    def json(self, number: int, *words: str) -> Any:
        return json.loads(self.must(number, '-o', 'json', *words))

    def begin(self, number: int, programs: str, *words: str) -> Done:
        self.programs[number] = programs
        return self.run(number, 'up', '--detach', '--port', str(client_port(number)),
                        '--cluster-port', str(cluster_port(number)), *words)

    def start(self, number: int, programs: str, *words: str) -> None:
        if self.begin(number, programs, *words).returncode != 0:
            raise Failed(self.said)

    def start_all(self, programs: str) -> None:
        for number in NUMBERS:  # the first one cannot become ready alone
            self.begin(number, programs, '--timeout', '100ms')
        self.wait_until_ok()

    def stop(self, number: int) -> None:
        self.must(number, 'down')
        del self.programs[number]

    def stop_all(self) -> None:
        for number in list(self.programs):
            self.stop(number)

    def wait_until_ok(self) -> None:
        for number in self.programs:
            for words in ['status'], ['cluster', 'status']:
                wait_for(lambda: self.run(number, *words).returncode == 0, lambda: self.said)

    def save(self, *parts: str) -> None:
        """Stop the nodes, and write their data and these folders to data.tar.xz."""
        self.stop_all()
        subprocess.run(['tar', '--sparse', '--owner=0', '--group=0', '--numeric-owner', '-I', 'xz -9', '-C', self.folder,
                        '-cf', KIT + '/data.tar.xz', *parts, *[f'node-{number}/data' for number in NUMBERS]], check=True)

    def logs(self) -> str:
        """The last warnings and errors of all daemons."""
        lines = []
        for number in NUMBERS:
            folder = self.dir(number) + '/log'
            for name in sorted(os.listdir(folder)) if os.path.isdir(folder) else []:
                with open(f'{folder}/{name}', errors='replace') as file:
                    lines += [f'node {number}: {line[:300].rstrip()}' for line in file
                              if ' level=warn' in line or ' level=error' in line or ' level=fatal' in line][-4:]
        return '\n'.join(lines)
