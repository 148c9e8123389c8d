"""nodes: the machine of a round with its clock, and nodes that each have a disk of their own."""

import http.client
import json
import os
import re
import shlex
import shutil
import signal
import struct
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from .verdict import PATIENCE, Broken, Late, NotYet, Refused, Unsure, eventually, expect

DAEMONS = "frontd", "routerd", "logd", "raftd", "tierd", "pushd"
# Small files and short intervals, so that a few megabytes and seconds go a long way.
CONFIGURATION = {
    "FRONTD_TIMEOUTS_CATALOG": "2s",
    "FRONTD_TIMEOUTS_DRAIN_GRACE": "100ms",
    "LOGD_JOURNAL_FILE_SIZE": "1M",
    "LOGD_JOURNAL_RESERVE": "4M",
    "LOGD_JOURNAL_RELEASE_INTERVAL": "100ms",
    "LOGD_HISTORY_JOURNAL": "2M",
    "LOGD_LIMITS_BATCH_SIZE": "256K",
    "LOGD_LIMITS_RECORD_SIZE": "128K",
    "LOGD_MEMORY_TAIL": "1M",
    "LOGD_DB_CACHE": "256K",
    "LOGD_DB_SAVE_INTERVAL": "200ms",
    "LOGD_RETENTION_INTERVAL": "50ms",
    "RAFTD_JOURNAL_FILE_BYTES": "1M",
    "RAFTD_JOURNAL_RESERVE": "1M",
    "RAFTD_STORE_MAX_LAG": "5s",
    "RAFTD_CLUSTER_ADVERTISE": "127.0.0.1",
    **{f"{daemon.upper()}_HTTP_PORT": "0" for daemon in DAEMONS},
}
DISK_BYTES = 2**30
LASTING = "STORAGE_FULL", "READ_ONLY", "QUOTA", "DEDUP_FULL"  # although clients may try again


class Machine:
    """All programs share its clock. `commands` has what was done, and to which stream."""

    def __init__(self, folder: Path, programs: Path, library: Path) -> None:
        self.folder, self.programs = folder, programs
        self.build = library.parents[1]  # has the client libraries and their drivers
        self.earlier: Path | None = None  # the programs of the release that founds all clusters
        self.nodes: list[Node] = []
        self.commands: list[tuple[str, str]] = []
        self.subject: str | None = ""  # "": all streams; None: commands are not noted
        self.traces = False
        self.skipped_s = 0
        self.disk_bytes = DISK_BYTES  # of new nodes
        (folder / "machine").write_bytes(bytes(24))
        self.env = {f"RAILGUN_{key}": value for key, value in CONFIGURATION.items()}
        self.env |= {"PATH": os.environ["PATH"], "HOME": str(folder), "LD_PRELOAD": str(library)}
        authority = self.env["RAILGUN_FRONTD_TLS_CLIENT_CA"] = str(folder / "clients.pem")
        make = "openssl req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=Corp -days 36500 -out"
        subprocess.run([*make.split(), authority], capture_output=True, check=True)
        self.env |= {"MACHINE": str(folder / "machine"), "ASAN_OPTIONS": "verify_asan_link_order=0"}

    def now_ms(self) -> float:
        return (time.time() + self.skipped_s) * 1000

    def skip(self, seconds: int) -> None:
        """Let time pass at once: see tests/machine/daemon.h."""
        self.skipped_s += seconds
        with open(self.folder / "machine", "r+b") as file:
            os.pwrite(file.fileno(), struct.pack("q", self.skipped_s), 16)

    def note(self, command: str) -> None:
        command = re.sub(r"(.)\1{19,}", lambda run: f"{run[1]}{{{len(run[0])}}}", command)
        command = command.replace("\n", "\\n")
        if self.subject is not None and self.commands[-1:] != [(self.subject, command)]:
            self.commands.append((self.subject, command))
            if self.traces:
                print(time.strftime("%T"), command, flush=True)

    def remark(self, text: str) -> None:
        """Note what concerns all streams, even while commands are not noted."""
        subject, self.subject = self.subject, ""
        self.note(f"# {text}")
        self.subject = subject


class Node:
    def __init__(self, machine: Machine, number: int) -> None:
        machine.nodes.append(self)
        self.machine, self.number = machine, number  # in its cluster
        self.env: dict[str, str] = {}
        self.dir = machine.folder / f"node{len(machine.nodes)}"
        self.port = 20000 + 200 * len(machine.nodes)
        self.nats_port, self.kafka_port, self.amqp_port = range(self.port + 1, self.port + 4)
        self.disk = self.dir / "data"
        self.disk.mkdir(parents=True)
        self.mount(f"size={machine.disk_bytes},mode=0700")

    def mount(self, options: str) -> None:
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", self.disk], check=True)

    def leave_free(self, free_bytes: int) -> None:
        self.mount(f"remount,size={shutil.disk_usage(self.disk).used + free_bytes}")

    def copy_disk(self) -> Path:
        copy = Path(tempfile.mkdtemp(dir=self.machine.folder))
        shutil.copytree(self.disk, copy, dirs_exist_ok=True)
        return copy

    def replace_disk(self, copy: Path, *daemons: str) -> None:
        for daemon in daemons:
            shutil.rmtree(self.disk / daemon)
            shutil.copytree(copy / daemon, self.disk / daemon)

    def up(self, *more: str) -> None:
        ports = f"--port {self.port} --nats-port {self.nats_port} --kafka-port {self.kafka_port}"
        ports += f" --amqp-port {self.amqp_port} --amqp-monitor-port off"
        self.run("up", "--detach", *ports.split(), "--cluster-port", self.port + 100, *more)

    def hold(self, daemon: str) -> None:
        """Keep it from starting: see tests/machine/daemon.c. The node must be down."""
        (self.dir / f"run/{daemon}-0.http").unlink(missing_ok=True)
        (self.dir / f"etc/{daemon}.conf.held").touch()

    def release(self, daemon: str) -> None:
        (self.dir / f"etc/{daemon}.conf.held").unlink(missing_ok=True)

    def has_begun(self, daemon: str) -> bool:
        """To be ready, it may need the others."""
        return (self.dir / f"run/{daemon}-0.http").exists()

    def pids(self, name: str = "") -> list[int]:
        """Return the daemons that have this name, or all."""
        with suppress(OSError, ValueError):
            first = int((self.dir / "lock").read_text())
            pids = map(int, Path(f"/proc/{first}/task/{first}/children").read_text().split())
            return [pid for pid in pids if name in Path(f"/proc/{pid}/comm").read_text()]
        return []

    @contextmanager
    def paused(self, name: str = "") -> Iterator[None]:
        """No thread of the daemons with this name, or of any, runs meanwhile."""

        def check(pid: int) -> None:
            for file in Path(f"/proc/{pid}/task").glob("*/status"):
                with suppress(OSError):
                    expect("(stopped)" in file.read_text(), "a daemon does not pause")

        pids = self.pids(name)
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            for pid in pids:
                eventually(partial(check, pid))
            yield
        finally:
            for pid in pids:
                with suppress(ProcessLookupError):  # the supervisor ends a daemon that hangs
                    os.kill(pid, signal.SIGCONT)

    def kill(self) -> None:
        """Kill the supervisor and its daemons, and wait until they have let go of their files."""
        if not (pids := self.pids()):
            return
        pids.insert(0, int((self.dir / "lock").read_text()))
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for pid in pids:
            eventually(lambda: expect(not Path(f"/proc/{pid}").exists(), "a daemon stays"))

    def run(self, *words: object, stdin: str = "") -> str:
        """Run adminctl once, and return its output."""
        given = [str(word) for word in words]
        command = [str(self.machine.programs / "adminctl"), "-d", str(self.dir)]
        command += ["--timeout", f"{PATIENCE:.0f}s", *given]
        try:
            done = subprocess.run(
                command,
                input=stdin,
                env=self.machine.env | self.env,
                cwd=self.machine.folder,
                capture_output=True,
                text=True,
                timeout=2 * PATIENCE,
                check=False,
            )
        except subprocess.TimeoutExpired:
            raise Late(f"adminctl {shlex.join(given)} does not end") from None
        if done.returncode == 0:
            return done.stdout
        output = re.sub(r'.*"state": "ok".*\n', "", done.stdout)[-1200:]
        said = f"adminctl {shlex.join(given)[:200]}: {done.stderr.strip()} {output}"
        found = re.search(r'([A-Z_]+)(?: \(\d+\)|", ?"code")', done.stderr)
        error = found[1] if found else f"exit code {done.returncode}"
        if done.returncode < 0:
            raise Broken(f"{error}: {said}")
        if done.returncode == 5 and error not in LASTING:
            raise Unsure(said)
        raise Refused(error, said)

    def adminctl(self, *words: object, stdin: str = "") -> Any:
        """Run and note a command. Return its answer; for several lines of JSON, a list."""
        self.machine.note(f"adminctl {shlex.join(map(str, words))}")
        output = self.run("-o", "json", *words, stdin=stdin)
        return (
            lines(output) if words[0] in ("read", "keys", "consume") else json.loads(output or "0")
        )

    def insist(self, *words: object) -> Any:
        """Run a command that is safe to repeat, until the cluster is available for it."""
        return eventually(partial(self.adminctl, *words))

    def request(self, method: str, path: str, body: str = "", **headers: str) -> str:
        """Send one HTTP request. In the name of a header, _ stands for -."""
        headers = {name.replace("_", "-"): value for name, value in headers.items() if value}
        status, text = exchange(self.port, method, f"/v1/{path}", body, headers)
        if status < 300:
            return text
        problem = json.loads(text)
        said = f"{method} {path}: {problem['error']} {problem.get('detail')}"
        if status in (408, 429, 503, 504) and problem["error"] not in LASTING:
            raise Unsure(said) if status == 504 else NotYet(said)
        raise Refused(problem["error"], said)

    def get(self, path: str) -> Any:
        text = eventually(lambda: self.request("GET", path))
        return lines(text) if "/records" in path else json.loads(text)

    def http(self, method: str, path: str, body: object = "", **headers: str) -> Any:
        """Send and note a request that changes something."""
        text = body if isinstance(body, str) else json.dumps(body)
        shown = "".join(f" {name}:{value}" for name, value in headers.items() if value)
        self.machine.note(f"{method} /v1/{path}{shown.replace('_', '-')} {text[:1500]}")
        answer = eventually(lambda: self.request(method, path, text, **headers), repeatable=False)
        return json.loads(answer or "0")

    def ensure(self, path: str, body: object = "") -> None:
        eventually(partial(self.http, "PUT", path, body))

    def metrics(self, daemon: str = "logd-0") -> Counter[str]:
        """Return the sum of each metric, without "railgun_"."""
        port = int((self.dir / f"run/{daemon}.http").read_text().split(":")[1])
        text = eventually(lambda: exchange(port, "GET", "/metrics", "", {}))[1]
        sums = Counter[str]()
        for name, value in re.findall(r"^railgun_(\w+).* (\d+)$", text, re.M):
            sums[name] += int(value)
        return sums


def lines(text: str) -> list[Any]:
    return [json.loads(line) for line in text.splitlines()]


def exchange(
    port: int, method: str, path: str, body: str, headers: dict[str, str]
) -> tuple[int, str]:
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as link:
        try:
            link.request(method, path, body.encode() or None, headers)
            answer = link.getresponse()
            return answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise Unsure(f"{method} {path}: {error!r}") from None
