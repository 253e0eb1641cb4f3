package exchange

// Reach is like Route, for messages of which only the exchange is known, and the routing key if hasKey is set. It returns the queues that
// such a message may reach; a queue's value is true if every such message does. Package loss uses it to predict where dead letters would
// go. Delays are ignored. Without a key, the default exchange may lead to any queue, and Reach returns none.
func (t *Table) Reach(exchange, key string, hasKey bool) map[string]bool {
	// visited records for each exchange whether it was reached for certain. An exchange is visited again only if a certain path is found
	// after an uncertain one.
	queues, visited := map[string]bool{}, map[string]bool{}
	var visit func(to target, certain bool)
	visit = func(to target, certain bool) {
		wasCertain, seen := visited[to.name]
		switch e := t.exchanges[to.name]; {
		case !to.toExchange:
			queues[to.name] = queues[to.name] || certain
		case to.name == "" && hasKey: // the default exchange routes to the queue named by the key
			visit(target{name: key}, certain)
		case e != nil && (!seen || certain && !wasCertain):
			visited[to.name] = certain
			targets, exact := e.candidates(key, hasKey)
			for _, next := range targets {
				visit(next, certain && exact)
			}
			if mayMatchNone := len(targets) == 0 || !exact; mayMatchNone && e.alternate != "" {
				visit(target{e.alternate, true}, certain && len(targets) == 0)
			}
		}
	}
	visit(target{exchange, true}, true) // an exchange, which every such message reaches
	return queues
}

// candidates returns the targets of the bindings that may match. exact is true if they all do match, whatever the rest of the message is.
func (e *exchangeEntry) candidates(key string, hasKey bool) (targets []target, exact bool) {
	byKey := e.Type == Direct || e.Type == Topic
	if exact = e.Type == Fanout || e.Type == History || (byKey && hasKey); !exact {
		for id := range e.bindings {
			targets = append(targets, id.to)
		}
		return targets, false
	}
	// The key decides everything, so route a message that has only the key. The scratch then lists the bound queues and exchanges.
	var s Scratch
	e.route(&s, &Message{Key: key})
	for _, name := range s.queues {
		targets = append(targets, target{name: name})
	}
	for _, name := range s.visited {
		targets = append(targets, target{name, true})
	}
	return targets, true
}
