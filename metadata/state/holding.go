package state

import (
	"slices"
	"strings"

	"warren/metadata/policy"
)

// A holding queue is an internal queue in which an exchange stores messages. An x-delayed-message exchange has one in which messages wait
// until they are due, and an x-recent-history exchange has one for its most recent messages. The queue is created
// with its exchange, by one Import, and deleted with it.

// DelayedExchange is the type of exchanges that hold messages back.
const DelayedExchange = "x-delayed-message"

// HistoryExchange is the type of exchanges that remember their last messages.
const HistoryExchange = "x-recent-history"

const (
	historyPrefix = "amq.history."
	holdingPrefix = "amq.delayed."
	// ArgHolding is the argument that marks a holding queue and names its exchange. Only declare.HoldingQueue puts it into Queue.EquivalenceArgs,
	// the arguments with which later declarations are compared.
	ArgHolding = "x-warren-holds-for"
)

// HoldingQueue is the name of the queue of an x-delayed-message exchange. Clients cannot declare queues of such names.
func HoldingQueue(exchange string) string { return holdingPrefix + exchange }

// HistoryQueue is the name of the queue of an x-recent-history exchange.
func HistoryQueue(exchange string) string { return historyPrefix + exchange }

// IsHistoryQueue says whether a name is that of the queue of an x-recent-history exchange.
func IsHistoryQueue(name string) bool { return strings.HasPrefix(name, historyPrefix) }

// IsHoldingQueue reports whether a name is that of an exchange's holding queue, of either kind, or of an MQTT table (IsTable). No exchange
// routes messages to such a queue.
func IsHoldingQueue(name string) bool {
	return strings.HasPrefix(name, holdingPrefix) || IsHistoryQueue(name) || IsTable(name)
}

// OwnQueue is the name of an exchange's own queue; "" if exchanges of the type have none.
func OwnQueue(exchange, typ string) string {
	switch typ {
	case DelayedExchange:
		return HoldingQueue(exchange)
	case HistoryExchange:
		return HistoryQueue(exchange)
	}
	return ""
}

// HoldingExchange is the exchange whose messages wait in the queue; ok is false for any other queue.
func (q *Queue) HoldingExchange() (exchange string, ok bool) {
	a, ok := argument(q.EquivalenceArgs, ArgHolding)
	return a.Text, ok
}

// holdingQueuePolicy returns the effective policy of a holding queue, given the definition d of its matching policies. Only the ha- keys of d
// apply. Without an ha-mode, the queue has a mirror on every node, since nobody knows yet to which queues its messages will go.
func holdingQueuePolicy(d policy.Definition) policy.Definition {
	out := slices.DeleteFunc(slices.Clone(d), func(e policy.Entry) bool { return !strings.HasPrefix(e.Key, "ha-") })
	if _, said := out.Raw("ha-mode"); !said {
		return policy.Definition{{Key: "ha-mode", Value: `"all"`}, {Key: "ha-sync-mode", Value: `"automatic"`}}
	}
	return out
}

// dropHoldingQueues deletes the queues in which an exchange's messages wait. They are kept until DescribeDeletion has decided.
func (s *State) dropHoldingQueues(x *Exchange) {
	for _, q := range s.holdingQueuesOf(x) {
		if undated := (Deletion{Cause: CauseExchange}); s.mayKeep(q, &undated) {
			s.keepQueue(s.index, q, undated)
		}
		s.dropQueue(q)
	}
}

// isLiveHoldingQueue reports whether q is the own queue of an exchange that still exists. Such a queue cannot be deleted by itself.
func (s *State) isLiveHoldingQueue(q *Queue) bool {
	exchange, ok := q.HoldingExchange()
	if ok {
		_, ok = s.Exchange(q.Vhost, exchange)
	}
	return ok && (q.Name == HoldingQueue(exchange) || q.Name == HistoryQueue(exchange))
}

// unbindHoldingExchanges removes the bindings from exchanges with holding queues to a queue that is lost, before that queue is deleted. An auto-delete
// exchange then survives with its waiting messages, which the operator needs after restoring the queue.
func (s *State) unbindHoldingExchanges(lost *Queue) {
	if !s.sparesHoldingSources() { // a feature flag enables this rule
		return
	}
	for _, b := range largeUnder(&s.bindingsTo, key(lost.Vhost, string(KindQueue), lost.Name)) {
		if x, ok := s.Exchange(b.Vhost, b.Source); ok && OwnQueue(x.Name, x.Type) != "" {
			s.dropBindingAlone(b) // does not delete an auto-delete source
		}
	}
}
