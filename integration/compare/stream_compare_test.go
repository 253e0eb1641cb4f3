//go:build compare

package compare

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/load/fastclient"
	"warren/integration/cluster"
	"warren/integration/harness"
)

const (
	streamBody     = 100 // bytes
	streamPrefetch = 1000
)

// TestStreamFigures measures, and asserts no speed: streams of three copies beside RabbitMQ's. RabbitMQ confirms without syncing;
// Warren syncs all three copies first.
func TestStreamFigures(t *testing.T) {
	const compared = 200_000
	c := cluster.Start(t, 3)
	warren := []string{c.URI(1), c.URI(2), c.URI(3)}
	var rates [2][2]float64
	for i, uris := range [][]string{warren, rabbitURIs(t)} {
		ch := harness.ChannelOf(t, harness.Dial(t, uris[0]))
		if _, err := ch.QueueDeclare("log", true, false, false, false, amqp.Table{"x-queue-type": "stream"}); err != nil {
			t.Fatal(err)
		}
		rates[i][0] = perSecond(t, compared, func() error { return harness.FillFast(t.Context(), uris[0], "log", streamBody, compared) })
		rates[i][1] = perSecond(t, 10*compared, func() error {
			errs := make([]error, 10)
			var readers sync.WaitGroup
			for k := range errs {
				readers.Go(func() { errs[k] = readStream(t.Context(), uris[k%3], 0, compared) })
			}
			readers.Wait()
			return errors.Join(errs...)
		})
		if i > 0 {
			_, _ = ch.QueueDelete("log", false, false, false) // the cluster may be somebody's own
		}
	}
	for k, what := range []string{"published", "read by ten"} {
		t.Logf("%s per second: Warren %.0f, RabbitMQ %.0f, ratio %.1f", what, rates[0][k], rates[1][k], rates[0][k]/rates[1][k])
	}
}

// TestLongStreamFigures measures the memory of a stream with MESSAGES (20 million) in it, and how soon a reader starts anywhere.
func TestLongStreamFigures(t *testing.T) {
	c := cluster.Start(t, 3)
	empty := c.ResidentMemory(1)
	warren := []string{c.URI(1), c.URI(2), c.URI(3)}
	ch := harness.ChannelOf(t, harness.Dial(t, warren[0]))
	if _, err := ch.QueueDeclare("log", true, false, false, false, amqp.Table{"x-queue-type": "stream"}); err != nil {
		t.Fatal(err)
	}
	messages, err := strconv.Atoi(os.Getenv("MESSAGES"))
	if err != nil {
		messages = 20_000_000
	}
	t.Logf("long stream: %.0f published per second", perSecond(t, messages, func() error {
		return harness.FillFast(t.Context(), warren[0], "log", streamBody, messages)
	}))
	var slowest time.Duration
	for k := range 30 {
		began := time.Now()
		if err := readStream(t.Context(), warren[k%3], rand.Int64N(int64(messages)), 1); err != nil {
			t.Fatal(err)
		}
		slowest = max(slowest, time.Since(began))
	}
	t.Logf("slowest of 30 starts, with the connection: %s", slowest)
	for _, pause := range []time.Duration{0, time.Minute} {
		time.Sleep(pause)
		t.Logf("MB above an empty node after %s: %d, %d, %d", pause,
			(c.ResidentMemory(1)-empty)/1e6, (c.ResidentMemory(2)-empty)/1e6, (c.ResidentMemory(3)-empty)/1e6)
	}
}

func perSecond(t *testing.T, messages int, do func() error) float64 {
	t.Helper()
	began := time.Now()
	if err := do(); err != nil {
		t.Fatal(err)
	}
	return float64(messages) / time.Since(began).Seconds()
}

func readStream(ctx context.Context, uri string, offset int64, messages int) error {
	conn, err := fastclient.Dial(ctx, uri)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = conn.ConsumeStream("log", streamPrefetch, offset)
	for read := 1; err == nil && read <= messages; read++ {
		var e fastclient.Event
		if e, err = conn.Next(); err == nil && read%(streamPrefetch/4) == 0 {
			conn.Ack(e.Tag, true)
			err = conn.Flush()
		}
	}
	return err
}

// TestAdoptRabbitMQStream is TestAdoptionOfAStream with RabbitMQ as the old cluster.
func TestAdoptRabbitMQStream(t *testing.T) {
	startPeer(t, peerScript)
	base, _ := strconv.Atoi(peerPort)
	harness.AdoptStream(t, fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d", base+1), fmt.Sprintf("http://127.0.0.1:%d", base+11), true)
}

// RabbitMQ counts a stream's messages only every few seconds.
func TestAdoptRabbitMQStreamByAShovel(t *testing.T) {
	startPeer(t, peerScript)
	base, _ := strconv.Atoi(peerPort)
	c, old := cluster.Start(t, 1), fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d", base+1)
	const messages = 30
	harness.OnChannel(t, old, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare("log", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		err = harness.FirstOf(err, ch.Confirm(false))
		for i := 0; err == nil && i < messages; i++ {
			var d *amqp.DeferredConfirmation
			if d, err = ch.PublishWithDeferredConfirm("", "log", false, false, amqp.Publishing{}); err == nil && !d.Wait() {
				t.Fatal("a publish was nacked")
			}
		}
		return err
	})
	c.Ctl(1, "set_parameter", "shovel", "s", `{"src-uri":"`+old+`","src-queue":"log","src-consumer-args":{"x-stream-offset":"first"},
		"src-delete-after":"queue-length","dest-uri":"amqp://","dest-queue":"copy"}`)
	cluster.Eventually(t, harness.Hang, "the shovel is done", func() bool {
		status, _ := harness.HTTPAPI(t, c, 1, "GET", "parameters/shovel/%2F/s", "")
		return status == 404
	})
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclarePassive("copy", true, false, false, false, nil)
		if q.Messages != messages {
			t.Errorf("%d messages were copied", q.Messages)
		}
		return err
	})
}
