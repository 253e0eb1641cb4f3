//go:build compare

package conformance

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// TestInventoryHasAllFields compares the fields of the inventory with those of RabbitMQ's answers.
func TestInventoryHasAllFields(t *testing.T) {
	rabbit := startRabbitMQ(t)
	for _, field := range answerFields(t, rabbit, func() {
		cluster.Eventually(t, time.Minute, "RabbitMQ has collected statistics", func() bool {
			for path, field := range map[string]string{"queues/v/idle": "memory", "vhosts/v/connections": "recv_oct", "vhosts/v/channels": "prefetch_count"} {
				if _, text, err := rabbit.request(http.MethodGet, path, nil); err != nil || !strings.Contains(string(text), field) {
					return false
				}
			}
			return true
		})
	}) {
		if !slices.Contains(Inventory("field"), field) {
			t.Errorf("the inventory lacks: field %s", field)
		}
	}
}
