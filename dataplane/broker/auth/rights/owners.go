package rights

import (
	"strings"

	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/metadata/state"
)

// checkInternalQueue guards the internal queues that the broker keeps for an exchange, a shovel or a federation link: the user also needs the
// permissions for the exchanges behind such a queue. The broker chooses the names of these queues, so a permission pattern such as ^amq\.
// may match them by accident.
func (p *Principal) checkInternalQueue(q door.PermissionQuery) error {
	if q.Kind != door.KindQueue || p.user.System {
		return nil
	}
	queue := q.Name
	if state.IsTable(queue) || strings.HasPrefix(queue, state.FanOutPrefix) { // they hold the messages of all topics
		return door.Errorf(door.AccessRefused, "%s access to queue '%s' in vhost '%s' refused for user '%s': it is the broker's own",
			q.Permission, queue, q.VHost, p.user.Name)
	}
	q.Kind = door.KindExchange
	// The queue of a delayed or recent-history exchange is named after the exchange, and needs the same permission for that exchange.
	for _, prefix := range []string{state.HoldingQueue(""), state.HistoryQueue("")} {
		if exchange, own := strings.CutPrefix(queue, prefix); own {
			q.Name = exchange
			return p.Check(q)
		}
	}
	// The queue of a shovel or federation link (a buffer) needs the permission to read each of its source exchanges.
	if !state.IsBuffer(queue) {
		return nil
	}
	if q.Permission == Read {
		if err := p.checkBoundKeys(q.VHost, queue); err != nil {
			return err
		}
	}
	for _, source := range p.SourcesOf(q.VHost, queue) { // the user of the shovel or link passes this check, having bound these exchanges
		q.Permission, q.Name = Read, source
		if err := p.Check(q); err != nil {
			return err
		}
	}
	return nil
}

// checkBoundKeys checks the topic permissions that the user would need to make the bindings of a queue.
func (p *Principal) checkBoundKeys(vhost, queue string) error {
	var questions []door.PermissionQuery
	p.meta.View(func(s *state.State) {
		for _, b := range s.BindingsTo(vhost, state.KindQueue, queue) {
			if x, ok := s.Exchange(vhost, b.Source); ok && declare.RoutesByTopic(x) {
				questions = append(questions, door.PermissionQuery{
					Kind: door.KindTopic, VHost: vhost, Permission: Read, Name: b.Source, RoutingKey: b.RoutingKey,
					Delayed: x.Type == exchange.Delayed,
				})
			}
		}
	})
	for _, q := range questions {
		if err := p.Check(q); err != nil {
			return err
		}
	}
	return nil
}

// SourcesOf are the exchanges that a queue is or was bound to.
func (p *Principal) SourcesOf(vhost, queue string) (sources []string) {
	p.meta.View(func(s *state.State) { sources = s.SourcesOf(vhost, queue) })
	return sources
}
