"""The loads of beside_kafka.py, and what each one costs the server."""
import contextlib
import json
import os
import random
import subprocess
import sys
import time
from dataclasses import dataclass

import kafka_programs
import machine
from gateways import Gateway
from kafka_programs import Kafka
from processes import Run

RECORD_BYTES, DIFFERENT_RECORDS = 1024, 30_000
JOURNAL_FILE_MIB = 64
LZ4 = ("compression.type=lz4", "batch.size=262144", "linger.ms=20")
LZ4_RATIO = 3  # of these records
PACED_SECONDS = 18
CLIENT_SECONDS_MAX = 1800
# A node rests when it takes less than this share of a core.
RESTING_SHARE, LOOK_SECONDS, REST_SECONDS_MAX = 0.1, 0.5, 20


@dataclass(frozen=True)
class Load:
    suffix: str  # of its rows
    properties: tuple[str, ...] = ()  # of the producer
    size: float = 1  # times --mb
    partitions: int = 12
    followers: int = 0  # consumers that each read all records while they are produced
    rate: int = 0  # records a second; 0: as many as possible


# By the name for --loads. The many partitions come last, because they cost something while idle.
LOADS = {"plain": Load(""),
         "paced": Load(" at 10 MB/s", rate=10_000),
         "lz4": Load(" lz4", LZ4, size=2),
         "followed": Load(" lz4, three consumers follow", LZ4, followers=3),
         "partitions": Load(", 1,000 partitions", size=0.5, partitions=1000)}


def write_records(path: str) -> None:
    """Orders as JSON, one in each line, and the same in each run."""
    dice = random.Random(1)
    words = ["".join(dice.choices("acdefhilmnorstuw", k=dice.randint(3, 9))) for _ in range(300)]
    with open(path, "w", encoding="ascii") as file:
        for number in range(DIFFERENT_RECORDS):
            items = [{"article": f"A-{dice.randrange(5000):05}", "name": dice.choice(words),
                      "amount": dice.randint(1, 5), "cents": dice.randrange(10_000),
                      "state": "reserved"} for _ in range(7)]
            text = json.dumps({"order": dice.randbytes(16).hex(), "number": number, "items": items,
                               "comment": " ".join(dice.choices(words, k=120))})
            file.write(text[:RECORD_BYTES - 2] + '"}\n')


def outputs_of(commands: list[list[str]]) -> list[str]:
    """Runs the clients at the same time."""
    with contextlib.ExitStack() as stack:
        clients = []
        for command in commands:
            clients.append(stack.enter_context(subprocess.Popen(
                command, stdout=subprocess.PIPE, text=True, start_new_session=True)))
            stack.callback(clients[-1].kill)
        outputs = []
        for command, client in zip(commands, clients):
            outputs.append(client.communicate(timeout=CLIENT_SECONDS_MAX)[0])
            if client.returncode != 0:
                sys.exit(f"failed: {' '.join(command)}\n{outputs[-1]}")
    return outputs


@dataclass
class Trial:
    """One server in one round."""
    server: Gateway | Kafka
    nodes: int
    payloads: str  # the file of write_records
    megabytes: int
    warm_megabytes: int
    journal_mib: int
    warm_for: tuple[str, ...] | None = None  # the properties of the last producer

    def rest(self) -> float:
        """Waits for the work that the server has left for later. Returns how long that took."""
        waited = 0.0
        while waited < REST_SECONDS_MAX:
            before = self.server.cpu_seconds()
            time.sleep(LOOK_SECONDS)
            if self.server.cpu_seconds() - before < RESTING_SHARE * LOOK_SECONDS * self.nodes:
                break
            waited += LOOK_SECONDS
        os.sync()
        return waited

    def warm_up(self, load: Load) -> None:
        """Lets Java compile the broker. Fills Railgun's journal with batches of the load's kind."""
        if self.warm_for == load.properties:
            return
        address = self.server.address()
        count = ((self.journal_mib + JOURNAL_FILE_MIB) << 20) // RECORD_BYTES
        count *= LZ4_RATIO if load.properties == LZ4 else 1
        count = max(count, self.warm_megabytes * 10**6 // RECORD_BYTES)
        if self.warm_for is None:
            kafka_programs.make_topic(address, "warm", Load.partitions)
        outputs_of([kafka_programs.producer(address, "warm", count, 0, self.payloads,
                                            load.properties)])
        if self.warm_for is None:
            outputs_of([kafka_programs.consumer(address, "warm", count, "warm")])
        self.warm_for = load.properties

    def measure(self, count: int, commands: list[list[str]]) -> tuple[list[str], Run]:
        cpu, sealed = self.server.cpu_seconds(), self.server.sealed_bytes()
        disk, network = machine.written_bytes(), machine.loopback_bytes()
        outputs = outputs_of(commands)
        run = self.server.sealed_since(sealed) | {"afterwards_s": self.rest()}
        size = count * RECORD_BYTES
        return outputs, run | {"cpu_s_per_gb": (self.server.cpu_seconds() - cpu) * 1e9 / size,
                               "disk": (machine.written_bytes() - disk) / size / self.nodes,
                               "network": (machine.loopback_bytes() - network) / size,
                               "memory_mib": self.server.memory("VmHWM") / 2**20 / self.nodes}

    def count(self, load: Load) -> int:
        count = int(self.megabytes * 1e6 * load.size / RECORD_BYTES)
        return min(count, load.rate * PACED_SECONDS) if load.rate else count

    def produce(self, topic: str, load: Load) -> Run:
        """With followers, the rate is that of the slowest client."""
        address, count = self.server.address(), self.count(load)
        self.warm_up(load)
        kafka_programs.make_topic(address, topic, load.partitions)
        self.rest()
        outputs, costs = self.measure(count, [
            kafka_programs.producer(address, topic, count, load.rate, self.payloads,
                                    load.properties),
            *(kafka_programs.consumer(address, topic, count, f"{topic}-{number}")
              for number in range(load.followers))])
        runs = [kafka_programs.produced(outputs[0], count),
                *(kafka_programs.consumed(output, count) for output in outputs[1:])]
        return runs[0] | costs | {"msgs_per_s": min(run["msgs_per_s"] for run in runs)}

    def consume(self, topic: str, load: Load) -> Run:
        count = self.count(load)
        outputs, costs = self.measure(
            count, [kafka_programs.consumer(self.server.address(), topic, count, topic)])
        costs.pop("sealed_mb", None)  # only new records cause sealing
        return kafka_programs.consumed(outputs[0], count) | costs
