"""Sends each line of its input to the queue "tasks", and loses none when a node fails.

    seq 1000 | python3 publisher.py amqp://127.0.0.1:5672 amqp://127.0.0.1:5673 amqp://127.0.0.1:5674
"""
import itertools
import sys
import time
import uuid

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException

if len(sys.argv) < 2:
    sys.exit("usage: publisher.py URI...")

# A message keeps its id when it is sent again, so that consumers can recognise a duplicate.
messages = ((str(uuid.uuid4()), line.rstrip("\n")) for line in sys.stdin)
unconfirmed = next(messages, None)
nodes = itertools.cycle(sys.argv[1:])

while unconfirmed:
    node = pika.URLParameters(next(nodes))
    node.heartbeat = 10  # notices a node that has lost its power
    try:
        with pika.BlockingConnection(node) as connection:
            channel = connection.channel()
            channel.queue_declare("tasks", durable=True, arguments={"x-queue-type": "quorum"})
            channel.confirm_delivery()
            while unconfirmed:
                message_id, body = unconfirmed
                properties = pika.BasicProperties(delivery_mode=2, message_id=message_id)
                channel.basic_publish("", "tasks", body, properties, mandatory=True)  # raises unless a queue has it
                print("confirmed", body, flush=True)
                unconfirmed = next(messages, None)
    except (pika.exceptions.AMQPError, AMQPConnectorException, OSError) as error:
        print("reconnecting:", repr(error), file=sys.stderr)
        time.sleep(1)
