"""real_kafka: one broker of Apache Kafka on loopback. Its jars are in the folder $KAFKA_JARS."""

import os
import socket
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

from gateway_node import run, wait_for

PASSWORD = "moving-day"  # of the user mover
ODD_PASSWORD = 'a\\b"c username=d;é'  # of the user odd, for PLAIN
QUICK_START = "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"
SECURITY = "org.apache.kafka.common.security"
LISTENERS = {"OPEN": "PLAINTEXT", "LOGIN": "SASL_SSL", "CERT": "SSL", "CONTROLLER": "PLAINTEXT"}


def quoted(text: str) -> str:
    """Return a text as it stands in sasl.jaas.config, in a file of properties."""
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("\\", "\\\\")
    return '"' + "".join(c if c.isascii() else f"\\u{ord(c):04x}" for c in escaped) + '"'


class RealKafka:
    """Use it with `with`. `at` has the address of each listener."""

    def __init__(self) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="rg-")
        self.dir = Path(self.folder.name)
        self.java = ["java", *QUICK_START, "-Xmx1g", "-cp", os.environ["KAFKA_JARS"] + "/*"]
        self.at: dict[str, str] = {}
        with ExitStack() as sockets:
            for name in LISTENERS:
                free = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
                self.at[name] = f"127.0.0.1:{free.getsockname()[1]}"

    def address(self, _: str) -> str:
        """As for a Node."""
        return self.at["OPEN"]

    def certificate(self, name: str, issuer: str = "") -> None:
        """Make NAME.pem, NAME.key, and NAME.both with the two."""
        pem, key = self.dir / f"{name}.pem", self.dir / f"{name}.key"
        words = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        words += f" -subj /CN={name} -addext subjectAltName=IP:127.0.0.1"
        signer = "-CA", f"{self.dir}/{issuer}.pem", "-CAkey", f"{self.dir}/{issuer}.key"
        run(*words.split(), "-keyout", key, "-out", pem, *(signer if issuer else ()))
        (self.dir / f"{name}.both").write_text(key.read_text() + pem.read_text())

    def settings(self) -> dict[str, object]:
        login = "listener.name.login"
        return {
            "process.roles": "broker,controller",
            "node.id": 1,
            "log.dirs": self.dir / "data",
            "controller.quorum.voters": f"1@{self.at['CONTROLLER']}",
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "OPEN",
            "listeners": ",".join(map("://".join, self.at.items())),
            "listener.security.protocol.map": ",".join(map(":".join, LISTENERS.items())),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.dir / "broker.both",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.dir / "ca.pem",
            "listener.name.cert.ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
            f"{login}.plain.sasl.jaas.config": f"{SECURITY}.plain.PlainLoginModule required"
            f" user_odd={quoted(ODD_PASSWORD)};",
            f"{login}.scram-sha-512.sasl.jaas.config": f"{SECURITY}.scram.ScramLoginModule"
            " required;",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
            "allow.everyone.if.no.acl.found": "true",
            "group.initial.rebalance.delay.ms": 0,
            "log.cleaner.backoff.ms": 500,
            "log.cleaner.dedupe.buffer.size": 8000000,
        } | {
            f"{topic}.{setting}": 1
            for topic in ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")
            for setting in ("replication.factor", "num.partitions", "min.isr")
        }

    def __enter__(self) -> "RealKafka":
        self.certificate("ca")
        self.certificate("broker", "ca")
        file, log = self.dir / "server.properties", self.dir / "log"
        file.write_text("".join(f"{name}={value}\n" for name, value in self.settings().items()))
        user = "--add-scram", f"SCRAM-SHA-512=[name=mover,password={PASSWORD}]"
        cluster = "-t", "YSBLYWZrYSB0byBsZWF2ZQ"
        run(*self.java, "kafka.tools.StorageTool", "format", *cluster, "-c", file, *user)
        with log.open("w") as out:
            command = "setpriv", "--pdeathsig", "KILL", *self.java, "kafka.Kafka", str(file)
            self.process = subprocess.Popen(command, stdout=out, stderr=out)
        wait_for(lambda: self.process.poll() or "Kafka Server started" in log.read_text())
        assert self.process.poll() is None, log.read_text()[-3000:]
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self.folder.cleanup()
