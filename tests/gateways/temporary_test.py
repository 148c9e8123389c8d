"""`adminctl up --temporary` and its Python package, and nodes in unusual folders."""

import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from subprocess import PIPE
from unittest.mock import patch

import pika  # type: ignore[import]
from gateway_node import HERE, PATIENCE, SEED, Node, Skipped, build_dir, main, run, wait_for

PACKAGE = HERE.parents[1] / "sdk/server"
sys.path.append(str(PACKAGE))

import railgun_server  # noqa: E402

UP = "adminctl", "up", "--temporary"
MIB = 1 << 20


def processes(folder: Path) -> dict[int, str]:
    """Return the names of the processes that were started with this TMPDIR."""
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if b"TMPDIR=%s\0" % bytes(folder) in (process / "environ").read_bytes():
                found[int(process.name)] = (process / "comm").read_text().strip()
    return found


@contextmanager
def nothing_left(name: str = "tmp") -> Iterator[Path]:
    """Set a new TMPDIR. Afterwards it must become empty, and its processes must end."""
    with tempfile.TemporaryDirectory(prefix="rg-") as top:
        folder = Path(top, name)
        folder.mkdir(parents=True)
        with patch.dict(os.environ, TMPDIR=str(folder)):
            yield folder
        wait_for(lambda: not processes(folder))
        assert not list(folder.iterdir())


@contextmanager
def mounted(*words: str | Path) -> Iterator[None]:
    if "OWN_MOUNTS" not in os.environ:
        raise Skipped("it cannot mount a file system")
    run("mount", *words)
    try:
        yield
    finally:
        run("umount", "--lazy", words[-1])


def refuses(code: int, pattern: str, *command: str | Path) -> None:
    done = subprocess.run(command, input="", capture_output=True, text=True, timeout=PATIENCE)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (code, "", 1), done
    assert re.search(pattern, done.stderr), done


def listening(folder: Path) -> set[str]:
    pids = processes(folder)
    lines = run("ss", "-Hltnp").splitlines()
    return {
        line.split()[3].rpartition(":")[0]
        for line in lines
        if any(f"pid={pid}," in line for pid in pids)
    }


def use_all_protocols(node: railgun_server.Member, name: str) -> None:
    run("kcat", "-b", node.kafka, "-P", "-t", name, stdin="pear\n")
    assert run("adminctl", "--server", node.address, "read", name) == "pear\n"
    assert name in run("curl", "-sf", "--noproxy", "*", f"{node.http}/v1/streams")
    host, port = node.nats.split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as nats:
        assert json.loads(nats.makefile().readline().removeprefix("INFO"))["jetstream"]
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url)) as connection:
        connection.channel().queue_declare(f"{name}-jobs")
    check = f"http://{node.amqp_monitor}/api/health/checks/ready-to-serve-clients"
    assert "ok" in run("curl", "-sf", "--noproxy", "*", check)


def test_a_node_is_small_serves_all_protocols_and_ignores_the_settings_of_its_user(_: Node) -> None:
    with nothing_left("/".join(["it's \"ä\" $HOME, %s\\" * 8] * 3)) as folder:
        own = {name: str(folder / "home") for name in ("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME")}
        own |= {"RAILGUN_LOGD_DATA_DIR": str(folder / "data"), "RAILGUN_FRONTD_NO_SUCH_KEY": "1"}
        own |= {"RAILGUN_SERVER": f"unix:{folder}/other", "RAILGUN_CONTEXT": "other"}
        with patch.dict(os.environ, own), railgun_server.Node() as node:
            assert int(run("du", "-sk", node.dir).split()[0]) < 16 * 1024
            use_all_protocols(node, "orders")
            large = ("x" * 1_000_000 + "\n") * 5
            node.adminctl("pub", "orders", input=large)
            node.adminctl("user", "add", "shop", "--role", "write")
            node.kill()
            node.start()
            assert node.adminctl("read", "orders") == "pear\n" + large
        assert not node.dir.exists() and not processes(folder)


def test_each_line_gets_one_answer_and_the_end_of_the_input_ends_the_node(_: Node) -> None:
    with nothing_left():
        wrong = "kill 0\nkill 2\nstart\nstop 1\nkill 1\0\nkill 1" + " " * 100 + "0\n"
        first, *answers = map(json.loads, run(*UP, stdin=wrong + "\nkill 1\r\n").splitlines())
        assert first["nodes"][0]["address"] == first["address"]
        assert [answer.get("state") for answer in answers] == [None] * 6 + ["killed"]
        assert "give it a pipe" in run("sh", "-c", '"$@" < /dev/null 2>&1', "sh", *UP)


def test_nothing_is_left_whichever_process_is_killed(_: Node) -> None:
    # We keep the pipe open, as a forked child of the test would.
    script = "sh", "-c", '"$@"; true', "sh", *UP
    for victim in "test", "group", "adminctl", "supervisor", "cleaner", "starting":
        with ExitStack() as pipes, nothing_left() as folder:
            command = script if victim in ("test", "group") else UP
            child = subprocess.Popen(command, stdin=PIPE, stdout=PIPE, start_new_session=True)
            pipes.enter_context(child)
            assert child.stdout
            if victim == "starting":
                wait_for(lambda: list(folder.iterdir()))
            else:
                lock = Path(json.loads(child.stdout.readline())["dir"], "lock")
            if victim == "supervisor":
                os.kill(int(lock.read_text()), signal.SIGKILL)
                assert child.wait(PATIENCE) == 1
            elif victim == "cleaner":
                pids = {name: pid for pid, name in processes(folder).items()}
                os.kill(pids["railgun-cleaner"], signal.SIGKILL)
                child.terminate()
                assert child.wait(PATIENCE) == 0
            else:
                os.kill(-child.pid if victim == "group" else child.pid, signal.SIGKILL)


def test_cleaning_follows_no_link_and_enters_no_mount(_: Node) -> None:
    with tempfile.TemporaryDirectory(prefix="rg-") as top, patch.dict(os.environ, TMPDIR=top):
        kept = Path(top, "mine/kept")
        kept.parent.mkdir()
        kept.touch()
        with railgun_server.Node() as node:
            (node.dir / "link").symlink_to(kept.parent)
            (node.dir / "mount").mkdir()
            with mounted("--bind", kept.parent, node.dir / "mount"):
                node.close()
        assert kept.exists() and os.listdir(node.dir) == ["mount"]


def test_three_nodes_listen_on_loopback_and_survive_kills(_: Node) -> None:
    with nothing_left() as folder, railgun_server.Cluster() as cluster:
        assert listening(folder) - {"[::1]"} == {"127.0.0.1"}
        assert "3 brokers" in run("kcat", "-b", cluster.kafka, "-L", "-m", "60")
        cluster.adminctl("--timeout", "60s", "stream", "ensure", "orders")
        cluster.adminctl("--timeout", "60s", "pub", "orders", "pear")
        cluster.nodes[0].kill()
        assert list(processes(folder).values()).count("logd") == 2
        cluster.adminctl("--timeout", "60s", "pub", "orders", "plum")
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        assert cluster.adminctl("--timeout", "60s", "read", "orders") == "pear\nplum\n"
        use_all_protocols(cluster.nodes[0], "later")


def test_fifty_start_at_once(_: Node) -> None:
    count = 5 if build_dir().name in ("asan", "tsan") else 50  # more would starve other tests
    with nothing_left(), ExitStack() as stack, ThreadPoolExecutor(count) as pool:
        starts = [pool.submit(railgun_server.Node, "--timeout", "5m") for _i in range(count)]
        nodes = [stack.enter_context(start.result()) for start in starts]
        assert len({at for n in nodes for at in (n.address, n.kafka, n.nats)}) == 3 * count
        for node in nodes:
            use_all_protocols(node, "orders")


def test_the_package_gives_pytest_a_fixture_and_runs_adminctl(_: Node) -> None:
    with nothing_left() as folder:
        file = folder.parent / "test_it.py"
        file.write_text("def test_it(railgun_node): railgun_node.adminctl('stream', 'ensure', 'a')")
        env = {"PYTHONPATH": str(PACKAGE), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        python = sys.executable, "-B", "-m"
        run(*python, "pytest", "-p", "railgun_server.pytest_plugin", file, env=env)
        assert run(*python, "railgun_server", "--version", env=env).startswith("adminctl ")


def test_a_start_that_fails_says_why_in_one_line(other: Node) -> None:
    with nothing_left() as folder:
        refuses(2, "does not work with --detach", *UP, "--detach")
        refuses(2, "does not work with --listen", *UP, "--listen", "127.0.0.2")
        refuses(2, "leave out --dir", *UP, "--dir", folder)
        refuses(2, "1 or 3", *UP, "--nodes", "2")
        refuses(2, "DAEMON.KEY=VALUE", *UP, "--set", "kafka.partitions=3")
        refuses(2, "chooses its folders", *UP, "--set", f"logd.data_dir={folder}")
        refuses(1, "frontd does not start.*number", *UP, "--set", "frontd.kafka.partitions=many")
        refuses(1, "in use", *UP, "--kafka-port", other.address("kafka").split(":")[1])
        refuses(1, "No such file.*TMPDIR", "env", f"TMPDIR={folder}/missing", *UP)
    with nothing_left(os.fsdecode(b"\xff")):
        refuses(1, "not UTF-8", *UP)


def test_a_folder_that_cannot_be_written_is_refused_with_uid_and_remedy(_: Node) -> None:
    plain = ["setpriv", "--bounding-set=-all"] if os.geteuid() == 0 else []
    denied = f"uid {os.geteuid()}: Permission denied.*chown"
    with nothing_left() as folder:
        folder.chmod(0o500)
        refuses(6, f"{denied}.*TMPDIR", *plain, *UP)
        for number, part in enumerate([".", "etc", "run", "data", "data/logd"]):
            own = folder.parent / str(number)
            (own / part).mkdir(0o500, parents=True)
            refuses(6, f"{denied}.*--dir", *plain, "adminctl", "up", "--port", "0", "--dir", own)
        with mounted("-t", "tmpfs", "-o", "ro", "none", folder):
            refuses(1, "Read-only.*writable", "adminctl", "up", "--port", "0", "--dir", folder)


def test_a_node_on_a_small_disk_takes_more_than_the_disk_holds_over_time(_: Node) -> None:
    lines = (random.Random(SEED).randbytes(50_000).hex() + "\n") * 80
    node = Node()
    with mounted("-t", "tmpfs", "-o", "size=64M,mode=0700", "none", node.dir):
        node.env["XDG_STATE_HOME"] = str(node.dir)
        node.up()

        def replaces_records() -> bool:
            node.adminctl("stream", "purge", "logs", "--yes", "logs")
            command = node.command("pub", "logs")
            done = subprocess.run(command, input=lines, text=True, capture_output=True)
            assert done.returncode == 0 or "STORAGE_FULL" in done.stderr, done.stderr
            return done.returncode == 0

        try:
            assert "too small" not in (node.dir / "log/logd.log").read_text()
            node.adminctl("stream", "ensure", "logs")
            for _round in range(64 * MIB // len(lines) + 1):
                wait_for(replaces_records)
            assert node.adminctl("read", "logs") == lines
        finally:
            node.adminctl("down")
    node.folder.cleanup()


def test_a_node_keeps_the_size_of_its_files_if_its_small_disk_holds_them(_: Node) -> None:
    node = Node()
    with mounted("-t", "tmpfs", "-o", "size=300M,mode=0700", "none", node.dir):
        node.env["XDG_STATE_HOME"] = str(node.dir)
        node.up()
        node.adminctl("down")
        subprocess.run(["mount", "-o", "remount,size=250M", node.dir], check=True)
        node.up()
        try:
            node.adminctl("stream", "ensure", "logs")
            lines = (random.Random(SEED).randbytes(50_000).hex() + "\n") * 200
            command = node.command("pub", "logs")
            subprocess.run(command, input=lines, text=True, capture_output=True, check=True)
        finally:
            node.adminctl("down")
        assert 64 * MIB in [file.stat().st_size for file in node.dir.glob("data/logd/*/*.jnl")]
    node.folder.cleanup()


if __name__ == "__main__":
    tried = subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False)
    if "OWN_MOUNTS" not in os.environ and tried.returncode == 0:
        os.environ["OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, "-B", *sys.argv])
    os.environ["PATH"] = f"{build_dir()}/bin:{os.environ['PATH']}"
    os.environ.pop("RAILGUN_ADMINCTL", None)
    main(globals())
