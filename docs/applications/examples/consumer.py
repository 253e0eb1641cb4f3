"""Prints the messages of the queue "tasks", and goes on when a node fails.

    python3 consumer.py amqp://127.0.0.1:5672 amqp://127.0.0.1:5673 amqp://127.0.0.1:5674
"""
import itertools
import sys
import time

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException

if len(sys.argv) < 2:
    sys.exit("usage: consumer.py URI...")

for uri in itertools.cycle(sys.argv[1:]):
    node = pika.URLParameters(uri)
    node.heartbeat = 10  # notices a node that has lost its power
    try:
        with pika.BlockingConnection(node) as connection:
            channel = connection.channel()
            channel.queue_declare("tasks", durable=True, arguments={"x-queue-type": "quorum"})
            channel.basic_qos(prefetch_count=20)
            for method, properties, body in channel.consume("tasks"):  # ends if the broker cancels the consumer
                # The work goes here. After a failover, a message can come again with the same id.
                print(properties.message_id, body.decode(errors="replace"), flush=True)
                channel.basic_ack(method.delivery_tag)
    except (pika.exceptions.AMQPError, AMQPConnectorException, OSError) as error:
        print("reconnecting:", repr(error), file=sys.stderr)
    time.sleep(1)
