#!/usr/bin/env python3
"""shop_example: runs examples/shop.py on three nodes, kills each node in turn while customers
deposit and order, and compares the totals. Ends with "N passed, N failed".

    shop_example.py BUILD_DIR       with the Python library in PYTHONPATH
"""

import importlib
import itertools
import json
import os
import re
import signal
import sqlite3
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from sdk_nodes import WAIT_SECONDS, Node, running, wait_for

import railgun

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = [sys.executable, "-B", str(ROOT / "examples/shop.py")]
CUSTOMERS = ["ann", "bob", "eve"]  # eve deposits nothing
ROUND_ORDERS = 12
DEPOSIT_CENTS = 200

sys.path.append(str(ROOT / "examples"))
shop = importlib.import_module("shop")


def query(sql: str, *values: object) -> list[Any]:
    with closing(sqlite3.connect("shop.db", WAIT_SECONDS)) as db, db:
        return db.execute(sql, values).fetchall()


def command(line: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*PROGRAM, *line.split()], text=True, capture_output=True, check=False)


class Trial:
    """The shop's processes, and its customers. `stack` ends the processes."""

    def __init__(self, stack: ExitStack, nodes: list[Node]) -> None:
        self.stack, self.nodes = stack, nodes
        self.client = stack.enter_context(railgun.connect(timeout=WAIT_SECONDS))
        self.accounts = self.client.stream("accounts")
        self.parts: dict[str, subprocess.Popen[bytes]] = {}
        self.deposited: Counter[str] = Counter()
        self.is_closing_time = threading.Event()

    def start(self, part: str) -> None:
        """Start a part of the shop. If it runs, kill it first."""
        if part in self.parts:
            self.kill(part)
        self.parts[part] = self.stack.enter_context(subprocess.Popen([*PROGRAM, *part.split()]))
        self.stack.callback(self.parts[part].kill)

    def kill(self, part: str) -> None:
        process = self.parts.pop(part)
        assert process.poll() is None, f"{part} has ended by itself"
        process.kill()
        process.wait()

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        """Wait until a condition holds. No part of the shop may end meanwhile."""
        def holds() -> object:
            assert all(part.poll() is None for part in self.parts.values()), self.parts
            return condition()
        wait_for(what, holds)

    def buy(self) -> None:
        """Order and deposit until closing time. Deposits race with the billing of the orders."""
        articles = itertools.cycle(["pear", "plum", "melon", "pear"])
        with closing(sqlite3.connect("shop.db", WAIT_SECONDS)) as db:
            for number, customer in enumerate(itertools.cycle(CUSTOMERS)):
                if self.is_closing_time.wait(0.05):
                    return
                article = next(articles)
                try:
                    cents = int(self.client.request("price", article, timeout=1).text)
                except railgun.Error:  # a killed node has held the request or the service
                    cents = shop.PRICES[article]
                shop.place_order(db, f"order-{number}", customer, article, cents)
                if customer != "eve":
                    shop.deposit(self.accounts, f"deposit-{number}", customer, DEPOSIT_CENTS)
                    self.deposited[customer] += DEPOSIT_CENTS

    def await_billing(self) -> None:
        """Wait until some orders that are placed from now on are billed."""
        wanted = len(query("SELECT id FROM orders")) + ROUND_ORDERS
        orders = self.client.stream("orders")
        self.wait("billed orders", lambda: orders.group_info("billing").floor >= wanted)

    def await_models(self) -> None:
        orders = self.client.stream("orders")
        self.wait("an empty outbox", lambda: not query("SELECT id FROM outbox"))
        self.wait("all bills", lambda: orders.group_info("billing").lag == 0)
        end = self.accounts.info().next_offset
        positions = "SELECT DISTINCT next_offset FROM models"
        self.wait("the models", lambda: query(positions) == [(end,)])

    def the_commands_of_the_manual_work(self) -> None:
        assert command("balances").returncode == 0
        for part in "prices", "relay", "billing", "model v1":
            self.start(part)
        self.wait("the service", lambda: "we sell no fig" in command("order o ann fig").stderr)
        for line in 2 * ["deposit d1 ann 1000", "order o1 ann pear"]:
            assert command(line).returncode == 0
        self.deposited["ann"] += 1000
        assert "at most" in command(f"deposit d2 ann {shop.BALANCE_MAX}").stderr
        self.wait("the balance", lambda: query("SELECT * FROM balances") == [("ann", 802)])
        assert command("balances").stdout == "ann 802\n"

    def the_shop_goes_on_while_each_node_is_killed(self) -> None:
        with ThreadPoolExecutor() as pool:
            customers = pool.submit(self.buy)
            try:
                for node, part in zip(self.nodes, ["relay", "billing", "model v1"]):
                    self.await_billing()
                    node.kill()
                    self.await_billing()
                    self.start(part)
                    node.start()
                    node.adminctl("cluster", "status", "--wait")
                    self.wait("a price", lambda: command("order o1 ann pear").returncode == 0)
                self.start("model v2")
                self.await_billing()
            finally:
                self.is_closing_time.set()
                customers.result()
        self.await_models()

    def a_model_catches_up_after_its_database_has_gone_back(self) -> None:
        self.kill("model v1")
        query("DELETE FROM totals WHERE model = 'v1'")
        query("UPDATE models SET next_offset = 1 WHERE name = 'v1'")
        self.start("model v1")
        self.await_models()

    def the_totals_agree(self) -> None:
        """Bill the database's orders again, between the deposits as the stream has them."""
        placed = query("SELECT id, customer, cents FROM orders ORDER BY rowid")
        published = [record.id.decode() for record in self.client.stream("orders").read()]
        assert published == [id for id, _, _ in placed]
        balances, kinds = dict.fromkeys(CUSTOMERS, 0), set()
        for customer in CUSTOMERS:
            prices = [cents for _, buyer, cents in placed if buyer == customer]
            events = [json.loads(record.payload) for record in self.accounts.read(key=customer)]
            deposits = [event["cents"] for event in events if event["kind"] == "deposited"]
            assert sum(deposits) == self.deposited[customer]
            while events:
                if events[0]["kind"] == "deposited":
                    expected = [("deposited", deposits.pop(0))]
                elif (price := prices.pop(0)) <= balances[customer]:
                    expected = [("charged", -price), ("rewarded", price // 100)]
                else:
                    expected = [("declined", 0)]
                for kind, cents in expected:
                    assert events.pop(0) == {"kind": kind, "cents": cents}
                    balances[customer] += cents
                    kinds.add(kind)
            assert not prices
        assert len(kinds) == 4
        for model in "v1", "v2":
            totals = query("SELECT customer, cents FROM totals WHERE model = ?", model)
            assert dict(totals) == balances
        query("DELETE FROM totals WHERE model = 'v1'")
        assert dict(query("SELECT * FROM balances")) == balances


def the_manual_quotes_the_example() -> None:
    page = (ROOT / "docs/use/event-sourcing.md").read_text()
    blocks = re.findall(r"```python\n(.*?)```", page, re.S)
    assert blocks
    for block in blocks:
        assert block in (ROOT / "examples/shop.py").read_text(), block


def main(build: Path) -> None:
    """Run the tests. Each continues the previous one, so the first failure ends them."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the nodes are ended
    os.environ["PATH"] = f"{build}/bin:{os.environ['PATH']}"
    os.environ["PYTHONPATH"] = str(Path(railgun.__file__).resolve().parents[1])
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="railgun-shop.")))
        nodes = stack.enter_context(running(folder, 3))
        os.chdir(folder)
        server = nodes[0].adminctl("user", "add", "shop", "--role", "operator")
        os.environ["RAILGUN_SERVER"] = server
        trial = Trial(stack, nodes)
        tests = [the_manual_quotes_the_example, trial.the_commands_of_the_manual_work,
                 trial.the_shop_goes_on_while_each_node_is_killed,
                 trial.a_model_catches_up_after_its_database_has_gone_back, trial.the_totals_agree]
        for test in tests:
            test()
            print(f"ok {test.__name__}", flush=True)
    print(f"{len(tests)} passed, 0 failed")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
