"""Runs the servers of NATS, RabbitMQ, Valkey (or Redis) and Mosquitto, and their clients."""
import csv
import json
import os
import sys

import peer_programs
from processes import Command, Options, Run, Server, free_port, json_run, output_of
from settings import LOAD_WORKS, Settings

PAYLOAD_BYTES = 100
TRIAL_RECORDS_OF_CLIENT = 50


def nats_client(settings: Settings, urls: list[str], env: dict[str, str], work: str, stream: str,
                options: Options) -> list[str]:
    """Makes the stream if the work needs one. Returns the command for the server that leads it."""
    def command(work: str, node: int) -> list[str]:
        return [settings.tool("nats"), work, "-stream", stream, "-url", urls[node]]

    node = 0
    if work not in ("ephemeral", "request", "overload"):
        ensure = [*command("ensure", 0), "-replicas", str(len(urls))]
        node = int(json_run(output_of(ensure, os.environ | env))["leader"])
    words = [*command(work, node), "-seconds", str(settings.seconds)]
    for key, value in options.items():
        words += [f"-{key}", str(value)]
    return words


class Nats(Server):
    """With JetStream. Clients connect to the server that leads the stream."""

    def __init__(self, settings: Settings, *, nodes: int = 1, tls: bool = False,
                 syncs: bool = False) -> None:
        super().__init__()
        self.settings = settings
        self.ports = [free_port() for _ in range(nodes)]
        self.tls = tls
        self.syncs = syncs
        self.env: dict[str, str] = {}

    def make_certificate(self) -> list[str]:
        """Its key is of the same kind as Railgun's. Returns the options of the server."""
        certificate, key = (os.path.join(self.folder, name) for name in ("cert.pem", "key.pem"))
        output_of(["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-days", "1",
                   "-pkeyopt", "ec_paramgen_curve:P-256", "-subj", "/CN=bench",
                   "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key])
        self.env["SSL_CERT_FILE"] = certificate
        return ["--tls", "--tlscert", certificate, "--tlskey", key]

    def start(self) -> None:
        routes = [f"nats://127.0.0.1:{free_port()}" for _ in self.ports]
        encryption = self.make_certificate() if self.tls else []
        for node, port in enumerate(self.ports):
            store = os.path.join(self.folder, str(node))
            with open(store + ".conf", "w", encoding="utf-8") as conf:
                sync = ", sync_interval: always" if self.syncs else ""
                conf.write(f'jetstream {{ store_dir: "{store}"{sync} }}\n')
            command = [peer_programs.nats_server(), "-c", store + ".conf", "-n", str(node),
                       "-a", "127.0.0.1", "-p", str(port), *encryption]
            if len(self.ports) > 1:
                command += ["--cluster_name", "bench", "--cluster", routes[node],
                            "--routes", ",".join(routes)]
            self.serve(command, port)

    def run(self, work: str, stream: str, options: Options) -> Run:
        urls = [f"{'tls' if self.tls else 'nats'}://127.0.0.1:{port}" for port in self.ports]
        words = nats_client(self.settings, urls, self.env, work, stream, options)
        return self.measure(Command(words, self.env))


class RabbitMq(Server):
    """The nodes use fixed ports, so they need a network namespace of their own."""

    def __init__(self, installation: str, nodes: int = 3) -> None:
        super().__init__()
        self.installation = installation
        self.ports = list(range(5672, 5672 + nodes))

    def address(self) -> str:
        return f"127.0.0.1:{self.ports[0]}"

    def start(self) -> None:
        env = ["env", f"HOME={self.folder}", f"PATH={self.installation}/lib/rabbitmq/sbin:"
               f"{self.installation}/bin:{os.environ['PATH']}"]
        conf = os.path.join(self.folder, "rabbitmq.conf")
        with open(conf, "w", encoding="utf-8") as file:
            file.write("cluster_formation.peer_discovery_backend = classic_config\n")
            for port in self.ports:
                file.write(f"cluster_formation.classic_config.nodes.{port} = n{port}@localhost\n")
        with open(os.path.join(self.folder, ".erlang.cookie"), "w", encoding="ascii") as file:
            os.fchmod(file.fileno(), 0o400)
            file.write(os.urandom(16).hex())
        self.serve([*env, "epmd"], 4369)  # or a node would start it, and leave it behind
        for port in self.ports:
            values = {"NODENAME": f"n{port}@localhost", "NODE_PORT": port, "CONFIG_FILE": conf,
                      "MNESIA_BASE": self.folder, "LOG_BASE": self.folder,
                      "PID_FILE": os.path.join(self.folder, f"{port}.pid"),
                      "ENABLED_PLUGINS_FILE": os.path.join(self.folder, "no-plugins")}
            self.spawn([*env, *(f"RABBITMQ_{key}={value}" for key, value in values.items()),
                        "rabbitmq-server"])
        for port in self.ports:  # they wait for each other
            self.await_port(["rabbitmq-server"], port)
            with open(os.path.join(self.folder, f"{port}.pid"), encoding="ascii") as file:
                self.pids.append(int(file.read()))
        status = output_of([*env, "rabbitmqctl", "-n", f"n{self.ports[0]}@localhost",
                            "cluster_status", "--formatter", "json"])
        if len(json.loads(status)["running_nodes"]) != len(self.ports):
            sys.exit(f"the nodes of RabbitMQ have not formed a cluster: {status}")


class Valkey(Server):
    """Syncs before each answer, and never rewrites its log."""

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self.settings = settings
        self.port = free_port()

    def start(self) -> None:
        self.serve([peer_programs.valkey_server(), "--port", str(self.port), "--bind", "127.0.0.1",
                    "--dir", self.folder, "--appendonly", "yes", "--appendfsync", "always",
                    "--save", "", "--auto-aof-rewrite-percentage", "0"], self.port)

    def own_benchmark(self, stream: str, clients: int, count: int) -> Run:
        return self.benchmark(clients, count, ["XADD", stream, "*", "p", "x" * PAYLOAD_BYTES])

    def benchmark(self, clients: int, count: int, words: list[str]) -> Run:
        output, times = self.timed(Command([
            peer_programs.valkey_benchmark(), "-p", str(self.port), "-c", str(clients),
            "-n", str(count), "--csv", *words]))
        row = next(csv.DictReader(output.splitlines()))
        return times | {"count": count, "msgs_per_s": float(row["rps"]),
                        "p50_us": float(row["p50_latency_ms"]) * 1000,
                        "p99_us": float(row["p99_latency_ms"]) * 1000}

    def run(self, work: str, stream: str, options: Options) -> Run:
        if work == "own benchmark":  # it takes a count, not a time: a trial finds the count
            clients = options["clients"]
            trial = self.own_benchmark(stream, clients, (clients + 4) * TRIAL_RECORDS_OF_CLIENT)
            count = int(trial["msgs_per_s"] * self.settings.seconds)
            return self.own_benchmark(stream, clients, max(count, clients))
        if work in LOAD_WORKS:
            words = self.settings.load("valkey", work, self.port, stream, options)
        else:
            words = [self.settings.tool("redis"), work, str(self.port),
                     *(str(options[key]) for key in ("count", "size", "pipeline"))]
        return self.measure(Command(words))


class Mosquitto(Server):
    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self.settings = settings
        self.port = free_port()

    def start(self) -> None:
        path = os.path.join(self.folder, "mosquitto.conf")
        with open(path, "w", encoding="utf-8") as conf:
            conf.write(f"listener {self.port} 127.0.0.1\nallow_anonymous true\n"
                       "max_queued_messages 0\nset_tcp_nodelay true\n")
        self.serve([peer_programs.installed("mosquitto"), "-c", path], self.port)

    def run(self, work: str, stream: str, options: Options) -> Run:
        values = {"subs": 1, "topics": 1, "window": 50_000} | options
        return self.measure(Command([
            self.settings.tool("mosquitto"), str(self.port),
            *(str(values[key]) for key in ("count", "size", "subs", "topics", "window"))]))
