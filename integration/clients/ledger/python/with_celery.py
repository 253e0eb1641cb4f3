"""A Celery worker on quorum queues, which switch it to native delayed delivery, and a process that sends it tasks."""

import itertools
import os
import subprocess
import sys
import time

from celery import Celery, signals

app = Celery("ledger", broker=[f"amqp://guest:guest@{node}/celery" for node in os.environ["NODES"].split(",")])
app.conf.update(
    task_default_queue_type="quorum", task_default_exchange="tasks", task_default_exchange_type="topic", task_acks_late=True,
    broker_transport_options={"confirm_publish": True},
)


def say(line: str) -> None:
    os.write(1, f"{line}\n".encode())


@app.task(name="note")
def note(entry: str, due: float) -> None:
    if time.time() < due - 1:  # native delays are whole seconds
        say(f"wrong {entry} ran before its time")
    say(f"got {entry}")


@signals.worker_ready.connect
def start_sender(**_: object) -> None:
    subprocess.Popen([sys.executable, "-B", __file__, "send"])


def send() -> None:
    for number in itertools.count():
        for flow, delay in ("tasks", 0), ("delayed", 3):
            time.sleep(0.05)
            entry = f"{flow} {number}"
            try:
                note.apply_async((entry, time.time() + delay), countdown=delay or None)
                say(f"safe {entry}")
            except Exception as error:
                print(entry, repr(error), file=sys.stderr)


if sys.argv[1:] == ["send"]:
    send()
else:
    app.worker_main(["--quiet", "worker", "--concurrency=2"])
