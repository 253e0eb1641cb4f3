package harness

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/integration/cluster"
)

// AdoptStream adopts a stream from an old cluster. numbersItself is for RabbitMQ, which cannot be told the offset of a message, and whose own
// records count among those that are left.
func AdoptStream(t *testing.T, old, management string, numbersItself bool) {
	o := &TakeOver{MovingLoad: &MovingLoad{T: t}, Cluster: cluster.Start(t, 1), Old: []string{old}, Management: []string{management}}
	published := 0
	publish := func(uri string, count int) {
		OnChannel(t, uri, func(ch *amqp.Channel) error {
			args := amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 2_000_000, "x-stream-max-segment-size-bytes": 100_000}
			_, err := ch.QueueDeclare("log", true, false, false, false, args)
			var last *amqp.DeferredConfirmation
			for err = FirstOf(err, ch.Confirm(false)); err == nil && count > 0; count-- {
				last, err = ch.PublishWithDeferredConfirm("", "log", false, false, amqp.Publishing{Body: fmt.Appendf(nil, "%-1000d", published)})
				published++
			}
			if err == nil && !last.Wait() {
				t.Fatal("a publish was nacked")
			}
			return err
		})
	}
	offsets := map[int]int64{}
	oldest := func(uri string) int { return readWholeStream(t, uri, published, offsets) }
	publish(old, 3000)
	cluster.Eventually(t, Hang, "retention has removed messages", func() bool { return oldest(old) > 0 })
	o.Does("2. Start passing clients through", "get the time at which they are copied")
	o.Await("no client is left", func(a info.Adoption) bool { return a.Old.Clients == 0 })
	o.Refuses("4. Cut over", "", "--accept streams")
	if _, err := o.Try("4. Cut over", "--accept streams"); err != nil {
		t.Fatal(err)
	}
	publish(o.Cluster.URI(1), 10)
	oldest(o.Cluster.URI(1))
	o.Refuses("Roll back", "", "--accept streams")
	if _, err := o.Try("Roll back", "--accept streams"); err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(offsets, func(number int, _ int64) bool { return numbersItself && number >= published-10 }) // those went back
	oldest(old)
	if _, err := o.Try("4. Cut over", "--accept streams"); err != nil {
		t.Fatal(err)
	}
	publish(old, 5)
	published -= 5
	publish(o.Cluster.URI(1), 10) // Warren's stream is the longer one
	o.Refuses("5. Finish", "--ignore-clients", "left in the streams log ("+map[bool]string{false: "5)"}[numbersItself])
}

// readWholeStream returns the number of the oldest message. The stream must have each once and in order, and at the offset where it
// was seen before. That need not be its number: RabbitMQ gives an offset to a record of its own at the start of each segment.
func readWholeStream(t *testing.T, uri string, published int, offsets map[int]int64) (first int) {
	afterGap := 0
	OnChannel(t, uri, func(ch *amqp.Channel) error {
		err := ch.Qos(10_000, 0, false)
		deliveries, errConsume := ch.Consume("log", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
		for read := 0; errConsume == nil && first+read < published; read++ {
			select {
			case d := <-deliveries:
				offset, _ := d.Headers["x-stream-offset"].(int64)
				number, _ := strconv.Atoi(strings.TrimSpace(string(d.Body)))
				if read == 0 {
					first = number
				}
				if number > first+read {
					afterGap = number
					return nil
				}
				if before, seen := offsets[number]; number != first+read || seen && offset != before {
					t.Fatalf("offset %d holds message %d, which had offset %d; want message %d", offset, number, before, first+read)
				}
				offsets[number] = offset
			case <-time.After(Hang):
				t.Fatalf("the stream ends before message %d, and %d were published", first+read, published)
			}
		}
		return FirstOf(err, errConsume)
	})
	// Retention may overtake the reader. Then what the reader missed is gone for the next one too.
	if afterGap > 0 {
		first = readWholeStream(t, uri, published, offsets)
		if first < afterGap {
			t.Fatalf("a reader skipped the messages before %d, although the stream begins with %d", afterGap, first)
		}
	}
	return first
}
