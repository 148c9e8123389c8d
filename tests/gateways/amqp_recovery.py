"""The consumers of RabbitMQ's Java client come back by its automatic recovery.

    amqp_recovery.py BUILD_DIR [PAUSE_MS]...

There is one client for each pause before a recovery. Needs Maven Central.
"""

import subprocess
import sys
from contextlib import ExitStack

from gateway_cluster import Cluster, enter_network
from gateway_node import HERE, run


def main() -> None:
    def tell(word: str, after: str) -> None:
        for pause, client in clients.items():
            assert client.stdin and client.stdout
            print(word, file=client.stdin, flush=True)
            answer = client.stdout.readline().strip()
            if answer != failures.get(pause, "[]"):
                failures[pause] = answer
                print(f"FAILED after {after}, with a pause of {pause} ms: {answer}", flush=True)

    package = "com.rabbitmq:amqp-client:5.38.0"
    jars = run("sh", HERE.parent / "lib/jars.sh", "amqp-client", package).strip()
    if not enter_network():
        sys.exit(1)
    java = ["java", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"]
    java += ["-cp", f"{jars}/*", str(HERE / "frameworks/Recovery.java")]
    clients: dict[str, subprocess.Popen[str]] = {}
    failures: dict[str, str] = {}
    with ExitStack() as stack:
        cluster = Cluster(stack, "--amqp")
        addresses = ",".join(node.address("amqp") for node in cluster.nodes)
        for pause in sys.argv[2:] or ["5000", "100"]:
            command, pipe = [*java, pause, addresses], subprocess.PIPE
            client = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True)
            clients[pause] = stack.enter_context(client)
        tell("check", "the start")
        for fault in cluster.kill, cluster.restart:
            for victim in range(3):
                with fault(victim):
                    tell("check", f"a {fault.__name__}")
                cluster.wait_until_healthy()
        for _ in range(5):
            tell("cut", "a node's return")
            tell("check", "a cut")
    print(f"{len(clients) - len(failures)} passed, {len(failures)} failed")
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
