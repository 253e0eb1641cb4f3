"""A Celery worker and its client, for a test that alters their queue: altered.py URI QUEUE.

For each line of input, the client connects anew, declares the queue as Celery always does, and sends a batch of tasks. The program answers
"once" if each task has run exactly once and the worker has kept its connection.
"""

import collections
import logging
import sys
import threading

import celery
from celery.contrib.testing.worker import start_worker

BATCH = 50

app = celery.Celery(broker=sys.argv[1])
app.conf.update(task_default_queue=sys.argv[2], task_acks_late=True, worker_enable_remote_control=False, broker_pool_limit=None,
                broker_transport_options={"confirm_publish": True})
runs = collections.Counter()
finished = threading.Semaphore(0)
complaints = []


class Complaints(logging.Handler):
    def emit(self, record):
        complaints.append(record.getMessage())


@app.task(name="count")
def count(number):
    runs[number] += 1
    finished.release()


with start_worker(app, perform_ping_check=False):
    logging.getLogger("celery.worker.consumer").addHandler(Complaints(logging.WARNING))
    logging.getLogger("celery.worker.consumer").setLevel(logging.WARNING)
    for batch, _ in enumerate(sys.stdin):
        with app.connection_for_write() as connection:
            app.amqp.queues[sys.argv[2]](connection.default_channel).declare()
            for number in range(batch * BATCH, (batch + 1) * BATCH):
                count.apply_async((number,), connection=connection)
        complete = all(finished.acquire(timeout=60) for _ in range(BATCH))
        print(complaints, dict(runs), file=sys.stderr)
        print("once" if complete and set(runs.values()) == {1} and not complaints else "otherwise", file=sys.__stdout__, flush=True)
