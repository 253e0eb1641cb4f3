package deadletter

import (
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

// Queues that are bound to their own dead letter exchange give each other every letter along every way that has no cycle.
// Ten of them make ten million letters of one message, all of them repeats.

// mostWays is how many of those ways a letter may take. Up to six queues stay below it, and so behave as in RabbitMQ.
const mostWays = 1000

// storms reports whether a letter has multiplied too often to go on to further queues that dead-letter. onward is the
// number of those queues. passed are the queues that the letter would come to again; of these, only the ones count that
// it has reached through the same exchange before. Each of them multiplies the number of ways.
func storms(headers door.Table, exchange string, passed []string, onward int) bool {
	ways, rounds := onward, 0
	for _, name := range passed {
		if property.CameBy(headers, name, exchange) {
			rounds++
			ways *= onward + rounds
			if ways > mostWays {
				return true
			}
		}
	}
	return false
}

// deadLetters says whether a queue has a dead letter exchange.
func deadLetters(q *state.Queue) bool {
	_, byPolicy := q.Effective.Raw("dead-letter-exchange")
	return byPolicy || slices.ContainsFunc(q.Compared, func(a state.Argument) bool { return a.Key == "x-dead-letter-exchange" })
}
