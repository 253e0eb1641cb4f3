"""Sends COUNT messages to QUEUE at ADDRESS and receives them. Half way it waits for a line, with deliveries unsettled."""
import sys

from proton import Message
from proton.utils import BlockingConnection

address, queue, count = sys.argv[1], "/queues/" + sys.argv[2], int(sys.argv[3])
broker = BlockingConnection(address, 60, user="guest", password="guest", allow_insecure_mechs=True, reconnect=False)
sender, receiver = broker.create_sender(queue, name="out"), broker.create_receiver(queue, 10, name="in")
for n in range(count):
    if n == count // 2:
        print("half", flush=True)
        sys.stdin.readline()
    sender.send(Message(n, durable=True))
for n in range(count):
    body = receiver.receive().body
    assert body == n, f"got {body}, want {n}"
    receiver.accept()
broker.close()
