"""disks_test: `adminctl up --disk`, and what happens when a disk is missing, replaced or hangs."""

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from gateway_node import PATIENCE, Node, Skipped, build_dir, main, run, wait_for
from terminal import in_terminal

EXT4_IOC_SHUTDOWN = 0x8004587D


class Machine:
    """The first node's folder `a`, and the disks `b` and `c`."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.a, self.b, self.c = root / "a", root / "b", root / "c"
        self.program = build_dir() / "bin/adminctl"

    def says(self, code: int, pattern: str, *words: str | Path) -> str:
        """Run adminctl for the first node, check how it ends, and return its standard output."""
        command = [str(word) for word in (self.program, "--dir", self.a, *words)]
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=PATIENCE, check=False
        )
        text = done.stdout + done.stderr
        assert done.returncode == code and re.search(pattern, text), (words, done.returncode, text)
        return done.stdout

    def ask(self, *words: str | Path) -> Any:
        """Return the JSON of a command that succeeds."""
        return json.loads(self.says(0, "", "-o", "json", *words))

    def up(self, *words: str | Path, code: int = 0, says: str = "") -> list[str]:
        """Start it, and return the state of each disk."""
        result = json.loads(self.says(code, says, "-o", "json", "up", "--detach", *words))
        return [disk["state"] for disk in result["disks"]]


@contextmanager
def machine() -> Iterator[Machine]:
    """A machine that was never started."""
    with tempfile.TemporaryDirectory(prefix="rg-") as root:
        try:
            yield Machine(Path(root).resolve())
        finally:
            for lock in Path(root).glob("*/lock"):
                down = build_dir() / "bin/adminctl", "down", "--dir", lock.parent
                subprocess.run(down, capture_output=True, timeout=PATIENCE, check=False)


@contextmanager
def unmounted(folder: Path) -> Iterator[None]:
    """Put an empty folder in its place, which must stay empty."""
    away = folder.rename(folder.with_suffix(".away"))
    folder.mkdir()
    yield
    assert not list(folder.iterdir())
    away.replace(folder)


def pid_of(folder: Path, daemon: str = "") -> int:
    """Return the process of a daemon, or of the supervisor."""
    return int((folder / (f"run/{daemon}.lock" if daemon else "lock")).read_text())


def has_ended(pid: int) -> bool:
    """Is the process gone, or a zombie?"""
    with suppress(OSError):
        return ") Z " in Path(f"/proc/{pid}/stat").read_text()
    return True


def test_each_disk_gets_a_node_that_all_commands_know(_: Node) -> None:
    with machine() as m:
        (m.b / "lost+found").mkdir(parents=True)
        (m.root / "link").symlink_to(m.b)
        m.says(2, "given twice", "up", "--disk", m.b, "--disk", m.root / "link")
        m.says(2, "given twice", "up", "--disk", m.a)
        assert not m.a.exists()
        options = "--kafka", "--nats", "--zone", "west", "--disk", m.b, "--disk", m.c
        first = m.ask("up", "--detach", *options)
        ports = [[int(d[k].split(":")[1]) for d in first["disks"]] for k in ("address", "kafka")]
        assert ports == [[7470, 17000, 17500], [9092, 17001, 17501]]
        assert [disk["node"] for disk in first["disks"]] == [1, 2, 3]
        nodes = m.ask("cluster", "status", "--wait")["nodes"]
        assert [(n["machine"], n["zone"]) for n in nodes] == [(first["machine"], "west")] * 3
        m.says(4, "already", "up", "--detach", *options)
        m.says(4, "cannot change", "up", "--machine", "other")

        assert len(m.ask("status")["daemons"]) == 7
        logds = [d for d in m.ask("status", "--all")["daemons"] if d["daemon"] == "logd-0"]
        assert {d["pid"] for d in logds} == {pid_of(at, "logd-0") for at in (m.a, m.b, m.c)}
        for words in ["status"], ["top", "--once", "-i", "100ms"]:
            text = in_terminal([m.program, "--dir", m.a, *words]).text
            assert text.count("gateway") == 3 and "frontd-15" not in text, text
        m.says(1, f"{m.a} and {m.c} share a file system", "doctor")
        m.ask("debug", "bundle", m.root / "bundle")
        with tarfile.open(m.root / "bundle") as bundle:
            assert "railgun-debug/disk-3/log.txt" in bundle.getnames()

        m.up("--routerd", "2")
        assert not has_ended(pid_of(m.c, "routerd-1"))
        with (m.a / "etc/logd.conf").open("a") as conf:
            conf.write('drain_timeout = "29s";\n')
        os.kill(pid_of(m.a), signal.SIGHUP)
        wait_for(lambda: "drain_timeout" in (m.c / "log/logd.log").read_text())

        assert {d["state"] for d in m.ask("down")["disks"]} == {"stopped"}
        m.says(0, "no damage", "fsck", m.a)
        with unmounted(m.c):
            m.says(1, f"{m.c} .*is empty", "fsck", m.a)
        again = m.ask("up", "--detach")
        assert [d | {"pid": 0} for d in again["disks"]] == [d | {"pid": 0} for d in first["disks"]]


def test_a_disk_that_is_not_there_is_refused_and_the_others_start(_: Node) -> None:
    with machine() as m:
        m.up("--disk", m.b, "--disk", m.c)
        wait_for(lambda: all(node["voter"] == "yes" for node in m.ask("node", "ls")))
        supervisor, logd = pid_of(m.b), pid_of(m.b, "logd-0")
        with unmounted(m.b):
            with suppress(ProcessLookupError):
                os.kill(logd, signal.SIGKILL)
            wait_for(lambda: has_ended(supervisor))
            m.says(5, f"{m.b} is empty", "status")
            m.says(1, f"{m.b} is empty", "doctor")
            m.says(1, f"{m.b} is empty", "up", "--detach", "--dir", m.b)
            m.ask("down")
            refusals = f"(?s)cannot tell whether.*{m.b} is empty: its disk may not be mounted"
            states = m.up("--disk", m.b, "--forget-disk", m.b, code=5, says=refusals)
            assert states == ["running", "failed", "running"]
        assert m.up() == ["running"] * 3
        m.ask("down")

        with unmounted(m.a):
            assert m.up(code=1, says=f"{m.a} is empty") == ["failed", "running", "running"]
            m.says(5, "logd-0 +ready", "status")
            m.ask("down")
            shutil.rmtree(Path(os.environ["XDG_STATE_HOME"], "railgun"))
            assert m.up("--disk", m.c, code=1) == ["failed", "running", "running"]
            m.ask("down", "--disk", m.b)
            m.ask("down", "--disk", m.c)

        shutil.copytree(m.a, m.root / "copy", ignore=shutil.ignore_patterns("run", "data"))
        m.says(1, "A copy cannot run", "up", "--detach", "--dir", m.root / "copy")
        m.b.rename(m.root / "d")
        m.c.rename(m.b)
        states = m.up(code=1, says=f"(?s){m.b} has.*belongs at {m.c}.*{m.c} is missing")
        assert states == ["running", "failed", "failed"] and not m.c.exists()
        m.b.rename(m.c)
        assert m.up("--disk", m.root / "d", says="is now at") == ["running"] * 3

        m.ask("down")
        for folder in m.a, m.c, m.root / "d":
            shutil.rmtree(folder)
        assert "disks" not in m.ask("up", "--detach")


def test_disks_are_added_replaced_and_forgotten_while_the_machine_runs(_: Node) -> None:
    with machine() as m:
        m.ask("up", "--detach", "--zone", "west")
        logd = pid_of(m.a, "logd-0")
        (m.c / "photos").mkdir(parents=True)
        assert m.up("--disk", m.b, "--disk", m.c, code=1, says="not empty") == ["running"] * 2
        (m.c / "photos").rmdir()
        old_list = (m.a / "etc/disks").read_text()
        Path(shutil.copy(m.a / "railgun-disk", m.a / "equal")).replace(m.a / "railgun-disk")
        assert m.up("--disk", m.c, says="no disk of its own") == ["running"] * 3
        assert not has_ended(logd)
        shutil.rmtree(Path(os.environ["XDG_STATE_HOME"], "railgun"))
        (m.a / "etc/disks").write_text("damaged")
        m.says(1, "that file is damaged", "up", "--detach")
        (m.a / "etc/disks").write_text(old_list)
        m.says(4, "already", "up", "--detach")
        assert len(m.ask("status")["disks"]) == 3
        m.ask("cluster", "status", "--wait")
        m.up("--replace-disk", m.b, code=1, says="needs an empty one")

        for number, folder in ("2", m.b), ("1", m.a):
            wait_for(lambda: all(node["voter"] == "yes" for node in m.ask("node", "ls")))
            m.ask("down", "--disk", folder)
            (folder / "railgun-disk").unlink()  # else the first node restores the configuration
            shutil.rmtree(folder)
            assert m.up("--replace-disk", folder, says=f"node remove {number}") == ["running"] * 3
            m.ask("node", "remove", number)
            nodes = m.ask("cluster", "status", "--wait")["nodes"]
        assert [(n["node"], n["zone"]) for n in nodes] == [(3, "west"), (4, "west"), (5, "west")]
        assert len({n["machine"] for n in nodes}) == 1

        m.up("--forget-disk", m.c, code=4, says="node remove 3")
        wait_for(lambda: all(node["voter"] == "yes" for node in m.ask("node", "ls")))
        m.ask("node", "remove", "3")
        assert m.up("--forget-disk", m.c) == ["running"] * 2
        assert (m.c / "data/raftd/node-key").exists()
        wait_for(lambda: has_ended(pid_of(m.c)))


def test_adding_a_disk_is_completed_after_a_crash(_: Node) -> None:
    with machine() as m:
        m.b.mkdir()
        (m.b / "joining").touch()  # before the mark
        m.up("--disk", m.b)
        m.ask("down", "--disk", m.b)
        (m.b / "joining").touch()  # just after the join, and also before the list
        lines = (m.a / "etc/disks").read_text().splitlines(keepends=True)
        (m.a / "etc/disks").write_text("".join(lines[:-1]))
        assert m.up("--disk", m.b) == ["running"] * 2
        assert [n["node"] for n in m.ask("node", "ls")] == [1, 2]
        m.ask("down", "--disk", m.b)
        shutil.rmtree(m.b / "data")
        assert m.up(code=1, says="has lost its data") == ["running", "failed"]


def test_machines_with_seeds_and_a_token_share_their_settings_with_their_disks(_: Node) -> None:
    with machine() as m, machine() as n, machine() as o:
        for one in m, n:
            (one.a / "etc").mkdir(parents=True)
            (one.a / "etc/secret").write_text("s" * 40)
            (one.a / "etc/frontd.conf").write_text('listen.local = "none";')
            (one.a / "etc/raftd.conf").write_text(
                'cluster = { seeds = "127.0.0.1:7480, 127.0.0.1:7580"; expect = 2;'
                'secret_file = "$NODE_DIR/etc/secret"; };'
            )
        assert m.up("--disk", m.b, "--timeout", "100ms", code=5)[1] == "not joined"
        n.up("--disk", n.b, "--port", "0", "--cluster-port", "7580")
        m.ask("cluster", "status", "--wait")  # m may still be starting
        token = m.ask("cluster", "token")["token"]
        words = "--port", "0", "--cluster-port", "7680", "--machine", "third", "--join", token
        up = o.program, "up", "--dir", o.a, "--disk", o.b, *words
        with (o.root / "log").open("w") as log, subprocess.Popen(up, stderr=log) as foreground:
            try:
                wait_for(lambda: [node["state"] for node in m.ask("node", "ls")] == ["up"] * 6)
                names = [node["machine"] for node in m.ask("node", "ls")]
                assert [names.count(name) for name in names] == [2] * 6 and "third" in names
                m.says(1, "on one host.*count as two machines", "doctor")
                assert token not in Path(f"/proc/{pid_of(o.b)}/cmdline").read_text()
                address = (n.b / "run/frontd-0.address").read_text().strip()
                n.says(6, "token", "--server", address, "stream", "ls")
            except TimeoutError:
                print(m.ask("node", "ls"), re.findall("adminctl: .*", Path(log.name).read_text()))
                raise
            finally:
                foreground.terminate()
            assert foreground.wait(PATIENCE) == 0 and has_ended(pid_of(o.b))
        wait_for(lambda: "its whole machine third" in str(m.ask("status")["reasons"]))


def test_a_real_disk_that_is_read_only_frozen_or_unmounted_is_refused(_: Node) -> None:
    with machine() as m:
        m.b.mkdir()
        image = m.root / "image"
        try:
            assert "OWN_MOUNTS" in os.environ
            run("mkfs.ext4", "-q", image, "1G")
            run("mount", "-o", "loop", image, m.b)
        except (AssertionError, OSError) as error:
            raise Skipped("it cannot mount a file system") from error
        try:
            m.up("--disk", m.b)
            m.ask("down")
            run("fsfreeze", "--freeze", m.b)
            try:
                assert m.up(code=1, says="its disk may hang") == ["running", "failed"]
            finally:
                run("fsfreeze", "--unfreeze", m.b)
            run("mount", "-o", "remount,bind,ro", m.b)
            assert m.up(code=1, says="Read-only") == ["running", "failed"]
        finally:
            run("umount", "--lazy", m.b)
        m.up("--replace-disk", m.b, code=1, says="no disk is mounted")
        assert not list(m.b.iterdir())


def test_full_disks_start_and_empty_ones_begin_anew_only_if_told(_: Node) -> None:
    if "OWN_MOUNTS" not in os.environ:
        raise Skipped("it cannot mount a file system")
    with machine() as m, ExitStack() as mounts:

        def mount_empty_disks() -> None:
            for folder in m.a, m.b:
                folder.mkdir(exist_ok=True)
                run("mount", "-t", "tmpfs", "-o", "size=400M", "none", folder)
                mounts.callback(run, "umount", "--lazy", folder)

        mount_empty_disks()
        m.up("--kafka", "--disk", m.b, "--disk", m.c, code=1, says=f"{m.c} is missing")
        m.ask("down", "--disk", m.b)  # its logd would free some space
        with suppress(OSError), (m.b / "fill").open("wb", buffering=0) as fill:
            while fill.write(bytes(1 << 20)):
                pass
        with (m.a / "etc/logd.conf").open("a") as conf:
            conf.write("# changed\n" * 20000)
        wait_for(lambda: "cannot copy the conf" in (m.a / "log/up.log").read_text())
        m.ask("down")
        assert m.up(code=1, says="keeps its old configuration") == ["running"] * 2
        m.ask("down")
        mount_empty_disks()
        assert m.up("--disk", m.b, code=1, says="is empty") == ["failed"] * 2
        assert m.up("--replace-disk", m.a, "--replace-disk", m.b) == ["running"] * 2
        m.ask("down")


def test_a_full_first_disk_gets_a_sibling_and_missing_subfolders_are_refused(_: Node) -> None:
    if "OWN_MOUNTS" not in os.environ:
        raise Skipped("it cannot mount a file system")
    with machine() as m, ExitStack() as mounts:
        for folder in m.a, m.b, m.c:
            folder.mkdir(exist_ok=True)
            run("mount", "-t", "tmpfs", "-o", "size=400M", "none", folder)
            mounts.callback(run, "umount", "--lazy", folder)
        m.a, m.b, m.c = m.a / "node", m.b / "node", m.c / "node"
        m.up("--disk", m.b)
        m.ask("down")
        with suppress(OSError), (m.a / "fill").open("wb", buffering=0) as fill:
            while fill.write(bytes(1 << 20)):
                pass
        for options in ("--disk", str(m.c)), ():
            assert m.up(*options) == ["running"] * 3
            m.ask("down")

        # Nothing remembers the first disk, but the disks beside it know it.
        shutil.rmtree(Path(os.environ["XDG_STATE_HOME"], "railgun"))
        away = m.root / "far/away"
        away.mkdir(parents=True)
        run("mount", "--move", m.a.parent, away)
        try:
            with suppress(OSError):  # a user namespace may have only one user
                os.chown(m.b / "etc/disks", 1, -1)
                m.says(1, "no disk is mounted.*as the owner", "up", "--detach")
                os.chown(m.b / "etc/disks", os.geteuid(), -1)
            assert m.up(code=1, says=f"{m.a} is missing") == ["failed", "running", "running"]
            m.ask("down")
            assert not m.a.exists()
        finally:
            run("mount", "--move", away, m.a.parent)

        run("mount", "-t", "tmpfs", "none", m.c)
        m.says(1, f"the disk at {m.c} may hide", "up", "--detach", "--dir", m.c)
        run("umount", "--lazy", m.c)
        for folder in m.a, m.b, m.c:
            folder.rename(folder.with_name("away"))
        assert m.up(code=1, says="is missing") == ["failed"] * 3


def test_the_only_disk_is_missed_and_replaced_and_its_node_stops_when_it_dies(_: Node) -> None:
    with machine() as m:
        disk, m.a = m.a, m.root / "link"
        m.a.symlink_to(disk / "node")
        disk.mkdir()

        def mount_new_disk(name: str) -> None:
            run("mkfs.ext4", "-q", m.root / name, "1G")
            run("mount", "-o", "loop", m.root / name, disk)
            (disk / "node").mkdir()

        def let_it_die() -> None:
            folder = os.open(disk, os.O_RDONLY)
            fcntl.ioctl(folder, EXT4_IOC_SHUTDOWN, (2).to_bytes(4, sys.byteorder))
            os.close(folder)

        try:
            assert "OWN_MOUNTS" in os.environ
            mount_new_disk("first")
        except (AssertionError, OSError) as error:
            raise Skipped("it cannot mount a file system") from error
        m.ask("up", "--detach")
        let_it_die()
        m.ask("down")
        run("umount", disk)
        for option in "--kafka", f"--disk={m.b}", f"--replace-disk={m.a}", "--join=token":
            m.says(1, f"not mounted at {disk} ", "up", "--detach", option)
        assert not list(disk.iterdir()) and not m.b.exists()

        mount_new_disk("second")
        m.says(1, "another one is there", "up", "--detach")
        supervisor = m.ask("up", "--detach", "--replace-disk", m.a)["pid"]
        let_it_die()
        wait_for(lambda: has_ended(supervisor))
        m.says(0, "cannot be read", "down")
        run("umount", disk)

        (disk / "node").mkdir()
        m.ask("up", "--detach", "--forget-disk", m.a)
        m.says(4, "already", "up", "--detach")


def test_a_node_starts_beside_an_old_tierd_and_gets_its_own_later(_: Node) -> None:
    with machine() as m:
        m.ask("up", "--detach")
        m.ask("down")
        with (m.a / "run/tierd-0.lock").open("w") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            m.ask("up", "--detach")
            m.ask("stream", "ensure", "orders")
        wait_for(lambda: 'tierd-0 = "ready"' in (m.a / "state").read_text())


def test_down_names_a_frontd_that_hangs_and_a_fresh_status_has_no_complaint(_: Node) -> None:
    with machine() as m:
        m.ask("up", "--detach")
        assert "cannot ask" not in m.says(0, "pushd-0", "status")
        os.kill(pid_of(m.a, "frontd-0"), signal.SIGSTOP)
        m.says(0, r"waiting for frontd \(pid", "down")
        assert "daemon=frontd-0" in (m.a / "log/up.log").read_text()


if __name__ == "__main__":
    tried = subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False)
    if "OWN_MOUNTS" not in os.environ and tried.returncode == 0:
        os.environ["OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, "-B", *sys.argv])
    with tempfile.TemporaryDirectory(prefix="rg-") as state:
        os.environ["XDG_STATE_HOME"] = state
        os.environ["RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE"] = "100ms"
        main(globals())
