package mqtt

import (
	"fmt"
	"slices"
	"testing"

	"warren/dataplane/message"
)

func TestEachMatchingSubscriptionCountsOnce(t *testing.T) {
	var all subscriptions
	for i, key := range []string{"a.b", "a.*", "a.#", "#", "#.#", "*.b.#", "a.*.c", "b.#", "*.*"} {
		all.put(&subscription{key: key, options: options{id: uint32(i + 1)}})
	}
	all.put(&subscription{key: "a.*", options: options{id: 20}})
	all.remove("*.*")
	sendOptions, _ := all.sendOptionsOf(&message.Message{RoutingKey: "a.b"}, nil, false)
	slices.Sort(sendOptions.ids)
	if !slices.Equal(sendOptions.ids, []uint32{1, 3, 4, 5, 6, 20}) {
		t.Errorf("it matches %v", sendOptions.ids)
	}
}

// BenchmarkSubscriptions finds the one of 10,000 subscriptions that a message matches.
func BenchmarkSubscriptions(b *testing.B) {
	for _, form := range []string{"site.%d.sensor.state", "site.%d.*.state", "*.%d.#"} {
		b.Run(form, func(b *testing.B) {
			var all subscriptions
			for i := range maxSubscriptions {
				all.put(&subscription{key: fmt.Sprintf(form, i), options: options{qos: 1}})
			}
			m := message.Message{RoutingKey: "site.5000.sensor.state"}
			for b.Loop() {
				if t, _ := all.sendOptionsOf(&m, nil, false); t.qos != 1 {
					b.Fatal("no subscription matches")
				}
			}
		})
	}
}
