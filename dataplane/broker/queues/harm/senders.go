package harm

import (
	"bytes"
	"slices"

	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// This file picks out the queues whose dead letters a removal may concern. It does not decode their arguments, because doing that for all
// queues of a virtual host would slow each deletion down.

// mostSoughtNames is the largest number of names for which searching the encoded arguments is faster than decoding them.
const mostSoughtNames = 32

// senderFilter returns a test that holds for each queue whose dead letters go to one of the affected exchanges, and for few others. The
// default exchange counts only together with the name of a deleted queue as the routing key, since its other routes never change.
func (c *comparison) senderFilter(vhost string, affected map[string]bool) func(*state.Queue) bool {
	var names []string
	for name := range affected {
		if name != "" {
			names = append(names, name)
		}
	}
	for _, d := range c.diff.Queues {
		if d.After == nil && d.Before.Vhost == vhost {
			names = append(names, d.Before.Name)
		}
	}
	if len(names) > mostSoughtNames {
		return mayDeadLetter
	}
	var encoded [][]byte
	for _, name := range names {
		encoded = append(encoded, field.AppendLongstr(nil, name))
	}
	return func(q *state.Queue) bool {
		exchange, _ := q.Effective.String("dead-letter-exchange")
		key, _ := q.Effective.String("dead-letter-routing-key")
		byPolicy := slices.Contains(names, exchange) || slices.Contains(names, key)
		byArgument := slices.ContainsFunc(encoded, func(name []byte) bool { return bytes.Contains(q.Arguments, name) })
		return byPolicy || byArgument || state.IsHoldingQueue(q.Name)
	}
}

// mayDeadLetter reports whether a queue may have a dead letter exchange.
func mayDeadLetter(q *state.Queue) bool {
	_, byPolicy := q.Effective.Raw("dead-letter-exchange")
	return byPolicy || state.IsHoldingQueue(q.Name) || bytes.Contains(q.Arguments, []byte("x-dead-letter-exchange"))
}
