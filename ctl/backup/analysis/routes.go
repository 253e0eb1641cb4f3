package analysis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file predicts which queues the messages of a restore can reach through bindings, dead letter exchanges and shovels. A queue with a
// length limit may drop its own messages to make room for them.

// reached returns the queues that have messages and a length limit, and that can receive messages from the origins after the restore.
func (c Cluster) reached(
	ctx context.Context, origins []catalog.Object, before, after *state.State,
) (all []admin.BackupLimitedTarget, _ error) {
	var limited []*state.Queue
	for _, was := range before.Queues() {
		if q, exists := after.QueueByID(was.ID); exists {
			if b := backupQueue(q); cmp.Or(b.MaxLength, b.MaxBytes) != nil {
				limited = append(limited, was)
			}
		}
	}
	places := map[loss.Name]int{} // each queue's index in all
	_, err := c.Figures(ctx, limited, func(was *state.Queue, f info.Figures) error {
		if q, _ := after.QueueByID(was.ID); !f.Known || f.Messages > 0 {
			places[queueKey(q.Vhost, q.Name)] = len(all)
			all = append(all, admin.BackupLimitedTarget{
				Queue: backupQueue(q), Known: f.Known, Messages: f.Messages, Bytes: f.MessageBytes,
				Copies: map[int]int{},
			})
		}
		return nil
	})
	if err != nil || len(all) == 0 {
		return nil, err
	}
	r := newRoutes(after)
	for i, o := range origins {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		every, letters := r.reachedFrom(o)
		either := map[loss.Name]int{}
		maps.Copy(either, letters)
		maps.Copy(either, every)
		for to := range either {
			at, isLimited := places[to]
			if !isLimited {
				continue
			}
			// ByAll lists the origins whose every message can arrive, and ByLetters those from which only dead letters can.
			if every[to] > 0 {
				all[at].ByAll = append(all[at].ByAll, i)
			} else {
				all[at].ByLetters = append(all[at].ByLetters, i)
			}
			if copies := max(every[to], letters[to]); copies > 1 {
				all[at].Copies[i] = copies
			}
		}
	}
	return slices.DeleteFunc(all, func(q admin.BackupLimitedTarget) bool { return len(q.ByAll)+len(q.ByLetters) == 0 }), nil
}

func queueKey(vhost, name string) loss.Name { return loss.Name{VHost: vhost, Name: name} }

// toQueue is the address of a queue at the default exchange.
func toQueue(vhost, name string) loss.Address {
	return loss.Address{VHost: vhost, Key: name, HasKey: true}
}

// maxCopies caps the number of copies of a message, so that multiplying by it cannot overflow.
const maxCopies = 1 << 16

// routes predicts where messages go in a cluster by its bindings, dead letter exchanges and shovels.
type routes struct {
	s *state.State
	// shovels are the destinations of shovels, by their source queues.
	shovels    map[loss.Name][]loss.Address
	reachCache map[loss.Address]map[string]bool
	// predictionCache caches the predictions that do not depend on an origin, keyed by the addresses at which they start.
	predictionCache map[string]map[loss.Name]int
}

// newRoutes indexes the shovels of the metadata by the queues that they read.
func newRoutes(s *state.State) *routes {
	r := &routes{s: s, shovels: map[loss.Name][]loss.Address{}, reachCache: map[loss.Address]map[string]bool{}}
	r.predictionCache = map[string]map[loss.Name]int{}
	for _, p := range s.AllParameters() {
		if p.Component != parameter.ComponentShovel {
			continue
		}
		settings, err := parameter.ParseShovel(p.Value)
		if err != nil {
			continue // an unreadable shovel does not run
		}
		for _, vhost := range r.vhostsOf(settings.Source) {
			for _, name := range r.sourcesOf(p, settings.Source, vhost) {
				source := queueKey(vhost, name)
				r.shovels[source] = append(r.shovels[source], r.destinationsOf(p)...)
			}
		}
	}
	return r
}

// copies returns how many copies each queue can receive of a message that leaves origin for the addresses in first. Hundreds of queues may
// have the same dead letter exchange, so they share one prediction. An origin gets its own only if the message can return to it fewer than
// maxCopies times.
func (r *routes) copies(origin loss.Name, first ...loss.Address) map[loss.Name]int {
	key := fmt.Sprintf("%#v", first)
	if r.predictionCache[key] == nil {
		r.predictionCache[key] = r.predict(loss.Name{}, first)
	}
	copies := maps.Clone(r.predictionCache[key])
	if returns := copies[origin]; returns > 0 && returns < maxCopies {
		copies = r.predict(origin, first)
	}
	delete(copies, origin) // a message that returns to its origin has made room there by leaving
	return copies
}

// predict counts the copies of one message. The backup's messages may have any routing key, and any queue with a time to live
// or a length limit may pass them on.
func (r *routes) predict(origin loss.Name, first []loss.Address) map[loss.Name]int {
	t := loss.Topology{Reach: r.reach, Queue: func(name loss.Name) *loss.Queue {
		q, exists := r.s.Queue(name.VHost, name.Name)
		if name == origin { // modelled as a queue that passes every message on to first
			return &loss.Queue{Shovels: first}
		} else if !exists {
			return nil
		}
		set := declare.SettingsFromRecord(q)
		passes := set.TTL.Set || set.MaxLength.Set || set.MaxBytes.Set
		return &loss.Queue{Shovels: r.shovels[name], DeadLetters: deadletter.DescribeQueue(q.Vhost, set).DeadLetters, Expires: passes}
	}}
	copies := map[loss.Name]int{}
	for _, v := range t.Predict(loss.Arrival{Queue: origin, Amount: loss.Amount{Messages: 1}}).Inflows {
		copies[v.Queue] = int(min(v.Messages, maxCopies))
	}
	return copies
}

// reach returns the queues to which an address can route, and caches the answer. The default exchange without a known key
// can reach every queue of its virtual host.
func (r *routes) reach(to loss.Address) map[string]bool {
	if r.reachCache[to] == nil {
		r.reachCache[to] = routing.ReachableQueues(r.s, to)
		if to.Exchange == "" && !to.HasKey {
			for _, q := range r.s.VhostQueues(to.VHost) {
				r.reachCache[to][q.Name] = false
			}
		}
	}
	return r.reachCache[to]
}

// sourcesOf names the queues of a virtual host from which a shovel reads. They include the buffer queue through which the shovel reads an
// exchange.
func (r *routes) sourcesOf(p *state.Parameter, source parameter.End, vhost string) (names []string) {
	if source.Queue != nil {
		return []string{*source.Queue}
	}
	for _, q := range r.s.VhostQueues(vhost) {
		if source.MayAddress(q.Name) || strings.HasPrefix(q.Name, shovel.BufferPrefix+p.Name+" -> ") {
			names = append(names, q.Name)
		}
	}
	return names
}

// vhostsOf returns the virtual hosts of this cluster that an end of a shovel may be in.
func (r *routes) vhostsOf(end parameter.End) (vhosts []string) {
	for _, u := range end.URIs {
		onHost := func(n *state.Node) bool { return strings.HasSuffix(n.Name, "@"+u.Host) }
		if u.IsLocal || u.Host == "localhost" || net.ParseIP(u.Host).IsLoopback() || slices.ContainsFunc(r.s.Nodes(), onHost) {
			vhosts = append(vhosts, u.ShovelVHost())
		}
	}
	return vhosts
}

// destinationsOf returns where a shovel, or the links of an upstream, publish in this cluster.
func (r *routes) destinationsOf(p *state.Parameter) (addresses []loss.Address) {
	if p.Component == parameter.ComponentUpstream { // a federated queue fetches only for consumers that are waiting
		for _, x := range r.s.Exchanges(p.Vhost) {
			if named, federated := x.Effective.Upstreams(); federated && (named.Name == "" || named.Name == p.Name) {
				addresses = append(addresses, loss.Address{VHost: p.Vhost, Exchange: x.Name})
			}
		}
		return addresses
	}
	settings, err := parameter.ParseShovel(p.Value)
	if err != nil {
		return nil // an unreadable shovel does not run
	}
	to := settings.Destination
	for _, vhost := range r.vhostsOf(to) {
		switch {
		case to.Queue != nil:
			addresses = append(addresses, toQueue(vhost, *to.Queue))
		case to.Exchange != nil && to.Key != nil:
			addresses = append(addresses, loss.Address{VHost: vhost, Exchange: *to.Exchange, Key: *to.Key, HasKey: true})
		case to.Exchange != nil:
			addresses = append(addresses, loss.Address{VHost: vhost, Exchange: *to.Exchange})
		default: // messages keep their exchange, and the default exchange leads to every queue
			addresses = append(addresses, loss.Address{VHost: vhost})
		}
	}
	return addresses
}

// reachedFrom returns the queues that an origin's messages can reach, with the number of copies. every applies to all its messages, and letters
// only to those that are dead-lettered because they expire or exceed its limit.
func (r *routes) reachedFrom(o catalog.Object) (every, letters map[loss.Name]int) {
	switch o.Kind {
	case catalog.Queue:
		q, exists := r.s.Queue(o.VHost, o.Name)
		if !exists {
			return nil, nil
		}
		self, settings := queueKey(o.VHost, o.Name), declare.SettingsFromRecord(q)
		// All messages of a queue with delayed messages (Due) or a time to live can leave as dead letters.
		if settings.DeadLetters.Due || settings.TTL.Set {
			return r.copies(self, slices.Concat(r.shovels[self], deadLetterAddresses(q))...), nil
		}
		return r.copies(self, r.shovels[self]...), r.copies(self, deadLetterAddresses(q)...)
	case catalog.Parameter:
		if p, exists := r.s.Parameter(o.VHost, o.Detail, o.Name); exists {
			return r.copies(loss.Name{}, r.destinationsOf(p)...), nil
		}
	case catalog.Tracing:
		return r.copies(loss.Name{}, loss.Address{VHost: o.VHost, Exchange: state.TraceExchange}), nil
	case catalog.Binding:
		if catalog.BindsExchange(o) {
			return r.copies(loss.Name{}, loss.Address{VHost: o.VHost, Exchange: o.Name}), nil
		}
		return r.copies(loss.Name{}, toQueue(o.VHost, o.Name)), nil
	}
	return nil, nil
}

// targets describes the queues that any message of the senders can reach, in the order of the metadata.
func (r *routes) targets(senders []admin.QueueName) (targets []admin.BackupQueue) {
	var first []loss.Address
	for _, name := range senders {
		if q, exists := r.s.Queue(name.VHost, name.Name); exists {
			first = append(first, r.shovels[queueKey(q.Vhost, q.Name)]...)
			first = append(first, deadLetterAddresses(q)...)
		}
	}
	reached := r.copies(loss.Name{}, first...)
	for _, q := range r.s.Queues() {
		if reached[queueKey(q.Vhost, q.Name)] > 0 {
			targets = append(targets, backupQueue(q))
		}
	}
	return targets
}

// deadLetterAddresses returns the address to which a queue sends its dead letters, if it has one.
func deadLetterAddresses(q *state.Queue) []loss.Address {
	to := deadletter.DescribeQueue(q.Vhost, declare.SettingsFromRecord(q)).DeadLetters
	if to == nil || q.Name == state.RetainedTable { // unlike a will, a retained message is never published again
		return nil
	}
	return []loss.Address{*to}
}
