package state

import "strings"

// An MQTT session's subscriptions are bindings, which other clients and operators can remove. The session's queue records such a removal
// until the session's client has been told (docs/design/mqtt.md, Removed subscriptions).

const numMendSession = 175

// MendSession (FeatureRelease5) clears Queue.Incomplete, the mark of such a removal. While the mark is set, a client that connects is told
// that it has no session, so that it subscribes again. Its first successful SUBSCRIBE proposes the command. It is refused with CodeNotFound
// if the queue does not exist.
type MendSession struct {
	Queue uint64 `msgpack:"q"`
}

func (*MendSession) number() uint16 { return numMendSession }

func (s *State) mendSession(c *MendSession) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if ok && q.Incomplete {
		q.Incomplete = false
		s.putQueue(q)
	}
	return r
}

// noteRemovedSubscription is called for a binding that is removed without its subscriber's request. If the binding is a subscription of MQTT, it
// reports SubscriptionRemoved, and marks the session's queue as Incomplete until the client has been told.
func (s *State) noteRemovedSubscription(b *Binding) {
	subscribes := b.Kind == KindQueue && (IsSessionQueue(b.Destination) || strings.HasPrefix(b.Destination, FanOutPrefix))
	if !subscribes || !s.notesRemovedSubscriptions() {
		return
	}
	s.changes = append(s.changes, Change{Kind: SubscriptionRemoved, Vhost: b.Vhost, Binding: b})
	if q, ok := s.Queue(b.Vhost, b.Destination); ok && !q.Exclusive && !q.Incomplete {
		q = q.clone()
		q.Incomplete = true
		s.putQueue(q)
	}
}
