// Scenarios of Watermill, as its documentation shows it: a topic, subscribers with a durable queue, a message that is refused once.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	watermillamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp "github.com/rabbitmq/amqp091-go"
)

const limit = 15 * time.Second

var uri = func() string {
	if u := os.Getenv("AMQP_URI"); u != "" {
		return u
	}
	return "amqp://guest:guest@127.0.0.1:5672/"
}()

func say(what string, values ...any) {
	for _, v := range values {
		b, err := json.Marshal(v)
		if err != nil {
			b = []byte(err.Error())
		}
		what += " " + string(b)
	}
	fmt.Println(strings.ReplaceAll(what, "\n", `\n`))
}

// take receives n values, sorted.
func take(from <-chan string, n int) (got []string) {
	end := time.After(limit)
	for len(got) < n {
		select {
		case s := <-from:
			got = append(got, s)
		case <-end:
			return append(got, "never: more")
		}
	}
	sort.Strings(got)
	return got
}

func remove(queues, exchanges []string) {
	conn, err := amqp.Dial(uri)
	if err != nil {
		say("remove", err.Error())
		return
	}
	defer conn.Close()
	for _, q := range queues {
		if ch, err := conn.Channel(); err == nil {
			n, err := ch.QueueDelete(q, false, false, false)
			say("left", n, err == nil)
		}
	}
	for _, x := range exchanges {
		if ch, err := conn.Channel(); err == nil {
			_ = ch.ExchangeDelete(x, false, false)
		}
	}
}

func watermillPubSub(name string) error {
	config := watermillamqp.NewDurablePubSubConfig(uri, watermillamqp.GenerateQueueNameTopicNameWithSuffix("workers"))
	subscriber, err := watermillamqp.NewSubscriber(config, watermill.NopLogger{})
	if err != nil {
		return err
	}
	messages, err := subscriber.Subscribe(context.Background(), name)
	if err != nil {
		return err
	}
	seen := make(chan string, 100)
	go func() {
		refused := false
		for m := range messages {
			seen <- string(m.Payload)
			if !refused {
				refused = true
				m.Nack()
				continue
			}
			m.Ack()
		}
	}()
	publisher, err := watermillamqp.NewPublisher(config, watermill.NopLogger{})
	if err != nil {
		return err
	}
	for _, body := range []string{"a", "a", "a"} {
		if err := publisher.Publish(name, message.NewMessage(watermill.NewUUID(), []byte(body))); err != nil {
			return err
		}
	}
	say("seen", take(seen, 4))
	if err := publisher.Close(); err != nil {
		return err
	}
	if err := subscriber.Close(); err != nil {
		return err
	}
	remove([]string{name + "_workers"}, []string{name})
	return nil
}

// connectAndClose hangs in Close if the server ends the socket before the client has dealt with close-ok.
func connectAndClose(name string, times int) error {
	config := watermillamqp.NewNonDurableQueueConfig(uri)
	closed := make(chan error, 1)
	for i := range times {
		publisher, err := watermillamqp.NewPublisher(config, watermill.NopLogger{})
		if err != nil {
			return err
		}
		if err := publisher.Publish(name, message.NewMessage(watermill.NewUUID(), nil)); err != nil {
			return err
		}
		go func() { closed <- publisher.Close() }()
		select {
		case err = <-closed:
		case <-time.After(limit):
			err = fmt.Errorf("close %d hangs", i+1)
		}
		if err != nil {
			return err
		}
	}
	say("closed", times)
	return nil
}

func main() {
	scenarios := []struct {
		name string
		run  func() error
	}{
		{"watermill", func() error { return watermillPubSub("go.watermill") }},
		{"ha.watermill", func() error { return watermillPubSub("ha.go.watermill") }},
		{"watermill.close", func() error { return connectAndClose("go.watermill.close", 300) }},
	}
	for _, s := range scenarios {
		if len(os.Args) > 1 && !slices.Contains(os.Args[1:], s.name) {
			continue
		}
		fmt.Println("== " + s.name)
		if err := s.run(); err != nil {
			say("failed", err.Error())
		}
		fmt.Println("== end")
	}
}
