package adopt

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestLongQueues(t *testing.T) {
	got := longQueues([]queue{
		{Name: "many", Messages: 700}, {Name: "fewer", Messages: 600}, {Name: "empty"}, {Name: "large", Messages: 2, Bytes: 1 << 30},
		{Name: "own", Messages: 500, Exclusive: true}, {Name: "log", Messages: 1 << 20, Type: "stream"},
	})
	if !slices.Equal(got, []string{"large", "many"}) {
		t.Errorf("copied ahead: %v", got)
	}
}

func TestOnlyRemovedBindingsAreStale(t *testing.T) {
	read := func(text string) (all topology) {
		if err := json.Unmarshal([]byte(strings.ReplaceAll(text, `"to"`, `"destination_type":"queue","destination"`)), &all); err != nil {
			t.Fatal(err)
		}
		return all.movablePart()
	}
	home := read(`{"exchanges":[{"name":"x"}],"queues":[{"name":"q"}],"bindings":[{"source":"x","to":"q","arguments":{"a":1,"b":2}}]}`)
	slices.Reverse(home.Bindings[0].Arguments)
	other := read(`{"exchanges":[{"name":"x"},{"name":"jms"}],"queues":[{"name":"q"},{"name":"log","exclusive":true}],"bindings":[
		{"source":"x","to":"q","arguments":{"a":1,"b":2}}, {"source":"x","to":"q","routing_key":"removed"},
		{"source":"x","to":"log"}, {"source":"jms","to":"q"}, {"source":"","to":"q"}]}`)
	if stale := other.stale(home); len(stale) != 1 || stale[0].RoutingKey != "removed" {
		t.Errorf("stale: %+v", stale)
	}
}

func TestBadAddressesShowNoPassword(t *testing.T) {
	for _, uri := range []string{"amqp://u:secret@old/shop", "http://u:secret@old", "amqp://u:secret@", "amqp://u:secret@old:port", "amqp://u:secret?@old"} {
		if _, err := managementOf([]string{uri}, nil); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", uri, err)
		}
	}
}
