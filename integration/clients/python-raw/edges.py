"""Each limit of the wire protocol at its exact edge: the last input that passes, and the first one that does not."""

import struct

from scenarios import say, scenario
from wire import Wire, declare, frame, header, long, method, publish, short, table, text

EXCLUSIVE = 0b100
FRAME_MAXES = (4096, 131072)
TEN_YEARS = 315_360_000_000


def long_integer(number):
    return b"l" + struct.pack(">q", number)


def with_queue(**tuned):
    wire = Wire().ready(**tuned)
    wire.method(1, declare("", EXCLUSIVE))
    answer = wire.read()[2]
    return wire, answer[5:5 + answer[4]]


def outcome(wire, channel=1):
    """Says whether the channel still works, or with which code it or its connection is closed."""
    wire.method(channel, method(60, 10, struct.pack(">IHB", 0, 0, 0)))
    while got := wire.read():
        ids = struct.unpack(">HH", got[2][:4]) if got[0] == 1 else None
        if ids == (60, 11):
            return "accepted"
        if ids in ((10, 50), (20, 40)):
            return f"{'connection' if ids[0] == 10 else 'channel'} closed with {struct.unpack('>H', got[2][4:6])[0]}"
    return "no answer"


def fetch(wire, queue):
    """Gets a message, and returns the sizes of its header's frame and of its body."""
    wire.method(1, method(60, 70, struct.pack(">H", 0) + short(queue) + b"\x01"))
    wire.read()
    content = wire.read()[2]
    size, body = struct.unpack(">Q", content[4:12])[0], b""
    while len(body) < size:
        body += wire.read()[2]
    return len(content), len(body)


def padded(size, build):
    return build(b"x" * (size - len(build(b""))))


@scenario("edge.body-frame")
def _():
    for frame_max in FRAME_MAXES:
        for size in (frame_max - 8, frame_max - 7, frame_max, frame_max + 1):
            wire, queue = with_queue(frame_max=frame_max)
            wire.method(1, publish("", queue))
            wire.send(frame(2, 1, header(2 * size)) + frame(3, 1, bytes(size)) + frame(3, 1, b"") + frame(3, 1, bytes(size)))
            result = outcome(wire)
            say(frame_max, size, result == "accepted" and fetch(wire, queue))


@scenario("edge.header-frame")
def _():
    for frame_max in FRAME_MAXES:
        for size in (frame_max, frame_max + 1):
            wire, queue = with_queue(frame_max=frame_max)
            wire.method(1, publish("", queue))
            wire.send(frame(2, 1, padded(size, lambda pad: header(0, b"\x20\x00" + table(("pad", text(pad)))))))
            say(frame_max, size, outcome(wire) == "accepted" and fetch(wire, queue))


@scenario("edge.method-frame")
def _():
    for size in (4096, 4097):
        wire = Wire().ready(frame_max=4096)
        wire.method(1, padded(size, lambda pad: declare("", EXCLUSIVE, table(("pad", text(pad))))))
        say(size, outcome(wire) == "accepted")


@scenario("edge.login-frame")
def _():
    wire = Wire()
    wire.send(b"AMQP\x00\x00\x09\x01")
    wire.read()
    login = short("PLAIN") + long(b"\x00guest\x00guest") + short("en_US")
    wire.method(0, padded(4096, lambda pad: method(10, 11, table(("pad", text(pad))) + login)))
    wire.tell("connection.tune")


@scenario("edge.tune")
def _():
    for tuned in ({"frame_max": 4096}, {"frame_max": 131072}, {"channel_max": 1}, {"channel_max": 2047}, {"heartbeat": 65535}):
        say(tuned, outcome(Wire().ready(**tuned)))


@scenario("edge.channels")
def _():
    wire = Wire().ready(channels=(65535, 3), channel_max=2)
    say("two channels with higher numbers", outcome(wire, 65535))
    wire.method(3, method(20, 40, struct.pack(">H", 200) + short("") + bytes(4)))
    wire.method(4, method(20, 10, short("")))
    say("another one right after a close", outcome(wire, 4))
    wire.method(5, method(20, 10, short("")))
    say("a third one", outcome(wire, 5))


@scenario("edge.short-strings")
def _():
    name, wire = "raw.edge.".ljust(255, "n"), Wire().ready()
    wire.method(1, method(40, 10, bytes(2) + short(name) + short("topic") + b"\x04" + table((name, text(name)))))
    wire.method(1, declare(name, EXCLUSIVE, table((name, text(name)))))
    wire.method(1, method(50, 20, bytes(2) + 3 * short(name) + b"\x00" + table()))
    wire.method(1, publish(name, name))
    wire.send(frame(2, 1, header(0, b"\xe6\xa8" + 2 * short(name) + table((name, text(name))) + 5 * short(name))))
    say("names, keys and properties", outcome(wire), fetch(wire, name))
    wire.method(1, method(60, 10, struct.pack(">IHB", 0, 65535, 0)))
    wire.read()
    wire.method(1, method(60, 20, bytes(2) + 2 * short(name) + b"\x00" + table()))
    say("a consumer's tag and prefetch", outcome(wire))


@scenario("edge.arguments")
def _():
    for name, values in (
        ("x-message-ttl", (-1, 0, TEN_YEARS, TEN_YEARS + 1)),
        ("x-expires", (0, 60_000, TEN_YEARS, TEN_YEARS + 1)),
        ("x-max-priority", (-1, 0, 255, 256)),
        ("x-max-length", (-1, 0, 2**63 - 1)),
        ("x-max-length-bytes", (-1, 0, 2**63 - 1)),
    ):
        for value in values:
            wire = Wire().ready()
            wire.method(1, declare("", EXCLUSIVE, table((name, long_integer(value)))))
            say(name, value, outcome(wire))


@scenario("edge.properties")
def _():
    expirations = [b"\x01\x00" + short(value) for value in ("-1", "-0", "+5", "0", "007", str(TEN_YEARS), str(TEN_YEARS + 1), "")]
    priorities = [b"\x08\x00" + bytes([value]) for value in (0, 255)]
    modes = [b"\x10\x00" + bytes([value]) for value in (0, 1, 2, 3, 255)]
    timestamps = [b"\x00\x40" + struct.pack(">Q", value) for value in (0, 2**64 - 1)]
    for properties in expirations + priorities + modes + timestamps:
        wire, queue = with_queue()
        wire.method(1, publish("", queue))
        wire.send(frame(2, 1, header(0, properties)))
        say(properties, outcome(wire))


@scenario("edge.message-size")
def _():
    for size in (128 << 20, (128 << 20) + 1):
        wire = Wire().ready()
        wire.method(1, publish("", "raw.nowhere"))
        wire.send(frame(2, 1, header(size)))
        for at in range(0, size, 131072):
            wire.send(frame(3, 1, bytes(min(131072, size - at))))
        say(size, outcome(wire))
