"""worker: the Python worker of worker_storm.py, which explains the jobs.

    worker.py SERVER GROUP
"""

import os
import signal
import sys
import time

import railgun

with railgun.connect(sys.argv[1]) as client:
    consumer = client.stream("jobs").consume(sys.argv[2], max_work=1)
    signal.signal(signal.SIGTERM, lambda *_: consumer.drain())
    for job in consumer:
        if job.text == "crash":
            os.kill(os.getpid(), signal.SIGKILL)
        if job.text == "throw":
            raise ValueError("a bad job")
        if job.text in ("hang", "block"):
            os.write(1, b"hangs\n")
            time.sleep(3600)
        time.sleep(0.002)
        os.write(1, b"%d\n" % job.offset)
        job.ack()
