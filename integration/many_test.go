//go:build soak || browser

package integration

import (
	"fmt"
	"testing"

	"warren/integration/cluster"
)

const manyQueues = 10_000

// declareManyQueues declares the durable queues q00000, q00001, … through all nodes in turn.
func declareManyQueues(t testing.TB, c *cluster.Cluster) {
	t.Helper()
	channels := 8 * c.Nodes
	done := make(chan error, channels)
	for w := range channels {
		conn, ch := dialChannel(t, c, w%c.Nodes+1)
		defer conn.Close()
		go func() {
			var err error
			for i := w; i < manyQueues && err == nil; i += channels {
				_, err = ch.QueueDeclare(fmt.Sprintf("q%05d", i), true, false, false, false, nil)
			}
			done <- err
		}()
	}
	for range channels {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}
