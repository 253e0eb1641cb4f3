package exchange

import "testing"

func TestMatchesAgreesWithTheTable(t *testing.T) {
	keys := []string{""}
	for last := []string{"", "a", "b", "*", "#"}; len(last[0]) < 4; {
		keys = append(keys, last...)
		var longer []string
		for _, key := range last {
			for _, word := range []string{"", "a", "*", "#"} {
				longer = append(longer, key+"."+word)
			}
		}
		last = longer
	}
	var scratch Scratch
	for _, pattern := range keys {
		table := NewTable()
		if err := table.Declare(Exchange{Name: "x", Type: Topic}); err != nil {
			t.Fatal(err)
		}
		if err := table.Bind(Binding{Source: "x", Destination: "q", Key: pattern}); err != nil {
			t.Fatal(err)
		}
		for _, key := range keys {
			queues, _ := table.Route(&scratch, Message{Exchange: "x", Key: key})
			if got := Matches(pattern, key); got != (len(queues) > 0) {
				t.Fatalf("Matches(%q, %q) is %v", pattern, key, got)
			}
		}
	}
}
