"""logins: the outside identities of the user `till`, who may read `jobs` but not `orders`."""
import json
import os
import socket
from pathlib import Path

from gateways import Cluster, kafka_port, nats_port
from nats_keys import NKey
from nodes import PATIENCE, expect

NAME, PASSWORD = 'till@corp.example', 'old-till-password'
ACCOUNT = NKey('A')
BOUND, SIGNED, BARRED = (NKey('U', serial) for serial in range(3))


def make_certificate(cluster: Cluster) -> None:
    """Only its name is stored. It is its own authority, for all nodes that start from now on."""
    command = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    files = '-keyout', 'till.key', '-out', 'till.pem'
    expect(cluster.call([*command.split(), '-subj', '/O=Corp/CN=till', *files]).returncode, 0)
    os.environ['RAILGUN_FRONTD_TLS_CLIENT_CA'] = cluster.folder + '/till.pem'


def bind_password(cluster: Cluster, number: int, user: str, name: str) -> None:
    secret = Path(cluster.folder, 'till.secret')
    secret.touch(0o600)
    secret.write_text(PASSWORD)
    cluster.must(number, 'user', 'bind', user, 'password:' + name, '--secret-file', str(secret))


def add(cluster: Cluster) -> None:
    cluster.must(1, 'user', 'add', 'till', '--rule', 'allow sub stream:job*')
    bind_password(cluster, 1, 'till', NAME)
    for identity in 'nkey:' + BOUND.name, 'nkey:' + ACCOUNT.name, 'cert:CN=till,O=Corp':
        cluster.ctl('user bind till ' + identity)
    cluster.ctl('user unbind till nkey:' + BARRED.name)


def nats_admits(number: int, login: dict[str, str], key: NKey | None = None) -> bool:
    address = '127.0.0.1', nats_port(number)
    with socket.create_connection(address, PATIENCE) as link, link.makefile() as answers:
        info = json.loads(answers.readline().removeprefix('INFO'))
        proof = {'sig': key.sign(info['nonce'])} if key else {}
        text = json.dumps({'verbose': False, **login, **proof})
        link.sendall(f'CONNECT {text}\r\nPING\r\n'.encode())
        return answers.readline() == 'PONG\n'


def kafka_reads(cluster: Cluster, number: int, mechanism: str, topic: str) -> bool:
    login = ['-Xsecurity.protocol=SASL_PLAINTEXT', '-Xsasl.mechanism=' + mechanism,
             '-Xsasl.username=' + NAME, '-Xsasl.password=' + PASSWORD]
    if mechanism == 'SSL':
        login = ['-Xsecurity.protocol=SSL', '-Xssl.ca.location=cluster.pem',
                 '-Xssl.certificate.location=till.pem', '-Xssl.key.location=till.key']
    return cluster.call(['kcat', '-b', f'127.0.0.1:{kafka_port(number)}', '-C', '-t', topic, '-c1',
                         f'-m{PATIENCE}', '-Xfetch.wait.max.ms=10', *login]).returncode == 0


def check(cluster: Cluster, number: int) -> None:
    Path(cluster.folder, 'cluster.pem').write_text(cluster.must(number, 'cert', 'ca'))
    mechanisms = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'SSL']
    expect([each for each in mechanisms if kafka_reads(cluster, number, each, 'jobs')], mechanisms)
    expect([each for each in ('PLAIN', 'SSL') if kafka_reads(cluster, number, each, 'orders')], [])
    admitted = {'password': nats_admits(number, {'user': NAME, 'pass': PASSWORD}),
                'wrong': nats_admits(number, {'user': NAME, 'pass': 'wrong'}),
                'key': nats_admits(number, {'nkey': BOUND.name}, BOUND)}
    for name, key in ('signed', SIGNED), ('barred', BARRED):
        token = ACCOUNT.jwt(key.name, type='user', subs=-1, data=-1, payload=-1)
        admitted[name] = nats_admits(number, {'jwt': token}, key)
    expect([name for name in admitted if admitted[name]], ['password', 'key', 'signed'])
