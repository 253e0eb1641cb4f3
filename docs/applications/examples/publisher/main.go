// Command publisher sends each line of its input to the queue "tasks", and loses none when a node fails.
//
//	seq 1000 | go run . amqp://127.0.0.1:5672 amqp://127.0.0.1:5673 amqp://127.0.0.1:5674
package main

import (
	"bufio"
	"crypto/rand"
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
		log.Fatal("usage: publisher URI...")
	}
	p := publisher{lines: bufio.NewScanner(os.Stdin)}
	p.next()
	for i := 0; p.unconfirmed != nil; i++ {
		if err := p.publish(nodes[i%len(nodes)]); err != nil {
			log.Println("reconnecting:", err)
			time.Sleep(time.Second)
		}
	}
	if err := p.lines.Err(); err != nil {
		log.Fatal(err)
	}
}

type publisher struct {
	lines       *bufio.Scanner
	unconfirmed *amqp.Publishing // nil at the end of the input
}

// next reads a message. It keeps its id when it is sent again, so that consumers can recognise a duplicate.
func (p *publisher) next() {
	p.unconfirmed = nil
	if p.lines.Scan() {
		p.unconfirmed = &amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: rand.Text(), Body: p.lines.Bytes()}
	}
}

// publish sends through one node, until the input ends or something fails.
func (p *publisher) publish(uri string) error {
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
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("ask for confirms: %w", err)
	}
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	for ; p.unconfirmed != nil; p.next() {
		confirm, err := ch.PublishWithDeferredConfirm("", "tasks", true, false, *p.unconfirmed)
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		if !confirm.Wait() || len(returned) > 0 { // a return comes before its confirm
			return errors.New("no queue has confirmed the message")
		}
		fmt.Printf("confirmed %s\n", p.unconfirmed.Body)
	}
	return nil
}
