// Command consumer prints the messages of the queue "tasks", and goes on when a node fails.
//
//	go run . amqp://127.0.0.1:5672 amqp://127.0.0.1:5673 amqp://127.0.0.1:5674
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func main() {
	nodes := os.Args[1:]
	if len(nodes) == 0 {
		log.Fatal("usage: consumer URI...")
	}
	for i := 0; ; i++ {
		log.Println("reconnecting:", consume(nodes[i%len(nodes)]))
		time.Sleep(time.Second)
	}
}

// consume works through one node, until something fails.
func consume(uri string) error {
	conn, err := amqp.Dial(uri) // with a heartbeat of ten seconds
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return fmt.Errorf("open a channel: %w", err)
	}
	if _, err := ch.QueueDeclare("tasks", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}); err != nil {
		return fmt.Errorf("declare the queue: %w", err)
	}
	if err := ch.Qos(20, 0, false); err != nil {
		return fmt.Errorf("set the prefetch: %w", err)
	}
	deliveries, err := ch.Consume("tasks", "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	for d := range deliveries {
		// The work goes here. After a failover, a message can come again with the same id.
		fmt.Printf("%s %s\n", d.MessageId, d.Body)
		if err := d.Ack(false); err != nil {
			return fmt.Errorf("acknowledge: %w", err)
		}
	}
	return errors.New("the connection has ended, or the consumer was cancelled")
}
