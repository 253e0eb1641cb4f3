package amqp10

import (
	"strings"
	"testing"
)

func TestAddresses(t *testing.T) {
	for text, want := range map[string]address{
		"/queues/a%2Fb":      {key: "a/b"},
		"/exchanges/x":       {exchange: "x"},
		"/exchanges/x/a%20b": {exchange: "x", key: "a b"},
		"q":                  {key: "q", first: true, declares: true},
		"/queue/a%2Fb%20":    {key: "a/b%20", first: true, declares: true},
		"/queue":             {first: true, keyFromSubject: true},
		"/amq/queue/q":       {key: "q", first: true},
		"/topic/k":           {exchange: "amq.topic", key: "k", first: true},
		"/exchange/x":        {exchange: "x", first: true, keyFromSubject: true},
		"/exchange/x/k":      {exchange: "x", key: "k", first: true},
	} {
		if got, err := parseAddress(text); got != want || err != nil {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "/", "a/b", "/queues/", "/queues/%zz", "/queues/%ff", "/exchanges//k", "/exchanges/amq.default/k",
		"/exchanges/x/a/b", "/queue/", "/topic/a/b", strings.Repeat("q", 256),
	} {
		if got, err := parseAddress(text); err == nil {
			t.Errorf("%q is read as %+v", text, got)
		}
	}
}
