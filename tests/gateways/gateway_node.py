"""gateway_node: real nodes for the tests of NATS, Kafka and AMQP clients.

Each NAME_test.py in this folder is one job of the runner (`make test T=gateways/NAME`):

    def test_something(node: Node) -> None: ...

    if __name__ == "__main__":
        main(globals())

By hand: NAME_test.py BUILD_DIR [WORD...], for the tests whose names contain one of the words.
-WORD leaves tests out.
"""

import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

import crashes  # noqa: E402

HERE = Path(__file__).resolve().parent
PATIENCE = 90  # seconds for one step
SEED = int(os.environ.get("SEED") or 1)


class Skipped(Exception):
    """This machine lacks what the test needs."""


def node_command(file: str) -> list[str]:
    """Return the command for a JavaScript file of this folder. Raise Skipped if it cannot run."""
    if not (HERE / "node_modules").exists():
        raise Skipped("its packages are missing: npm ci --prefix tests/gateways")
    return ["node", str(HERE / file)]


def newest_kafka_python() -> Path:
    """Return a Python whose confluent_kafka has group.protocol=consumer, or raise Skipped."""
    python = Path(os.environ.get("KAFKA_CONDA", HERE.parent.parent / "build/conda"), "bin/python")
    if not python.exists():
        raise Skipped("no new librdkafka: tests/lib/deps.sh installs it if micromamba exists")
    return python


def build_dir() -> Path:
    """Return the folder of the build under test."""
    return Path(sys.argv[1]).resolve()


def run(*command: str | Path, stdin: str = "", env: Mapping[str, str] | None = None) -> str:
    """Run a program, which must succeed. Return its output."""
    done = subprocess.run(
        command,
        input=stdin,
        env={**os.environ, **(env or {})},
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    assert done.returncode == 0, f"{command}: {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def wait_for(condition: Callable[[], object]) -> None:
    """Return as soon as the condition holds."""
    began = time.monotonic()
    while not condition():
        waited = time.monotonic() - began
        if waited > PATIENCE:
            raise TimeoutError("the condition never held")
        time.sleep(min(0.02 + waited / 10, 0.25))  # a look may start a program


class Node:
    """A node, by default for NATS and Kafka. Use it with `with`. `options` go to `up`."""

    def __init__(self, *options: str, env: Mapping[str, str] | None = None) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="rg-")
        self.dir = Path(self.folder.name)
        self.program = build_dir() / "bin/adminctl"
        self.options = options or ("--nats-port", "0", "--kafka-port", "0")
        self.env = {"RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE": "100ms", **(env or {})}
        self.prefix: list[str] = []  # of each command for it
        for daemon in "FRONTD", "ROUTERD", "LOGD", "RAFTD", "TIERD", "PUSHD":
            self.env.setdefault(f"RAILGUN_{daemon}_HTTP_PORT", "0")

    def __enter__(self) -> "Node":
        try:
            self.up()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        subprocess.run([self.program, "down", "--dir", self.dir], capture_output=True, check=False)
        reports = crashes.reports_in(self.dir)
        self.folder.cleanup()
        assert not reports, reports

    def up(self) -> None:
        """Start the node, also again."""
        port = () if "--port" in self.options else ("--port", "0")
        up = ("up", "--dir", str(self.dir), "--detach", *port, *self.options)
        run(*self.prefix, self.program, *up, env=self.env)

    def signal_all(self, how: int) -> None:
        """Send a signal to all processes of the node."""
        first = (self.dir / "lock").read_text().strip()
        # A daemon that outlived its parent would stop in order, and hand over its streams.
        if how == signal.SIGKILL:
            os.kill(int(first), signal.SIGSTOP)
        children = Path(f"/proc/{first}/task/{first}/children").read_text().split()
        for pid in [*children, first] if how == signal.SIGKILL else [first, *children]:
            with suppress(ProcessLookupError):
                os.kill(int(pid), how)

    def address(self, protocol: str) -> str:
        """Return host:port for a protocol, such as "nats", "kafka" or "amqp"."""
        address = (self.dir / f"run/frontd-15.{protocol}.address").read_text().strip()
        host = self.env.get("RAILGUN_FRONTD_LISTEN_ADVERTISE") if self.prefix else None
        return f"{host}:{address.rpartition(':')[2]}" if host else address

    def amqp_url(self, login: str = "guest:guest", vhost: str = "%2F") -> str:
        """Return the URL for AMQP clients. The node needs the options "--amqp-port", "0"."""
        return f"amqp://{login}@{self.address('amqp')}/{vhost}"

    def log(self) -> str:
        """Return the log of the gateway."""
        return self.log_of("frontd-15")

    def log_of(self, daemon: str) -> str:
        """Return the log of a daemon, such as "logd". Release 0.5.0 has no gateway.log."""
        gateway = self.dir / "log/gateway.log"
        is_gateway = daemon == "frontd-15" and gateway.exists()
        file = gateway if is_gateway else self.dir / f"log/{daemon}.log"
        return file.read_text(errors="replace")

    def metric(self, name: str, daemon: str = "logd-0") -> int:
        """Return the sum of a daemon's metric. `name` is without "railgun_"."""
        address = (self.dir / f"run/{daemon}.http").read_text().strip()
        text = run(*self.prefix, "curl", "-sf", "--noproxy", "*", f"http://{address}/metrics")
        values = re.findall(rf"^railgun_{name}\b.* (\d+)$", text, re.M)
        assert values, f"there is no metric {name}"
        return sum(map(int, values))

    def pid(self, daemon: str) -> int:
        """Return the newest process of a daemon, such as "logd"."""
        return int(re.findall(r'event="starting".* pid=(\d+)', self.log_of(daemon))[-1])

    def kill(self, daemon: str, how: int = signal.SIGKILL) -> None:
        """Send a signal to a daemon. If it dies, the node starts it again."""
        os.kill(self.pid(daemon), how)

    @contextmanager
    def hang(self, daemon: str) -> Iterator[None]:
        """Suspend a daemon, and also the supervisor, which would soon kill it."""
        supervisor = int((self.dir / "lock").read_text())
        os.kill(supervisor, signal.SIGSTOP)
        self.kill(daemon, signal.SIGSTOP)
        try:
            yield
        finally:
            self.kill(daemon, signal.SIGCONT)
            os.kill(supervisor, signal.SIGCONT)

    def hang_gateway(self) -> AbstractContextManager[None]:
        """Suspend the gateway's frontd."""
        return self.hang("frontd-15")

    def command(self, *words: str) -> list[str]:
        """Return a command line of adminctl for this node."""
        return [*self.prefix, str(self.program), "--dir", str(self.dir), *words]

    def adminctl(self, *words: str, stdin: str = "") -> str:
        """Run adminctl, which must succeed. Return its output."""
        return run(*self.command(*words), stdin=stdin)

    def javascript(self, file: str, *words: str) -> str:
        """Run a file of this folder, with the variables NATS, KAFKA, AMQP, ADMINCTL, NODE_DIR."""
        env = {"ADMINCTL": str(self.program), "NODE_DIR": str(self.dir)}
        for protocol in "nats", "kafka", "amqp":
            if f"--{protocol}-port" in self.options:
                env[protocol.upper()] = self.address(protocol)
        return run(*node_command(file), *words, env=env)

    def go(self, file: str, protocol: str, *options: str) -> str:
        """Run a file of this folder with the gateway's address. The options are for go_build.sh."""
        program = str(self.dir / Path(file).stem)
        build = "sh", "../lib/go_build.sh", *options, program, file
        subprocess.run(build, cwd=HERE, check=True)  # it may take longer than one step
        return run(program, self.address(protocol))


def main(names: Mapping[str, Any], *options: str) -> None:
    """Run the functions test_*, all with the same node, and exit."""
    unwanted = [word[1:] for word in sys.argv[2:] if word.startswith("-")]
    wanted = [word for word in sys.argv[2:] if not word.startswith("-")] or [""]
    tests = [name for name in names if name.startswith("test_") and any(w in name for w in wanted)]
    tests = [name for name in tests if not any(word in name for word in unwanted)]
    failed = skipped = 0
    with Node(*options) as node:
        for name in tests:
            start = time.monotonic()
            try:
                names[name](node)
                print(f"ok {name} {time.monotonic() - start:.2f} s", flush=True)
            except Skipped as reason:
                skipped += 1
                print(f"skipped {name}: {reason}", flush=True)
            except Exception as error:
                failed += 1
                traceback.print_exc()
                late = " (timeout)" * isinstance(error, (TimeoutError, subprocess.TimeoutExpired))
                print(f"FAILED {name} {time.monotonic() - start:.2f} s{late}", flush=True)
        log = node.log()
    if log.count('event="starting"') > 1:
        print("FAILED the gateway was restarted")
        failed = failed or 1
    if failed:
        print(log[-3000:])
    print(f"{len(tests) - failed - skipped} passed, {failed} failed")
    sys.exit(failed != 0)
