//go:build ci

package integration

import (
	"context"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestMemoryIsBounded floods a queue without consumers, on nodes with a small memory limit: bodies are moved to disk, publishers are
// blocked where that is not enough, no node exceeds its limit, and nothing is lost.
func TestMemoryIsBounded(t *testing.T) {
	cluster.MeasuresMemory(t)
	const limit, messages, size = 120 << 20, 12_000, 16 << 10
	c := cluster.Start(t, 1)
	c.StopNode(1)
	c.Configure(1, "vm_memory_high_watermark.absolute = "+strconv.Itoa(limit))
	c.StartNode(1)
	harness.DeclareQueue(t, c, 1, "flood")
	ch := channelOn(t, c, 1)
	body, peak := make([]byte, size), 0
	var last *amqp.DeferredConfirmation
	for i := range messages {
		var err error
		last, err = ch.PublishWithDeferredConfirmWithContext(context.Background(), "", "flood", false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
		if err != nil {
			t.Fatalf("publish %d: %v", i, err)
		}
		if i%1000 == 0 {
			peak = max(peak, c.ResidentMemory(1))
		}
	}
	select {
	case <-last.Done():
	case <-time.After(harness.Hang):
		t.Fatal("the last publish was not confirmed")
	}
	peak = max(peak, c.ResidentMemory(1))
	if peak > limit*5/4 {
		t.Errorf("resident memory reached %d MB with a limit of %d MB", peak>>20, limit>>20)
	}
	cols := harness.QueueColumns(c, 1, "flood", "messages", "message_bytes", "message_bytes_ram")
	if cols[0] != strconv.Itoa(messages) || cols[1] != strconv.Itoa(messages*size) {
		t.Errorf("of %d messages of %d bytes the queue lists %q", messages, size, cols)
	}
	if ram, _ := strconv.Atoi(cols[2]); ram > limit/2 {
		t.Errorf("%d bytes of bodies are in memory", ram)
	}
	t.Logf("peak of resident memory: %d MB; listed %q", peak>>20, cols)
}
