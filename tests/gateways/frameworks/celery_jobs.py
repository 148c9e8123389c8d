"""Celery's side of amqp_frameworks.py: the app of a worker and of Flower, or as a script a client.

Some jobs have a countdown, and some are retried. QUEUE_TYPE is classic or quorum.
"""

import itertools
import os
import time
import traceback
from threading import Thread
from typing import Any

from celery import Celery  # type: ignore[import]

QUEUE_TYPE = os.environ["QUEUE_TYPE"]
COUNTDOWN = 3  # with quorum queues, it waits in two of them
A_DAY = 86_400

app = Celery(broker=os.environ["AMQP_URLS"].split(), backend="rpc://")
app.conf.update(
    broker_transport_options={"confirm_publish": True},
    task_acks_late=True,
    task_default_queue_type=QUEUE_TYPE,
    task_default_exchange_type="topic" if QUEUE_TYPE == "quorum" else "direct",
    task_publish_retry_policy={"max_retries": None},  # or a retry that cannot be sent is dropped
    worker_prefetch_multiplier=int(os.environ["PREFETCH_MULTIPLIER"]),
    worker_send_task_events=True,
)


def tell(event: str, job: str) -> None:
    with open(os.environ["EVENTS"], "a") as events:
        events.write(f"{event} {job}\n")


def do_job(task: Any, job: str, due: float, retries: int) -> None:
    if task.request.retries < retries:
        raise task.retry(countdown=1)
    tell("done" if time.time() >= due else "wrong", job)


def twice(number: int) -> int:
    return 2 * number


work = app.task(do_job, name="work", bind=True, ignore_result=True)
double = app.task(twice, name="double")


def keep_asking() -> None:
    try:
        for number in itertools.count():
            answer = double.delay(number).get(timeout=10)
            tell("answered" if answer == 2 * number else "wrong", str(time.time_ns()))
            time.sleep(0.5)
    except Exception as error:
        print(f"no answer: {error!r}", flush=True)
    # An older Celery never reconnects for results. Another thread gets its own connection and
    # queue. That is named after the thread's ID, so this thread must stay.
    time.sleep(0.5)
    successor = Thread(target=keep_asking)
    successor.start()
    successor.join()


def main() -> None:
    while not app.control.ping(limit=1):  # only a worker declares the queues for countdowns
        pass
    for _ in range(int(os.environ["JOBS_FOR_TOMORROW"])):
        work.apply_async(("tomorrow", time.time() + A_DAY, 0), countdown=A_DAY)
    Thread(target=keep_asking, daemon=True).start()
    for number in itertools.count():
        job, wait = f"{os.getpid()}-{number}", COUNTDOWN * (number % 3 == 1)
        retries = int(number % 5 == 2)
        try:
            work.apply_async((job, time.time() + wait, retries), countdown=wait or None)
            tell("confirmed", job)
        except Exception:
            traceback.print_exc()
        time.sleep(0.1)


if __name__ == "__main__":
    main()
