package exchange

import (
	"fmt"
	"testing"
)

func TestReachTellsCertainQueuesFromPossibleOnes(t *testing.T) {
	table := NewTable()
	for _, x := range []Exchange{
		{Name: "direct", Type: Direct, Args: map[string]any{"alternate-exchange": "rest"}},
		{Name: "rest", Type: Fanout}, {Name: "random", Type: Random},
	} {
		if err := table.Declare(x); err != nil {
			t.Fatal(err)
		}
	}
	for _, b := range []Binding{
		{Source: "direct", Destination: "a", Key: "a"}, {Source: "direct", Destination: "random", ToExchange: true, Key: "r"},
		{Source: "random", Destination: "b"}, {Source: "random", Destination: "direct", ToExchange: true}, {Source: "rest", Destination: "c"},
	} {
		if err := table.Bind(b); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ exchange, key, want string }{
		{"direct", "a", "map[a:true]"},
		{"direct", "r", "map[b:false]"},
		{"direct", "other", "map[c:true]"},
		{"direct", "", "map[a:false b:false c:false]"},
		{"", "q", "map[q:true]"},
		{"", "", "map[]"},
		{"missing", "a", "map[]"},
	} {
		if got := fmt.Sprint(table.Reach(c.exchange, c.key, c.key != "")); got != c.want {
			t.Errorf("exchange %q, key %q: %s, want %s", c.exchange, c.key, got, c.want)
		}
	}
}
