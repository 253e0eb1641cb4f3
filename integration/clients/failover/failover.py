"""Frameworks on quorum queues and streams while a node is killed.

Usage: failover.py celery|oslo HOST:PORT… It prints "kill" when the first node is to be killed, waits for a line, and exits with 0 if all work was done.
"""

import sys
import time
from collections.abc import Callable
from typing import Any

LIMIT = 90  # seconds for each wait
ROUND = 20  # tasks or calls before, during and after the kill


def until(what: str, condition: Callable[[], bool]) -> None:
    end = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > end:
            sys.exit("never: " + what)
        time.sleep(0.05)


def kill() -> None:
    print("kill", flush=True)
    sys.stdin.readline()


def celery(nodes: list[str]) -> None:
    """Quorum queues switch Celery to native delayed delivery: a chain of 28 quorum queues with times to live."""
    from celery import Celery
    from celery.contrib.testing.worker import start_worker

    app = Celery("failover", broker=["amqp://guest:guest@%s//" % node for node in nodes])
    app.conf.update(
        task_default_queue_type="quorum", task_default_exchange="tasks", task_default_exchange_type="topic", task_acks_late=True,
        broker_transport_options={"confirm_publish": True}, worker_enable_remote_control=False, worker_hijack_root_logger=False,
    )
    done: dict[int, float] = {}
    due: dict[int, float] = {}

    @app.task(name="note")
    def note(number: int) -> None:
        done.setdefault(number, time.time())

    def send(countdown: int) -> None:
        for _ in range(ROUND):
            number = len(due)
            due[number] = time.time() + countdown
            note.apply_async((number,), countdown=countdown or None)

    with start_worker(app, perform_ping_check=False, pool="solo", shutdown_timeout=LIMIT):
        send(0)
        until("the first tasks", lambda: len(done) == len(due))
        send(7)
        kill()
        send(0)
        send(3)
        until("all tasks", lambda: len(done) == len(due))
    if early := [number for number in due if done[number] < due[number] - 1]:
        sys.exit("tasks ran before their time: %s" % early)


class Endpoint:
    def __init__(self) -> None:
        self.seen: set[int] = set()

    def double(self, _context: Any, number: int) -> int:
        return 2 * number

    def note(self, _context: Any, number: int) -> None:
        self.seen.add(number)


def oslo(nodes: list[str]) -> None:
    """The settings of kolla-ansible: quorum queues for calls and replies, streams for fanouts."""
    import oslo_messaging
    from oslo_config import cfg

    cfg.CONF([], project="failover")
    transport = oslo_messaging.get_rpc_transport(cfg.CONF, url="rabbit://%s/" % ",".join("guest:guest@" + node for node in nodes))
    for key, value in {
        "rabbit_quorum_queue": True, "rabbit_transient_quorum_queue": True, "rabbit_stream_fanout": True, "rabbit_qos_prefetch_count": 50,
    }.items():
        cfg.CONF.set_override(key, value, "oslo_messaging_rabbit")
    target = oslo_messaging.Target(exchange="nova", topic="compute")
    endpoints = [Endpoint(), Endpoint()]
    servers = [oslo_messaging.get_rpc_server(transport, target(server="host%d" % i), [e], executor="threading") for i, e in enumerate(endpoints)]
    for server in servers:
        server.start()
    client = oslo_messaging.get_rpc_client(transport, target, timeout=LIMIT)

    def work(first: int) -> None:
        # A server that reconnects reads its stream from the end, so fanouts wait until both answer calls.
        numbers = range(first, first + ROUND)
        for number in numbers:
            if (answer := client.prepare(server="host%d" % (number % 2)).call({}, "double", number=number)) != 2 * number:
                sys.exit("call %d was answered with %s" % (number, answer))
        for number in numbers:
            client.prepare(fanout=True).cast({}, "note", number=number)
        until("the fanouts from %d on" % first, lambda: all(e.seen.issuperset(numbers) for e in endpoints))

    work(0)
    kill()
    work(ROUND)
    for server in servers:
        server.stop()
        server.wait()


if __name__ == "__main__":
    {"celery": celery, "oslo": oslo}[sys.argv[1]](sys.argv[2:])
