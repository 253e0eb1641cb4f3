"""Quorum queues and streams."""

import datetime
import time
from typing import Any

from case import Case, properties_of, scenario
from scenarios import say, until

Table = dict[str, Any]


def typed(c: Case, kind: str, short: str = "q", **arguments: Any) -> str:
    """Declares a queue of a type; the keyword max_age stands for x-max-age."""
    table = {"x-" + key.replace("_", "-"): value for key, value in arguments.items()}
    return c.declare(short, durable=True, arguments={"x-queue-type": kind, **table})


class Reader:
    """A consumer on a channel of its own, which acknowledges nothing by itself."""

    def __init__(self, c: Case, queue: str, arguments: Table | None = None, prefetch: int = 100, node: int = 1) -> None:
        self.channel = c.other(node).channel()
        self.channel.basic_qos(prefetch_count=prefetch)
        self.seen: list[tuple[Any, Any, bytes]] = []
        self.channel.basic_consume(queue, lambda _, *delivery: self.seen.append(delivery), arguments=arguments)

    def take(self, count: int) -> list[tuple[Any, Any, bytes]]:
        until(lambda: len(self.seen) >= count, "%d deliveries" % count, step=lambda: self.channel.connection.process_data_events(0.05))
        taken, self.seen = self.seen[:count], self.seen[count:]
        return taken

    def tell(self, what: str, count: int) -> list[int]:
        taken = self.take(count)
        say(what, [[body, method.redelivered, properties.headers] for method, properties, body in taken])
        return [method.delivery_tag for method, _, _ in taken]


def declarations(c: Case, kind: str, tables: list[Table]) -> None:
    def declare(what: str, name: str, arguments: Table, **flags: bool) -> None:
        c.queues.append(name)
        c.attempt(what, lambda ch: ch.queue_declare(name, arguments={"x-queue-type": kind, **arguments}, **{"durable": True, **flags}))

    for flag, value in (("durable", False), ("exclusive", True), ("auto_delete", True)):
        declare(flag, c.name(flag), {}, **{flag: value})
    for i, table in enumerate(tables):
        declare(str(table), c.name(str(i)), table)
    declare("again without its arguments", c.name("0"), {})
    declare("again as another type", c.name("0"), {**tables[0], "x-queue-type": "classic"})


@scenario("quorum.declare")
def _(c: Case) -> None:
    declarations(c, "quorum", [
        {"x-delivery-limit": 3}, {"x-quorum-initial-group-size": 1}, {"x-quorum-initial-group-size": 0}, {"x-queue-mode": "lazy"},
        {"x-max-age": "1h"}, {"x-dead-letter-strategy": "never"}, {"x-queue-leader-locator": "balanced"}, {"x-single-active-consumer": True},
    ])


@scenario("quorum.requeue")
def _(c: Case) -> None:
    for short, arguments in (("limited", {"delivery_limit": 9}), ("unlimited", {})):
        q = typed(c, "quorum", short, **arguments)
        for body in "abc":
            c.publish(q, body)
        reader = Reader(c, q, prefetch=1, node=2)
        reader.channel.basic_reject(reader.tell(short, 1)[0], requeue=True)
        for _ in range(3):
            reader.channel.basic_ack(reader.tell(short, 1)[0])


@scenario("quorum.delivery-limit")
def _(c: Case) -> None:
    dead = typed(c, "quorum", "dead")
    q = typed(c, "quorum", delivery_limit=2, dead_letter_exchange="", dead_letter_routing_key=dead)
    c.publish(q, "poison")
    reader = Reader(c, q, node=3)
    for _ in range(3):
        reader.channel.basic_nack(reader.tell("attempt", 1)[0])
    say(properties_of(Reader(c, dead).take(1)[0][1]))


@scenario("quorum.at-least-once")
def _(c: Case) -> None:
    q = typed(c, "quorum", dead_letter_exchange="", dead_letter_routing_key=c.name("dead"), overflow="reject-publish",
              dead_letter_strategy="at-least-once", message_ttl=1)
    dead = typed(c, "quorum", "dead")
    for body in "ab":
        c.publish(q, body)
    say([[body, properties_of(properties)] for _, properties, body in Reader(c, dead).take(2)])


@scenario("stream.declare")
def _(c: Case) -> None:
    declarations(c, "stream", [
        {"x-max-age": "7D"}, {"x-max-age": "7"}, {"x-max-age": "0s"}, {"x-max-age": 7}, {"x-max-length-bytes": 1000}, {"x-max-length": 5},
        {"x-message-ttl": 5}, {"x-dead-letter-exchange": "x"}, {"x-single-active-consumer": True}, {"x-initial-cluster-size": 0},
        {"x-stream-max-segment-size-bytes": 5000}, {"x-stream-max-segment-size-bytes": 4000000000}, {"x-stream-filter-size-bytes": 8},
    ])


@scenario("stream.refusals")
def _(c: Case) -> None:
    q = typed(c, "stream")

    def consume(what: str, prefetch: int = 1, whole_channel: bool = False, **options: Any) -> None:
        def act(ch: Any) -> None:
            ch.basic_qos(prefetch_count=prefetch)
            if whole_channel:
                ch.basic_qos(prefetch_count=prefetch, global_qos=True)
            ch.basic_consume(q, print, **options)

        c.attempt(what, act)

    consume("no prefetch", prefetch=0)
    consume("no acknowledgements", auto_ack=True)
    consume("global prefetch", whole_channel=True)
    consume("priority", arguments={"x-priority": 1})
    consume("offset", arguments={"x-stream-offset": "1x"})
    consume("exclusive", exclusive=True)
    c.attempt("get", lambda ch: ch.basic_get(q))
    c.attempt("purge", lambda ch: ch.queue_purge(q))


@scenario("stream.offsets")
def _(c: Case) -> None:
    q = typed(c, "stream")
    c.publish(q, "a")
    time.sleep(2.5)
    between = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(seconds=0.5)
    c.publish(q, "b")
    c.publish(q, "c")
    starts = [("2s", "2s", 3), ("time", between, 3), ("first", "first", 4), ("last", "last", 2), ("next", "next", 1), ("1", 1, 3), ("3", 3, 1)]
    readers = [(what, Reader(c, q, {"x-stream-offset": start}), count) for what, start, count in starts] + [("none", Reader(c, q), 1)]
    c.publish(q, "d")
    for what, reader, count in readers:
        reader.tell(what, count)


@scenario("stream.pace")
def _(c: Case) -> None:
    q = typed(c, "stream")
    for body in "abcd":
        c.publish(q, body)
    reader = Reader(c, q, {"x-stream-offset": 0}, prefetch=2, node=2)
    first, second = reader.tell("two", 2)
    reader.channel.connection.process_data_events(0.5)
    say("more", len(reader.seen))
    reader.channel.basic_reject(first, requeue=True)
    reader.channel.basic_ack(second)
    reader.tell("the next two", 2)


@scenario("stream.filter")
def _(c: Case) -> None:
    q = typed(c, "stream")
    for value in ("red", "blue", None, "green", "red"):
        c.publish(q, str(value), headers={"x-stream-filter-value": value} if value else None)
    Reader(c, q, {"x-stream-offset": 0, "x-stream-filter": "red"}).tell("red", 2)
    Reader(c, q, {"x-stream-offset": 0, "x-stream-filter": ["blue", "green"], "x-stream-match-unfiltered": True}).tell("others", 3)


@scenario("stream.properties")
def _(c: Case) -> None:
    q, x = typed(c, "stream"), c.exchange()
    c.channel.queue_bind(q, x, "key")
    c.publish("key", "m", x, content_type="text/plain", headers={"own": 1}, delivery_mode=2,
              correlation_id="c", reply_to="r", message_id="m", timestamp=1700000000, type="t", app_id="a", priority=3)
    method, properties, _ = Reader(c, q, {"x-stream-offset": 0}).take(1)[0]
    say(method.exchange, method.routing_key, properties_of(properties))
