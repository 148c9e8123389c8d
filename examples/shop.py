#!/usr/bin/env python3
"""An event-sourced shop with Railgun and SQLite (docs/use/event-sourcing.md).

    shop.py prices                     the service that answers requests for prices
    shop.py relay                      publishes the outbox to the stream "orders"
    shop.py billing                    turns each order into events in the stream "accounts"
    shop.py model NAME                 sums up the events; a new NAME rebuilds the read model
    shop.py deposit ID CUSTOMER CENTS  pays money into an account
    shop.py order ID CUSTOMER ARTICLE  buys an article
    shop.py balances                   prints the read model

The first four run until they are stopped. You may kill any command, and repeat it with the same
arguments. RAILGUN_SERVER names the nodes. The database is shop.db, in the current folder.
"""

import json
import sqlite3
import sys
import time
from contextlib import closing, suppress

import railgun

PRICES = {"pear": 200, "plum": 300, "melon": 900}  # in cents
BALANCE_MAX = 100_000
SCHEMA = """
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS orders (id PRIMARY KEY, customer, article, cents);
CREATE TABLE IF NOT EXISTS outbox (id, key, payload);
CREATE TABLE IF NOT EXISTS models (name PRIMARY KEY, stream_id, next_offset, is_complete);
CREATE TABLE IF NOT EXISTS totals (model, customer, cents, PRIMARY KEY (model, customer));
CREATE VIEW IF NOT EXISTS balances AS SELECT customer, cents FROM totals
    WHERE model = (SELECT name FROM models WHERE is_complete ORDER BY rowid DESC LIMIT 1);
"""


# --- the service ---


def quote_price(request: railgun.Delivery) -> str:
    if request.text not in PRICES:
        raise LookupError(f"we sell no {request.text}")  # the caller gets this text at once
    return str(PRICES[request.text])


# --- the outbox ---


def place_order(db: sqlite3.Connection, id: str, customer: str, article: str, cents: int) -> None:
    with db:  # the order and its message are stored together, or not at all
        row = id, customer, article, cents
        if db.execute("INSERT OR IGNORE INTO orders VALUES (?, ?, ?, ?)", row).rowcount:
            payload = json.dumps({"article": article, "cents": cents})
            db.execute("INSERT INTO outbox VALUES (?, ?, ?)", (id, customer, payload))


def relay_outbox(db: sqlite3.Connection, orders: railgun.Stream) -> None:
    while True:
        rows = db.execute("SELECT * FROM outbox ORDER BY rowid LIMIT 500").fetchall()
        if not rows:
            time.sleep(0.1)
            continue
        orders.publish_batch(railgun.NewRecord(payload, key, id) for id, key, payload in rows)
        with db:  # after a crash before this commit, the stream drops the repeated IDs
            db.executemany("DELETE FROM outbox WHERE id = ?", [row[:1] for row in rows])


# --- the aggregate: a customer's account ---


def new_event(kind: str, cents: int, id: str | None = None) -> railgun.NewRecord:
    return railgun.NewRecord(json.dumps({"kind": kind, "cents": cents}), id=id)


def cents_of(record: railgun.Record) -> int:
    return int(json.loads(record.payload)["cents"])


def deposit(accounts: railgun.Stream, id: str, customer: str, cents: int) -> None:
    while True:
        events = accounts.history(customer)  # newest first
        if any(event.id == id.encode() for event in events):
            return
        if cents <= 0 or sum(map(cents_of, events)) + cents > BALANCE_MAX:
            raise ValueError(f"a deposit is positive, and a balance at most {BALANCE_MAX} cents")
        with suppress(railgun.WrongOffsetError):  # the account has changed, so decide again
            version = events[0].offset if events else 0
            accounts.append(customer, [new_event("deposited", cents, id)], if_offset=version)
            return


def bill_orders(orders: railgun.Stream, accounts: railgun.Stream) -> None:
    def bill(order: railgun.Message) -> None:
        events, price = accounts.history(order.key), cents_of(order)
        if sum(map(cents_of, events)) >= price:
            outcome = [new_event("charged", -price), new_event("rewarded", price // 100)]
        else:
            outcome = [new_event("declined", 0)]
        append = railgun.Append(order.key, outcome, if_offset=events[0].offset if events else 0)
        consumer.commit(order, {accounts.name: append})  # after a conflict, the order comes again

    with orders.consume("billing", mode="keyed", transactional=True) as consumer:
        consumer.run(bill, concurrency=4)


# --- the read model ---


def build_model(db: sqlite3.Connection, accounts: railgun.Stream, name: str) -> None:
    info = accounts.info()
    with db:
        db.execute("INSERT OR IGNORE INTO models VALUES (?, ?, 1, FALSE)", (name, info.id))
    query = "SELECT stream_id, next_offset FROM models WHERE name = ?"
    stream_id, start = db.execute(query, (name,)).fetchone()

    def apply(event: railgun.Message) -> None:
        with db:  # the position and the totals change together
            is_new = db.execute(
                "UPDATE models SET next_offset = ?1, is_complete = is_complete OR ?1 >= ?2"
                " WHERE name = ?3 AND next_offset < ?1",
                (event.offset + 1, info.next_offset, name)).rowcount
            if is_new:
                db.execute(
                    "INSERT INTO totals VALUES (?1, ?2, ?3)"
                    " ON CONFLICT DO UPDATE SET cents = cents + ?3",
                    (name, event.key.decode(), cents_of(event)))

    group = f"model-{name}"
    with accounts.consume(group, mode="exclusive", start=start, stream_id=stream_id) as consumer:
        consumer.run(apply)


def main(client: railgun.Client, db: sqlite3.Connection) -> None:
    db.executescript(SCHEMA)
    orders = client.ensure_stream("orders", dedup="required", dedup_window=24 * 3600)
    accounts = client.ensure_stream("accounts")
    match sys.argv[1:]:
        case ["prices"]:
            client.subscribe("price", group="prices").run(quote_price, concurrency=4, timeout=2)
        case ["relay"]:
            relay_outbox(db, orders)
        case ["billing"]:
            bill_orders(orders, accounts)
        case ["model", name]:
            build_model(db, accounts, name)
        case ["deposit", id, customer, cents]:
            deposit(accounts, id, customer, int(cents))
        case ["order", id, customer, article]:
            place_order(db, id, customer, article, int(client.request("price", article).text))
        case ["balances"]:
            for customer, cents in db.execute("SELECT * FROM balances ORDER BY customer"):
                print(customer, cents)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    try:
        with (railgun.connect(timeout=60) as client,
              closing(sqlite3.connect("shop.db", timeout=60)) as db):
            main(client, db)
    except (railgun.Error, ValueError) as error:
        sys.exit(f"shop.py: {error}")
