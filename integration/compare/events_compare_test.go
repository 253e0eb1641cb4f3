//go:build compare

package compare

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/harness"
)

// TestEventsOfRabbitMQ checks that a live RabbitMQ sends the recorded events. RECORD=1 writes the file again.
func TestEventsOfRabbitMQ(t *testing.T) {
	mqtt, stomp, conf := harness.FreeAddress(t), harness.FreeAddress(t), filepath.Join(t.TempDir(), "extra.conf")
	if err := os.WriteFile(conf, []byte("mqtt.listeners.tcp.1 = "+mqtt+"\nstomp.listeners.tcp.1 = "+stomp+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("EXTRA_CONF", conf)
	p := startSinglePeer(t)
	p.must(t, "plugins", "1", "enable", "rabbitmq_event_exchange", "rabbitmq_mqtt", "rabbitmq_stomp")
	got := strings.Join(playEvents(t, p.address, mqtt, stomp), "")
	if os.Getenv("RECORD") != "" {
		if err := os.WriteFile(recordedEvents, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(recordedEvents); got != string(want) {
		t.Errorf("RabbitMQ's events differ from %s (%v):\n%s", recordedEvents, err, got)
	}
}
