"""amqp_programs: installs and runs the workers and clients of RabbitMQ's frameworks.

They get the servers in AMQP_URLS. A client sends jobs and questions without end. Both append lines
to the file EVENTS: "confirmed JOB", "done JOB", "answered QUESTION", or "wrong" and either.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from gateway_node import HERE, PATIENCE, SEED, run, wait_for

SOURCES = HERE / "frameworks"
INSTALLED = HERE.parents[1] / "build/frameworks"


def install_once(folder: Path, pins: Path, *command: str | Path) -> None:
    """Run an installer, unless it has filled the folder with these versions."""
    done = folder / "installed"
    if not done.exists() or done.read_text() != pins.read_text():
        subprocess.run(command, check=True)
        done.write_text(pins.read_text())


class Program:
    """The processes of one framework, by their roles. Use it with `with`."""

    name = ""
    roles: tuple[str, ...] = ("worker", "client")
    answers = 3  # that show that requests work

    def __init__(self) -> None:
        """Installs what is missing, and so needs the network."""
        self.urls: list[str] = []
        self.env: dict[str, str] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> None:
        self.temporary = tempfile.TemporaryDirectory(prefix="rg-")
        self.folder = Path(self.temporary.name)
        (self.folder / "events").touch()

    def __exit__(self, failure: object, *_: object) -> None:
        for role in list(self.processes):
            self.stop(role)
        if failure:
            for log in self.folder.glob("*.log"):
                print(f"--- {log.name}", log.read_text(errors="replace")[-5000:], sep="\n")
            print("not done:", *sorted(self.unfinished())[:20])
            print(f"FAILED {self.name}, SEED={SEED}", flush=True)
        self.temporary.cleanup()

    def command(self, role: str) -> list[str | Path]:
        raise NotImplementedError

    def start(self, role: str) -> None:
        env = {"AMQP_URLS": " ".join(self.urls), "EVENTS": str(self.folder / "events"), **self.env}
        with (self.folder / f"{role}.log").open("a") as log:
            self.processes[role] = subprocess.Popen(
                self.command(role), env=os.environ | env, stdout=log, stderr=log, process_group=0
            )

    def stop(self, role: str) -> None:
        process = self.processes.pop(role)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def on_exit(self, role: str) -> None:
        raise AssertionError(f"the {role} has ended")

    def events(self, kind: str) -> set[str]:
        whole_lines = (self.folder / "events").read_text().split("\n")[:-1]
        return {line.split()[1] for line in whole_lines if line.startswith(kind)}

    def unfinished(self) -> set[str]:
        return self.events("confirmed") - self.events("done")

    def wait_for(self, condition: Callable[[], object]) -> None:
        def holds() -> object:
            for role in [role for role, each in self.processes.items() if each.poll() is not None]:
                self.on_exit(role)
            assert not self.events("wrong"), f"wrong or too early: {self.events('wrong')}"
            return condition()

        wait_for(holds)

    def wait_for_more(self, kind: str, count: int) -> None:
        count += len(self.events(kind))
        self.wait_for(lambda: len(self.events(kind)) >= count)

    def work(self, jobs: int) -> None:
        """Wait for new jobs and answers, and until all that is confirmed by then is done."""
        self.wait_for_more("confirmed", jobs)
        self.wait_for_more("answered", self.answers)
        confirmed = self.events("confirmed")
        self.wait_for(lambda: confirmed <= self.events("done"))

    @contextmanager
    def backlog(self) -> Iterator[None]:
        """Suspend the worker, so that some confirmed jobs are in the servers' hands alone."""
        self.processes["worker"].send_signal(signal.SIGSTOP)
        self.wait_for_more("confirmed", 10)
        yield
        self.processes["worker"].send_signal(signal.SIGCONT)

    def check_monitor(self) -> None:
        """Check the framework's own monitor, if it has one."""


class Celery(Program):
    roles = (*Program.roles, "flower")

    def __init__(
        self, version: str, queue_type: str = "classic", for_tomorrow: int = 10, prefetch: int = 8
    ) -> None:
        """The jobs for tomorrow are more than the worker's prefetch, and must not stop it."""
        super().__init__()
        self.name = f"celery-{version}-{queue_type}"
        packages, pins = INSTALLED / f"celery-{version}", SOURCES / "celery.txt"
        pip = sys.executable, "-m", "pip", "install", "-qU", "--no-compile", f"--target={packages}"
        install_once(packages, pins, *pip, "-r", pins, f"celery=={version}", f"kombu=={version}")
        self.env = {
            "PYTHONPATH": f"{packages}:{SOURCES}",
            "PYTHONPYCACHEPREFIX": str(INSTALLED / "compiled"),
            "QUEUE_TYPE": queue_type,
            "JOBS_FOR_TOMORROW": str(for_tomorrow),
            "PREFETCH_MULTIPLIER": str(prefetch // 2),
            "FLOWER_UNAUTHENTICATED_API": "true",
        }

    def command(self, role: str) -> list[str | Path]:
        celery = "celery -A celery_jobs"
        api = f"http://guest:guest@{urlsplit(self.urls[0]).hostname}:15672/api/"
        words = {
            "client": "celery_jobs",
            "worker": f"{celery} worker --concurrency=2",
            "flower": f"{celery} flower --address=127.0.0.1 --port=5555 --broker-api={api}",
        }
        return [sys.executable, "-m", *words[role].split()]

    def flower(self, route: str) -> Any:
        with suppress(ConnectionRefusedError):  # it is still starting
            connection = HTTPConnection("127.0.0.1", 5555, PATIENCE)
            connection.request("GET", f"/api/{route}")
            return json.load(connection.getresponse())
        return {}

    def check_monitor(self) -> None:
        """Flower reaches the worker, gets its events, and shows the length of its queue."""

        def workers() -> list[dict[str, Any]]:
            return list(self.flower("workers?refresh=1").values())

        def length() -> int:
            return sum(each["messages"] for each in self.flower("queues/length")["active_queues"])

        self.wait_for(lambda: any("active_queues" in each for each in workers()))
        known = self.flower("tasks").keys()
        self.wait_for(lambda: self.flower("tasks?state=SUCCESS&limit=5").keys() - known)
        with self.backlog():
            self.wait_for(lambda: length() >= 30)


class Spring(Program):
    name = "spring"

    def __init__(self) -> None:
        super().__init__()
        package = "org.springframework.amqp:spring-rabbit:4.2.1"
        installer = ["sh", str(HERE.parent / "lib/jars.sh"), "spring-amqp", package]
        self.jars = subprocess.check_output(installer, text=True).strip() + "/*"

    def __enter__(self) -> None:
        super().__enter__()
        strictly = "-proc:none", "-Xlint:all,-path,-classfile", "-Werror"
        run("javac", *strictly, "-cp", self.jars, "-d", self.folder, SOURCES / "SpringJobs.java")

    def command(self, role: str) -> list[str | Path]:
        thrifty = "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"
        return ["java", *thrifty, "-cp", f"{self.folder}:{self.jars}", "SpringJobs", role]


class Nest(Program):
    name = "nest"

    def __init__(self) -> None:
        super().__init__()
        folder = SOURCES / "nest"
        npm = "npm ci --ignore-scripts --no-audit --no-fund --loglevel=error --prefix".split()
        install_once(folder / "node_modules", folder / "package-lock.json", *npm, folder)

    def command(self, role: str) -> list[str | Path]:
        return ["node", SOURCES / "nest/jobs.mjs", role]


class Symfony(Program):
    name, answers = "symfony", 0

    def command(self, role: str) -> list[str | Path]:
        return ["php", SOURCES / "messenger_jobs.php", role]

    def on_exit(self, role: str) -> None:
        """It takes one address, so do the work of a supervisor and a load balancer."""
        log = (self.folder / f"{role}.log").read_text()
        assert "Server channel error" not in log, "the gateway has refused something"
        self.urls.append(self.urls.pop(0))
        self.start(role)
