package integration

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
	"warren/integration/cluster"
)

// TestStreamsForOperators takes a stream through the commands, the HTTP API, retention, a backup and a restore.
func TestStreamsForOperators(t *testing.T) {
	c := cluster.Start(t, 3)
	ch := channelOf(t, dial(t, c.URI(1)))
	args := amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 10 * (1000 + 32), "x-stream-max-segment-size-bytes": 5000}
	if _, err := ch.QueueDeclare("log", true, false, false, false, args); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if err := ch.Publish("", "log", false, false, amqp.Publishing{Body: fmt.Appendf(nil, "%-1000d", i)}); err != nil {
			t.Fatal(err)
		}
	}
	hasOffsets := func() {
		t.Helper()
		cluster.Eventually(t, hang, "three copies have the offsets 90 to 99", func() bool {
			status := c.Tool("rabbitmq-streams", 2, "stream_status", "log", "--formatter", "json").Stdout
			return strings.Count(status, `"offset":99,"committed_offset":99,"first_offset":90`) == 3
		})
	}
	hasOffsets()
	says(t, c, 0, "rabbitmqctl list_queues name type messages min_copies", "log\tstream\t10\t2")
	says(t, c, 0, "rabbitmqctl why log", "is a stream: a confirm needs 2 of 3 members", "'stream-max-segment-size-bytes' has no effect")
	says(t, c, 69, "rabbitmq-queues add_member log "+c.Name(1), "Cannot add members to a stream queue")
	says(t, c, 0, "rabbitmq-streams delete_replica log "+c.Name(1))
	says(t, c, 0, "rabbitmq-streams add_replica log "+c.Name(1))
	hasOffsets()
	mirrorsListed(t, c, 2, "log", 2)
	says(t, c, 0, "rabbitmq-streams restart_stream log --preferred-leader-node "+c.Name(1), "\n"+c.Name(1))
	for _, call := range []struct {
		verb, path, body string
		status           int
		want             string
	}{
		{"GET", "", "", 200, `"type":"stream"`},
		{"POST", "/peek", `{"offset":95,"count":1}`, 200, `"x-stream-offset":95`},
		{"DELETE", "/contents", "", 400, "not supported by stream queues"},
	} {
		if status, text := httpAPI(t, c, 2, call.verb, "queues/%2F/log"+call.path, call.body); status != call.status || !strings.Contains(text, call.want) {
			t.Errorf("%s %s: %d %s, want %d and %s", call.verb, call.path, status, text, call.status, call.want)
		}
	}
	dir := t.TempDir()
	backup := func(verb string) {
		t.Helper()
		if out, err := c.Shell("bin/warren backup " + verb + " " + dir + " -n " + c.Name(1)).CombinedOutput(); err != nil {
			t.Fatalf("warren backup %s: %v\n%s", verb, err, out)
		}
	}
	backup("create")
	c.Ctl(1, "delete_queue", "log")
	backup("restore")
	hasOffsets()
	if err := ch.Qos(1, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := ch.Consume("log", "", false, false, false, false, amqp.Table{"x-stream-offset": 97})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case d := <-deliveries:
		if got := strings.TrimSpace(string(d.Body)); got != "97" {
			t.Errorf("offset 97 of the restored stream holds message %s", got)
		}
	case <-time.After(hang):
		t.Fatal("the restored stream delivers nothing")
	}
	says(t, c, 0, "rabbitmq-streams stream_status log --formatter json", `"role":"writer"`, `"readers":1`)
}

// TestAdoptionOfAStream moves a stream whose oldest messages are gone to Warren and back, with another Warren as the old cluster.
func TestAdoptionOfAStream(t *testing.T) {
	old := cluster.Start(t, 1)
	adoptStream(t, old.URI(1), old.HTTPAddress(1), false)
}

// numbersItself is for RabbitMQ. It cannot be told the offset of a message, and its own records count among those that are left.
func adoptStream(t *testing.T, old, management string, numbersItself bool) {
	o := &takeOver{movingLoad: &movingLoad{t: t}, c: cluster.Start(t, 1), old: []string{old}, management: []string{management}}
	published := 0
	publish := func(uri string, count int) {
		onChannel(t, uri, func(ch *amqp.Channel) error {
			args := amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 2_000_000, "x-stream-max-segment-size-bytes": 100_000}
			_, err := ch.QueueDeclare("log", true, false, false, false, args)
			var last *amqp.DeferredConfirmation
			for err = firstOf(err, ch.Confirm(false)); err == nil && count > 0; count-- {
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
	cluster.Eventually(t, hang, "retention has removed messages", func() bool { return oldest(old) > 0 })
	o.does("2. Start passing clients through", "get the time at which they are copied")
	o.await("no client is left", func(a info.Adoption) bool { return a.Old.Clients == 0 })
	o.refuses("4. Cut over", "", "--accept streams")
	if _, err := o.try("4. Cut over", "--accept streams"); err != nil {
		t.Fatal(err)
	}
	publish(o.c.URI(1), 10)
	oldest(o.c.URI(1))
	o.refuses("Roll back", "", "--accept streams")
	if _, err := o.try("Roll back", "--accept streams"); err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(offsets, func(number int, _ int64) bool { return numbersItself && number >= published-10 }) // those went back
	oldest(old)
	if _, err := o.try("4. Cut over", "--accept streams"); err != nil {
		t.Fatal(err)
	}
	publish(old, 5)
	published -= 5
	publish(o.c.URI(1), 10) // Warren's stream is the longer one
	o.refuses("5. Finish", "--ignore-clients", "left in the streams log ("+map[bool]string{false: "5)"}[numbersItself])
}

// readWholeStream returns the number of the oldest message. The stream must have each once and in order, and at the offset where it
// was seen before. That need not be its number: RabbitMQ gives an offset to a record of its own at the start of each segment.
func readWholeStream(t *testing.T, uri string, published int, offsets map[int]int64) (first int) {
	afterGap := 0
	onChannel(t, uri, func(ch *amqp.Channel) error {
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
			case <-time.After(hang):
				t.Fatalf("the stream ends before message %d, and %d were published", first+read, published)
			}
		}
		return firstOf(err, errConsume)
	})
	// Retention may overtake the reader. Then what the reader missed is gone for the next one too.
	if afterGap > 0 {
		if first = readWholeStream(t, uri, published, offsets); first < afterGap {
			t.Fatalf("a reader skipped the messages before %d, although the stream begins with %d", afterGap, first)
		}
	}
	return first
}
