"""gateways: a cluster whose nodes serve NATS and Kafka, and small clients for both."""
import json
import socket
from typing import Any

import nodes
from nodes import PATIENCE, Done, Failed, client_port, expect


def nats_port(number: int) -> int:
    return client_port(number) + 3


def kafka_port(number: int) -> int:
    return client_port(number) + 6


def amqp_port(number: int) -> int:
    return client_port(number) + 500


class Cluster(nodes.Cluster):
    def begin(self, number: int, programs: str, *words: str) -> Done:
        return super().begin(number, programs, '--nats-port', str(nats_port(number)),
                             '--kafka-port', str(kafka_port(number)), *words)

    def ctl(self, command: str, text: str = '') -> str:
        return self.must(1, *command.split(), text=text)

    def level(self) -> int:
        return int(self.json(1, 'cluster', 'status')['level'])

    def kcat(self, number: int, *words: str, text: str = '') -> str:
        done = self.call(['kcat', '-b', f'127.0.0.1:{kafka_port(number)}', '-Xfetch.wait.max.ms=10', *words], text)
        if done.returncode != 0:
            raise Failed(self.said)
        return done.stdout

    def kafka_next(self, number: int, count: int) -> str:
        """Read the next records of the topic `clicks` as the group `counter`, and commit."""
        return self.kcat(number, '-C', '-t', 'clicks', '-p', '0', '-o', 'stored', '-Xgroup.id=counter',
                         '-Xauto.offset.reset=earliest', '-c', str(count), '-f', '%k,%h,%s\n')


class Nats:
    """Makes one request after the other."""

    def __init__(self, number: int) -> None:
        self.socket = socket.create_connection(('127.0.0.1', nats_port(number)), PATIENCE)
        self.file = self.socket.makefile('rb')
        self.socket.sendall(b'CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB _INBOX.answers 1\r\n')

    def __enter__(self) -> 'Nats':
        return self

    def __exit__(self, *_: object) -> None:
        self.file.close()
        self.socket.close()

    def ask(self, subject: str, text: str = '') -> tuple[str, str]:
        """Returns the answer, and the subject for its acknowledgement."""
        self.socket.sendall(f'PUB {subject} _INBOX.answers {len(text)}\r\n{text}\r\n'.encode())
        while (words := self.file.readline().decode().split())[:1] in (['INFO'], ['PING']):
            self.socket.sendall(b'PONG\r\n' if words == ['PING'] else b'')
        if words[:1] not in (['MSG'], ['HMSG']):
            raise Failed(f'{subject}: {words}')
        content = self.file.read(int(words[-1]) + 2)[:-2].decode()
        headers = int(words[-2]) if words[0] == 'HMSG' else 0
        if content[:headers].startswith('NATS/1.0 '):
            raise Failed(f'{subject}: {content}')
        return content[headers:], words[3]

    def json(self, subject: str, text: str = '') -> Any:
        answer = json.loads(self.ask(subject, text)[0])
        if 'error' in answer:
            raise Failed(f'{subject}: {answer}')
        return answer

    def add_consumer(self, stream: str, name: str, **config: object) -> None:
        config |= {'durable_name': name, 'ack_policy': 'explicit'}
        self.json(f'$JS.API.CONSUMER.DURABLE.CREATE.{stream}.{name}', json.dumps({'stream_name': stream, 'config': config}))

    def take(self, stream: str, consumer: str, verdict: str = '+ACK') -> str:
        """Returns the payload of the next message, once the server has confirmed the verdict."""
        payload, reply = self.ask(f'$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}', '{"batch":1}')
        self.ask(reply, verdict)
        return payload


def fail_jobs(cluster: Cluster, number: int, name: str) -> None:
    """Whatever this node writes about failures, the release must be able to read."""
    cluster.ctl(f'stream ensure {name}')
    cluster.ctl(f'group ensure {name} workers --dlq {name}.dead --dlq-max-failed 5')
    cluster.ctl(f'pub {name}', 'a\nb\nc\n')
    cluster.run(number, 'consume', name, '-g', 'workers', '--prefetch', '3', '--exec', 'kill -9 $PPID')
    with Nats(number) as nats:
        nats.json(f'$JS.API.STREAM.CREATE.{name}-js', f'{{"name":"{name}-js","subjects":["{name}"],"retention":"interest"}}')
        nats.add_consumer(name + '-js', 'worker', max_deliver=5)
        for payload, verdict in ('a', '+TERM'), ('b', '-NAK'):
            nats.json(name, payload)
            expect(nats.take(name + '-js', 'worker', verdict), payload)


def finish_jobs(cluster: Cluster, name: str) -> None:
    expect(sorted(cluster.ctl(f'consume {name} -g workers -n 3 --idle 60s').split()), ['a', 'b', 'c'])
    with Nats(1) as nats:
        expect(nats.take(name + '-js', 'worker'), 'b')
