"""amqp_move: the manual's move from a real RabbitMQ, while Celery works (`make amqp-move`)."""

import re
import shlex
import subprocess
import sys
from contextlib import ExitStack

from amqp_programs import Celery
from gateway_cluster import enter_network
from gateway_node import HERE, Node, run

PAGE = (HERE.parents[1] / "docs/use/amqp-move.md").read_text()
RABBIT = "bash", str(HERE.parent / "lib/rabbit.sh")
OLD_PORT, PASSWORD = 7672, "known-to-rabbit"


def shell(node: Node, commands: str) -> str:
    """Run commands that reach both servers."""
    adminctl = f'adminctl() {{ {shlex.join(node.command())} "$@"; }}\n'
    inside = *RABBIT, "with", f"{node.dir}/rabbit", "env", f"--chdir={node.dir}"
    return run(*inside, "sh", "-ec", adminctl + commands)


def step(node: Node, number: int) -> str:
    text = re.split(r"(?m)^### \d\. ", PAGE.partition("\n## Roll back")[0])[number]
    commands = "".join(re.findall(r"```sh\n(.*?)```", text, re.S))
    assert commands, f"step {number} has no commands"
    commands = commands.replace("PASSWORD@node1.example.com", f"{PASSWORD}@localhost")
    return shell(node, commands.replace("/etc/rabbitmq", str(node.dir)))


def move(node: Node, celery: Celery) -> None:
    def rabbit_is_empty() -> bool:
        counts = dict(re.findall(r"(?m)^(\S+)\t(\d+)$", step(node, 7)))
        return "celery" in counts and set(counts.values()) == {"0"}

    shell(node, f"rabbitmqctl add_user shop {PASSWORD}")
    shell(node, "rabbitmqctl set_permissions shop '.*' '.*' '.*'")
    shell(node, """rabbitmqctl set_policy long '^celery$' '{"max-length": 100000}'""")
    celery.urls = [f"amqp://shop:{PASSWORD}@127.0.0.1:{OLD_PORT}"]
    celery.start("worker")
    celery.start("client")
    celery.work(10)
    for number in 1, 2, 3:
        step(node, number)

    celery.urls = [f"amqp://shop:{PASSWORD}@{node.address('amqp')}"]
    celery.stop("worker")
    celery.start("worker")
    celery.wait_for_more("confirmed", 50)
    assert not rabbit_is_empty()
    step(node, 5)
    celery.wait_for_more("done", 10)
    with node.hang_gateway():  # the shovel sends jobs that are never stored
        celery.wait_for_more("confirmed", 10)
        node.kill("frontd-15")

    celery.stop("client")
    celery.start("client")
    celery.wait_for(rabbit_is_empty)
    step(node, 8)
    run(*RABBIT, "stop", node.dir / "rabbit")
    celery.work(10)
    print(f"ok {celery.name}: {len(celery.events('done'))} jobs", flush=True)


def main() -> None:
    programs = Celery("5.6.2", for_tomorrow=0), Celery("5.7.0", "quorum", for_tomorrow=0)
    subprocess.run([*RABBIT, "install"], stdout=subprocess.DEVNULL, check=True)
    if not enter_network():
        sys.exit(1)
    run("ip", "link", "set", "lo", "up")
    for celery in programs:
        with Node("--amqp") as node, ExitStack() as stack, celery:
            stack.callback(run, *RABBIT, "stop", node.dir / "rabbit")
            run(*RABBIT, "start", node.dir / "rabbit", str(OLD_PORT), env={"RABBIT_PLUGINS": ""})
            move(node, celery)
    print(f"{len(programs)} passed, 0 failed")


if __name__ == "__main__":
    main()
