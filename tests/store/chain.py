#!/usr/bin/env python3
"""chain: does random things to clusters that follow each other on one object store, and compares
each restore with a model.

    chain.py ADMINCTL STEPS SEED FOLDER FOLDER

It needs two folders for nodes. The store is a folder in the first one, or the S3 address in
RAILGUN_TEST_STORE, whose credentials are in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
"""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import time
import urllib.parse
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Callable

Name = tuple[str, str]  # of namespace and stream
NAMES = [("default", "a"), ("default", "b"), ("games", "a")]
WAIT_SECONDS = 120


@dataclass
class Stream:
    """What a stream must have."""

    ids: list[str]  # its own, and those of all streams that share its key
    records: list[str] = field(default_factory=list)
    first: int = 0  # index of the first record that was not purged
    position: int = 0  # of its exclusive group
    epoch: int = 0  # the highest one that a consumer has seen


class Store:
    """The objects, without Railgun."""

    def __init__(self, folder: Path, seed: int):
        given = os.environ.get("RAILGUN_TEST_STORE", "")
        self.folder = None if given else folder / "store"
        if self.folder:
            self.folder.mkdir()
            self.url = f"dir:{self.folder}"
            return
        parts = urllib.parse.urlsplit(given)
        self.options = dict(urllib.parse.parse_qsl(parts.query))
        self.prefix = f"{parts.path}/chain-{seed}-{os.getpid()}/".lstrip("/")
        self.bucket = f"{self.options['endpoint']}/{parts.netloc}"
        self.url = f"s3://{parts.netloc}/{self.prefix[:-1]}?{parts.query}"

    def request(self, method: str, url: str) -> str:
        """Send a signed request."""
        user = f"{os.environ['AWS_ACCESS_KEY_ID']}:{os.environ['AWS_SECRET_ACCESS_KEY']}"
        region = self.options.get("region", "us-east-1")
        words = ["curl", "-sSf", "-X", method, "--aws-sigv4", f"aws:amz:{region}:s3"]
        words += ["--user", user, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        words += ["--cacert", self.options["ca_file"]] if "ca_file" in self.options else []
        return subprocess.run([*words, url], check=True, capture_output=True, text=True).stdout

    def names(self) -> list[str]:
        """All objects."""
        if self.folder:
            walk = os.walk(self.folder)
            found = [Path(top, name) for top, _, files in walk for name in files]
            return sorted(str(path.relative_to(self.folder)) for path in found)
        names: list[str] = []
        while True:
            after = urllib.parse.quote(self.prefix + (names[-1] if names else ""), safe="")
            prefix = urllib.parse.quote(self.prefix, safe="")
            page = self.request("GET", f"{self.bucket}?marker={after}&prefix={prefix}")
            names += [key[len(self.prefix) :] for key in re.findall("<Key>(.*?)</Key>", page)]
            if "<IsTruncated>true" not in page:
                return sorted(names)

    def remove(self, name: str) -> None:
        """Lose an object."""
        if self.folder:
            (self.folder / name).unlink(missing_ok=True)
        else:
            self.request("DELETE", f"{self.bucket}/{self.prefix}{name}")


class Chain:
    """The cluster in use, what it must have, and the steps."""

    def __init__(self, adminctl: str, seed: int, folders: list[Path]):
        self.adminctl = adminctl
        self.random = random.Random(seed)
        self.node, self.spare = folders
        self.store = Store(self.node, seed)
        self.key = self.node / "key"
        self.streams: dict[Name, Stream] = {}
        self.deleted: dict[Name, Stream] = {}
        self.users: set[str] = set()
        self.count = 0
        self.start(self.node)
        self.run("store", "set", self.store.url)
        self.key.write_text(self.run("store", "key"))

    def run(
        self, *words: str, node: Path | None = None, name: Name | None = None, text: str = ""
    ) -> str:
        """Run adminctl, in the namespace of the stream `name`."""
        line = [self.adminctl, "--dir", str(node or self.node), "--timeout", "60s"]
        line += ["-N", name[0], *words] if name else words
        done = subprocess.run(line, input=text, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{line} ends with {done.returncode}: {done.stderr}"
        return done.stdout

    def json(self, *words: str, **options: Any) -> Any:
        """Run adminctl, and parse its output."""
        return json.loads(self.run("-o", "json", *words, **options))

    def start(self, node: Path) -> None:
        """Start an empty node."""
        for part in ("data", "etc", "log", "run", "state"):
            shutil.rmtree(node / part, ignore_errors=True)
        self.run("up", "--port", "0", "--detach", node=node)

    def wait(self, what: str, is_done: Callable[[], bool]) -> None:
        """Wait for something that adminctl cannot wait for."""
        until = time.monotonic() + WAIT_SECONDS
        while not is_done():
            if time.monotonic() > until:
                raise TimeoutError(f"waited in vain until {what}")
            time.sleep(0.1)

    def take_over(self, node: Path, *options: str) -> None:
        """Let this node use the store."""
        self.run("store", "take-over", "--yes", *options, node=node)
        self.wait("it uploads", lambda: "works" in self.run("store", "status", node=node).split())

    def ship(self, node: Path | None = None) -> None:
        """Upload everything."""
        self.run("store", "ship", "--wait", node=node)

    def id_of(self, name: Name, node: Path | None = None) -> str:
        """The ID of a stream, as in the names of objects."""
        info = self.json("stream", "info", name[1], name=name, node=node)
        return str(info["stream_id"]).replace("-", "")

    def restore(self, node: Path) -> None:
        """Restore to an empty node, and compare it with the model."""
        self.start(node)
        words = ("restore", "--from", self.store.url, "--key", str(self.key))
        if self.random.random() < 0.3 and self.streams:  # a namespace without streams is refused
            self.run(*words, node=node, name=self.random.choice(sorted(self.streams)))
        self.run(*words, node=node)
        for space in sorted({name[0] for name in NAMES}):
            listed = self.json("stream", "ls", node=node, name=(space, ""))
            found = {item["name"] for item in listed}
            assert found == {name[1] for name in self.streams if name[0] == space}, found
        for name, stream in self.streams.items():
            records = self.run("read", name[1], node=node, name=name).split()
            assert records == stream.records[stream.first :], (name, records, stream)
            stream.ids.append(self.id_of(name, node))
        users = {user["name"] for user in self.json("user", "ls", node=node)}
        assert users == self.users, users

    # --- steps ---

    def publish(self, name: Name) -> None:
        """Publish, to a new stream if there is none."""
        if name not in self.streams:
            self.run("stream", "ensure", name[1], name=name)
            self.streams[name] = Stream([self.id_of(name)])
        records = [f"r{self.count}-{i}" for i in range(self.random.randint(1, 3))]
        self.run("pub", name[1], name=name, text="\n".join(records) + "\n")
        self.streams[name].records += records

    def consume(self, name: Name) -> None:
        """The group continues at its position, with a higher epoch."""
        self.publish(name)
        stream = self.streams[name]
        stream.position = max(stream.position, stream.first)
        words = ("-g", "g", "--mode", "exclusive", "-n", "1", "--prefetch", "1", "-f", r"%e %p\n")
        epoch, record = self.run("consume", name[1], *words, name=name).split()
        assert record == stream.records[stream.position], (record, stream)
        assert int(epoch) > stream.epoch, (epoch, stream)
        stream.position += 1
        stream.epoch = int(epoch)

    def purge(self, name: Name) -> None:
        """Remove all records."""
        if name in self.streams:
            self.run("stream", "purge", name[1], "--yes", name[1], name=name)
            self.streams[name].first = len(self.streams[name].records)

    def delete(self, name: Name) -> None:
        """Delete a stream, or undelete the last one."""
        if name in self.streams:
            self.run("stream", "delete", name[1], "--yes", name[1], name=name)
            self.deleted[name] = self.streams.pop(name)
        elif name in self.deleted:
            stream = self.streams[name] = self.deleted.pop(name)
            text = str(uuid.UUID(stream.ids[-1]))
            self.run("stream", "undelete", name[1], "--id", text, name=name)

    def shred(self, name: Name) -> None:
        """Afterwards the store has nothing with the stream's key."""
        if name in self.streams:
            self.run("stream", "delete", name[1], "--yes", name[1], "--shred", name=name)
            ids = self.streams.pop(name).ids
            left = [found for found in self.store.names() if any(id_ in found for id_ in ids)]
            assert not left, left

    def change_user(self, name: Name) -> None:
        """Add or delete a user."""
        if name[1] in self.users:
            self.run("user", "delete", name[1], "--yes", name[1])
        else:
            self.run("user", "add", name[1], "--role", "read")
        self.users ^= {name[1]}

    def change_key(self, _: Name) -> None:
        """Change the master key, and destroy the old one."""
        new = self.run("store", "key", "--rotate")
        self.wait("one key is left", lambda: not self.json("store", "status")["old_master_keys"])
        self.key.write_text(new)

    def lose_object(self, name: Name) -> None:
        """The store loses an object that the cluster can upload again."""
        self.ship()
        own = self.id_of(name) if name in self.streams else "none"
        cluster = [found for found in self.store.names() if found.startswith("catalogue/")]
        heads = [found for found in self.store.names() if found.startswith(f"h/{own}/")]
        records = [found for found in self.store.names() if found.startswith(f"s/{own}/")]
        choices = [found for found in cluster if found.endswith(".2")] + heads[-1:] + records
        self.store.remove(self.random.choice(choices))

    def drill(self, _: Name) -> None:
        """A second cluster is restored, takes the store over, and changes its streams."""
        self.ship()
        own = {name: stream.ids[-1] for name, stream in self.streams.items()}
        self.restore(self.spare)
        self.take_over(self.spare)
        for name in NAMES:
            self.run("stream", "ensure", name[1], node=self.spare, name=name)
            self.run("pub", name[1], "drill", node=self.spare, name=name)
        self.ship(self.spare)
        self.run("down", node=self.spare)
        self.take_over(self.node, "--accept-loss")  # gives up the drill's records
        for name, stream in self.streams.items():
            stream.ids.append(own[name])

    def lose_cluster(self, _: Name) -> None:
        """The cluster is lost, and sometimes also the next one, before it has uploaded a stream."""
        self.ship()
        for _loss in range(self.random.choice((1, 1, 2))):
            self.run("down")
            self.restore(self.node)
            self.take_over(self.node)
            self.wait("its catalogue is in the store", self.has_copy)
        self.deleted = {}

    def has_copy(self) -> bool:
        """Has the store the catalogue of the cluster in use?"""
        cluster = self.json("status")["cluster"]
        return f"catalogue/{cluster}.2" in self.store.names()

    def play(self, steps: int) -> None:
        """Each kind of step comes once in a round, in a random order."""
        kinds: list[Callable[[Name], None]] = [self.publish, self.publish, self.publish]
        kinds += [self.consume, self.consume, self.delete, self.delete]
        kinds += [self.purge, self.shred, self.change_user, self.change_key, self.lose_object]
        kinds += [self.drill, self.lose_cluster]
        left: list[Callable[[Name], None]] = []
        for name in NAMES:
            self.consume(name)
        for self.count in range(steps + 1):
            left = left or self.random.sample(kinds, len(kinds))
            step = left.pop() if self.count < steps else self.lose_cluster
            name = self.random.choice(NAMES)
            print(self.count, step.__name__, "/".join(name), flush=True)
            step(name)


def main() -> None:
    """Play, and stop the nodes."""
    adminctl, steps, seed, *folders = sys.argv[1:]
    nodes = [Path(folder) for folder in folders]
    try:
        Chain(adminctl, int(seed), nodes).play(int(steps))
    finally:
        for node in nodes:
            subprocess.run([adminctl, "--dir", str(node), "down"], capture_output=True, check=False)


if __name__ == "__main__":
    main()
