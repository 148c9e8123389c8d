"""pipeline: programs of the release that pass records on all the time. Each record must arrive once, in its key's order.

    Python -> flow.1 -> JavaScript, keyed -> flow.2 -> Python, exclusive -> flow.3 -> C, keyed -> flow.4 -> a push
"""
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

from gateways import Cluster
from nodes import ADDRESSES, LIB, Failed, wait_for
from receiver import URL, Receiver

KEYS = 5
AHEAD = 50  # records on their way, so that a slow machine keeps up
PROGRESS = 10


class Pipeline:
    """`old` is the folder in which the release is built."""

    def __init__(self, cluster: Cluster, old: str, receiver: Receiver) -> None:
        self.receiver = receiver
        self.errors = Path(cluster.folder, 'pipeline.err')
        self.sent: list[str] = []
        self.ending = threading.Event()
        for i in 1, 2, 3, 4:
            cluster.ctl(f'stream ensure flow.{i}')
        cluster.ctl(f'push ensure flow.4 shop --url {URL} --backoff 100ms')
        python = [sys.executable, LIB + '/stage.py']
        variables = dict(os.environ, RAILGUN_SERVER=ADDRESSES, PYTHONPATH=old + '/python')
        with open(self.errors, 'w') as errors:
            self.programs = [subprocess.Popen(command, stdin=subprocess.PIPE, stderr=errors, env=variables) for command in [
                [*python, 'publish', 'flow.1'],
                ['node', LIB + '/stage.mjs', old + '/js/railgun', 'flow.1', 'flow.2'],
                [*python, 'copy', 'flow.2', 'flow.3'],
                [old + '/bin/adminctl', '--timeout', '60s', 'pipe', 'flow.3', '-g', 'c', '--mode', 'keyed', '--to', 'flow.4']]]
        self.feeder = threading.Thread(target=self.feed, daemon=True)
        self.feeder.start()

    def __enter__(self) -> 'Pipeline':
        return self

    def __exit__(self, *_: object) -> None:
        self.ending.set()
        for program in self.programs:
            program.kill()
            program.wait()

    def last_errors(self) -> str:
        return self.errors.read_text(errors='replace')[-2000:]

    def feed(self) -> None:
        assert self.programs[0].stdin
        while not self.ending.wait(0.05) and self.programs[0].poll() is None:
            if len(self.sent) < len(self.receiver.of('flow.4')) + AHEAD:
                self.sent.append(f'key{len(self.sent) % KEYS} {len(self.sent)}')
                os.write(self.programs[0].stdin.fileno(), self.sent[-1].encode() + b'\n')

    def wait_until(self, count: int) -> None:
        def has_arrived() -> bool:
            for program in self.programs:
                if program.poll() is not None:
                    raise Failed(f'{program.args!r} has ended: {self.last_errors()}')
            return len(self.receiver.of('flow.4')) >= count

        wait_for(has_arrived, lambda: f'the pipeline stands still: {self.last_errors()}')

    def wait_for_progress(self) -> None:
        self.wait_until(len(self.sent) + PROGRESS)

    def finish(self) -> None:
        self.ending.set()
        self.feeder.join()
        self.wait_until(len(self.sent))
        for program in self.programs:
            assert program.stdin
            program.stdin.close()
        self.programs[-1].send_signal(signal.SIGINT)
        wait_for(lambda: all(program.poll() is not None for program in self.programs), lambda: 'a program does not end')
        if any(program.returncode != 0 for program in self.programs):
            raise Failed(f'exit codes {[program.returncode for program in self.programs]}: {self.last_errors()}')
        sent, arrived = (sorted(each, key=lambda line: line.split()[0]) for each in (self.sent, self.receiver.of('flow.4')))
        if sent != arrived:
            raise Failed(f'{len(sent)} records were published, but {len(arrived)} arrived, or in another order')
