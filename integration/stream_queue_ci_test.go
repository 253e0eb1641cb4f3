//go:build ci

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAdoptionOfAStream moves a stream whose oldest messages are gone to Warren and back, with another Warren as the old cluster.
func TestAdoptionOfAStream(t *testing.T) {
	old := cluster.Start(t, 1)
	harness.AdoptStream(t, old.URI(1), old.HTTPAddress(1), false)
}

// TestStreamsForOperators takes a stream through the commands, the HTTP API, retention, a backup and a restore.
func TestStreamsForOperators(t *testing.T) {
	c := cluster.Start(t, 3)
	ch := harness.ChannelOf(t, harness.Dial(t, c.URI(1)))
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
		cluster.Eventually(t, harness.Hang, "three copies have the offsets 90 to 99", func() bool {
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
	harness.MirrorsListed(t, c, 2, "log", 2)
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
		if status, text := harness.HTTPAPI(t, c, 2, call.verb, "queues/%2F/log"+call.path, call.body); status != call.status || !strings.Contains(text, call.want) {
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
	case <-time.After(harness.Hang):
		t.Fatal("the restored stream delivers nothing")
	}
	says(t, c, 0, "rabbitmq-streams stream_status log --formatter json", `"role":"writer"`, `"readers":1`)
}
