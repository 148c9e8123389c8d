"""load: programs that use a cluster all the time. None of them may see an error, and no message may come twice."""
import os
import signal
import subprocess
import threading

from nodes import NUMBERS, Cluster, Failed, client_port, wait_for

PROGRESS = 100  # records
ADDRESSES = ','.join(f'127.0.0.1:{client_port(number)}' for number in NUMBERS)
TIMEOUT = ['--timeout', '30s']  # for a busy machine


def read(path: str) -> str:
    with open(path, errors='replace') as file:
        return file.read()


class Flow:
    """One publisher and one consumer of a new stream."""

    def __init__(self, cluster: Cluster, stream: str, programs: str, server: str,
                 namespace: str = 'default', mode: str = 'shared') -> None:
        self.cluster, self.stream = cluster, stream
        self.adminctl = [programs + '/adminctl', '-N', namespace, *TIMEOUT]
        self.server = server
        self.sent = 0
        self.ending = threading.Event()
        cluster.must(1, '-N', namespace, 'stream', 'ensure', stream)
        cluster.must(1, '-N', namespace, 'group', 'ensure', stream, 'workers', '--group-mode', mode)
        self.consumer = self.spawn('consume', '-g', 'workers', '-f', r'%p\n')
        self.publisher = self.spawn('pub')
        self.feeder = threading.Thread(target=self.feed, daemon=True)
        self.feeder.start()

    def path(self, command: str, kind: str) -> str:
        return f'{self.cluster.folder}/{self.stream}.{command}.{kind}'

    def spawn(self, command: str, *words: str) -> subprocess.Popen[bytes]:
        with open(self.path(command, 'out'), 'w') as out, open(self.path(command, 'err'), 'w') as err:
            return subprocess.Popen([*self.adminctl, command, self.stream, *words], stdin=subprocess.PIPE, stdout=out,
                                    stderr=err, env=dict(os.environ, RAILGUN_SERVER=self.server))

    @staticmethod
    def record(number: int) -> str:
        return f'{number} {"." * 200}'  # large enough that logd makes chunks meanwhile

    def feed(self) -> None:
        assert self.publisher.stdin
        try:
            while not self.ending.wait(0.02):
                self.publisher.stdin.write(''.join(self.record(self.sent + i) + '\n' for i in range(5)).encode())
                self.publisher.stdin.flush()
                self.sent += 5
            self.publisher.stdin.close()
        except BrokenPipeError:
            pass  # `consumed` reports it

    def errors(self) -> str:
        return f'{self.stream}: {read(self.path("pub", "err"))[-1000:]} {read(self.path("consume", "err"))[-1000:]}'

    def consumed(self) -> int:
        if self.consumer.poll() is not None or self.publisher.poll() not in (None, 0):
            raise Failed('a program has ended: ' + self.errors())
        return read(self.path('consume', 'out')).count('\n')

    def wait_for_progress(self) -> None:
        wanted = self.sent + PROGRESS
        wait_for(lambda: self.consumed() >= wanted, lambda: 'no progress: ' + self.errors())

    def finish(self) -> None:
        self.ending.set()
        wait_for(lambda: self.publisher.poll() is not None, lambda: 'the publisher does not end: ' + self.errors())
        wait_for(lambda: self.consumed() >= self.sent, lambda: 'messages are missing: ' + self.errors())
        self.consumer.send_signal(signal.SIGINT)
        wait_for(lambda: self.consumer.poll() is not None, lambda: 'the consumer does not end: ' + self.errors())
        published = [self.record(i) for i in range(self.sent)]
        stored = self.cluster.call([*self.adminctl, 'read', self.stream], RAILGUN_SERVER=self.server).stdout.splitlines()
        if stored != published:
            raise Failed(f'{self.stream}: {len(published)} records were published, but others are stored ({len(stored)})')
        consumed = read(self.path('consume', 'out')).splitlines()
        if sorted(consumed) != sorted(published):
            raise Failed(f'{len(consumed)} messages came for {len(published)} records: ' + self.errors())
        if self.consumer.returncode != 0:
            raise Failed(f'the consumer ends with exit code {self.consumer.returncode}: ' + self.errors())

    def kill(self) -> None:
        self.ending.set()
        for process in self.publisher, self.consumer:
            process.kill()
            process.wait()
