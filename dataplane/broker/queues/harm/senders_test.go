package harm

import (
	"fmt"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/metadata/state"
)

func TestSendersAreFoundWhereverTheirAddressIsSet(t *testing.T) {
	const ended = "end the route for the dead letters of queue 'q'"
	dead, gone := queueWith("dead", nil), steps(deleteQueue("dead", 0))
	toExchange := door.Table{"x-dead-letter-exchange": "dlx", "x-dead-letter-routing-key": "k"}
	many, allGone := steps(dead, queueWith("q", lettersTo("dead", nil))), steps(deleteQueue("dead", 0))
	for i := range mostSoughtNames {
		name := fmt.Sprint("other", i)
		many, allGone = append(many, queueWith(name, nil)), append(allGone, deleteQueue(name, 0))
	}
	run(t, map[string]scenario{
		"the key in an argument": {given: steps(dead, queueWith("q", lettersTo("dead", nil))), change: gone, want: says(ended)},
		"the key in a policy": {
			given:  steps(dead, queueWith("q", door.Table{"x-dead-letter-exchange": ""}), policyFor("p", "^q", 0, `"dead-letter-routing-key":"dead"`)),
			change: gone, want: says(ended),
		},
		"the exchange in an argument": {
			given: steps(dead, exchangeWith("dlx", nil), bind("dlx", "dead", "k"), queueWith("q", toExchange)), change: gone, want: says(ended),
		},
		"the exchange in a policy": {
			given: steps(dead, exchangeWith("dlx", nil), bind("dlx", "dead", "k"), queueWith("q", nil),
				policyFor("p", "^q", 0, `"dead-letter-exchange":"dlx","dead-letter-routing-key":"k"`)),
			change: gone, want: says(ended),
		},
		"many deleted queues": {given: many, change: allGone, want: says(ended)},
	})
}

func TestDeletionDoesNotDecodeUnrelatedQueues(t *testing.T) {
	const queues = 1000
	sc := scenario{given: steps(queueWith("dead", nil)), change: steps(deleteQueue("q7", 0))}
	for i := range queues {
		sc.given = append(sc.given, queueWith(fmt.Sprint("q", i), lettersTo("dead", nil)))
	}
	before, after := sc.states(t)
	// Decoding allocates, so this number counts the decoded queues without a clock.
	allocations := testing.AllocsPerRun(1, func() { Effects(before, after, func(*state.Queue) info.Figures { return backlog(0) }) })
	if allocations > queues/2 {
		t.Errorf("the deletion of one of %d queues takes %.0f allocations", queues, allocations)
	}
}
