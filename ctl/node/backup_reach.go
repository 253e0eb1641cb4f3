package node

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions/check"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/shovel"
	"warren/dataplane/exchange"
	"warren/dataplane/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Where the messages that a restore brings can go without a client's doing. In doubt, a way counts as open.

// reached returns the queues with messages and a limit that the origins can reach once a result's commands are executed.
func (a *adapter) reached(
	ctx context.Context, origins []catalog.Object, r check.Result, now *state.Image,
) (all []admin.BackupReached, _ error) {
	after, err := check.StateAfter(r, now, ctx.Err)
	if err != nil {
		return nil, err
	}
	var limited []*state.Queue
	for _, was := range now.State().Queues() {
		if q, exists := after.QueueByID(was.ID); exists {
			if b := backupQueue(q); cmp.Or(b.MaxLength, b.MaxBytes) != nil {
				limited = append(limited, was)
			}
		}
	}
	places := map[stop]int{}
	_, err = a.n.Masters.Figures(ctx, limited, func(was *state.Queue, f info.Figures) error {
		if q, _ := after.QueueByID(was.ID); !f.Known || f.Messages > 0 {
			places[stop{vhost: q.Vhost, name: q.Name}] = len(all)
			all = append(all, admin.BackupReached{
				Queue: backupQueue(q), Known: f.Known, Messages: f.Messages, Bytes: f.MessageBytes, Copies: map[int]int{},
			})
		}
		return nil
	})
	if err != nil || len(all) == 0 {
		return nil, err
	}
	w := newWays(after)
	for i, o := range origins {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		every, letters := w.from(o)
		for _, s := range distinct(slices.AppendSeq(slices.Collect(maps.Keys(every)), maps.Keys(letters))) {
			at, isLimited := places[s]
			if !isLimited {
				continue
			}
			if every[s] > 0 {
				all[at].ByAll = append(all[at].ByAll, i)
			} else {
				all[at].ByLetters = append(all[at].ByLetters, i)
			}
			if copies := max(every[s], letters[s]); copies > 1 {
				all[at].Copies[i] = copies
			}
		}
	}
	return slices.DeleteFunc(all, func(q admin.BackupReached) bool { return len(q.ByAll)+len(q.ByLetters) == 0 }), nil
}

// stop is a queue or an exchange on a message's way. At an exchange, the routing key may be known.
type stop struct {
	vhost, name, key string
	exchange, hasKey bool
}

// ways are the connections between the queues and exchanges of a cluster.
type ways struct {
	s *state.State
	// shovels are the destinations of shovels, by their source queues.
	shovels map[stop][]stop
}

func newWays(s *state.State) *ways {
	w := &ways{s: s, shovels: map[stop][]stop{}}
	for _, p := range s.AllParameters() {
		if p.Component != parameter.ComponentShovel {
			continue
		}
		settings, err := parameter.ParseShovel(p.Value)
		if err != nil {
			continue // it does not run
		}
		for _, vhost := range w.vhostsOf(settings.Source, p.Vhost) {
			for _, name := range w.sourcesOf(p, settings.Source, vhost) {
				source := stop{vhost: vhost, name: name}
				w.shovels[source] = append(w.shovels[source], w.destinationsOf(p)...)
			}
		}
	}
	return w
}

// sourcesOf names the queues of a virtual host from which a shovel reads.
func (w *ways) sourcesOf(p *state.Parameter, source parameter.End, vhost string) (names []string) {
	if source.Queue != nil {
		return []string{*source.Queue}
	}
	for _, q := range w.s.VhostQueues(vhost) {
		if strings.HasPrefix(q.Name, shovel.BufferPrefix+p.Name+" -> ") {
			names = append(names, q.Name)
		}
	}
	return names
}

// vhostsOf returns the virtual hosts of this cluster that an end of a shovel may be in.
func (w *ways) vhostsOf(end parameter.End, own string) (vhosts []string) {
	for _, u := range end.URIs {
		onHost := func(n *state.Node) bool { return strings.HasSuffix(n.Name, "@"+u.Host) }
		switch {
		case u.Local && !u.HasVHost:
			vhosts = append(vhosts, own)
		case u.Local, u.Host == "localhost", net.ParseIP(u.Host).IsLoopback(), slices.ContainsFunc(w.s.Nodes(), onHost):
			vhosts = append(vhosts, cmp.Or(u.VHost, "/"))
		}
	}
	return vhosts
}

// destinationsOf returns where a shovel, or the links of an upstream, publish in this cluster.
func (w *ways) destinationsOf(p *state.Parameter) (stops []stop) {
	if p.Component == parameter.ComponentUpstream { // a federated queue fetches only for consumers that are waiting
		for _, x := range w.s.Exchanges(p.Vhost) {
			if named, federated := x.Effective.Upstreams(); federated && (named.Name == "" || named.Name == p.Name) {
				stops = append(stops, stop{vhost: p.Vhost, name: x.Name, exchange: true})
			}
		}
		return stops
	}
	settings, err := parameter.ParseShovel(p.Value)
	if err != nil {
		return nil // it does not run
	}
	to := settings.Destination
	for _, vhost := range w.vhostsOf(to, p.Vhost) {
		switch {
		case to.Queue != nil:
			stops = append(stops, stop{vhost: vhost, name: *to.Queue})
		case to.Exchange != nil && to.Key != nil:
			stops = append(stops, stop{vhost: vhost, name: *to.Exchange, exchange: true, key: *to.Key, hasKey: true})
		case to.Exchange != nil:
			stops = append(stops, stop{vhost: vhost, name: *to.Exchange, exchange: true})
		default: // messages keep their exchange, and the default exchange leads to every queue
			stops = append(stops, stop{vhost: vhost, exchange: true})
		}
	}
	return stops
}

// from returns what every message of an origin can reach, and what only those can that expire or exceed its limit.
func (w *ways) from(o catalog.Object) (every, letters map[stop]int) {
	switch o.Kind {
	case catalog.Queue:
		q, exists := w.s.Queue(o.VHost, o.Name)
		if !exists {
			return nil, nil
		}
		self, settings := stop{vhost: o.VHost, name: o.Name}, settingsOf(q)
		if settings.DeadLetters.Due || settings.TTL.Set {
			return w.walk(slices.Concat(w.shovels[self], lettersOf(q, settings)), self), nil
		}
		return w.walk(w.shovels[self], self), w.walk(lettersOf(q, settings), self)
	case catalog.Parameter:
		if p, exists := w.s.Parameter(o.VHost, o.Detail, o.Name); exists {
			return w.walk(w.destinationsOf(p), stop{}), nil
		}
	case catalog.Tracing:
		return w.walk([]stop{{vhost: o.VHost, name: state.TraceExchange, exchange: true}}, stop{}), nil
	case catalog.Binding:
		return w.walk([]stop{{vhost: o.VHost, name: o.Name, exchange: catalog.BindsExchange(o)}}, stop{}), nil
	}
	return nil, nil
}

// targets describes the queues that any message of the senders can reach, in the order of the metadata.
func (w *ways) targets(senders []admin.QueueName) (targets []admin.BackupQueue) {
	var first []stop
	for _, name := range senders {
		if q, exists := w.s.Queue(name.VHost, name.Name); exists {
			first = append(first, w.shovels[stop{vhost: q.Vhost, name: q.Name}]...)
			first = append(first, lettersOf(q, settingsOf(q))...)
		}
	}
	reached := w.walk(first, stop{})
	for _, q := range w.s.Queues() {
		if reached[stop{vhost: q.Vhost, name: q.Name}] > 0 {
			targets = append(targets, backupQueue(q))
		}
	}
	return targets
}

// mostCopies keeps the number of ways, and its products, from overflowing.
const mostCopies = 1 << 16

// walk returns the stops that can be reached from the first ones, and on how many ways without a cycle. A message that returns to its
// origin has made room.
func (w *ways) walk(first []stop, origin stop) map[stop]int {
	var finished []stop // each stands behind all that it leads to
	onward, done := map[stop][]stop{}, map[stop]bool{}
	var visit func(at stop, next []stop)
	visit = func(at stop, next []stop) {
		onward[at] = nil
		for _, s := range distinct(next) {
			if _, seen := onward[s]; !seen {
				visit(s, w.after(s))
			}
			if done[s] {
				onward[at] = append(onward[at], s)
			}
		}
		done[at], finished = true, append(finished, at)
	}
	visit(origin, first)
	copies := map[stop]int{origin: 1}
	for _, at := range slices.Backward(finished) {
		for _, s := range onward[at] {
			copies[s] = min(copies[s]+copies[at], mostCopies)
		}
	}
	delete(copies, origin)
	return copies
}

func distinct(all []stop) (out []stop) {
	seen := map[stop]bool{}
	for _, s := range all {
		if !seen[s] {
			seen[s], out = true, append(out, s)
		}
	}
	return out
}

// after returns the stops to which one leads directly.
func (w *ways) after(s stop) []stop {
	if s.exchange {
		return w.afterExchange(s)
	}
	q, exists := w.s.Queue(s.vhost, s.name)
	if !exists {
		return nil
	}
	if settings := settingsOf(q); settings.TTL.Set || settings.MaxLength.Set || settings.MaxBytes.Set {
		return slices.Concat(w.shovels[s], lettersOf(q, settings))
	}
	return w.shovels[s]
}

func lettersOf(q *state.Queue, settings declare.Settings) []stop {
	to := settings.DeadLetters
	if !to.On || q.Name == state.RetainedTable { // unlike a will, a retained message is never published again
		return nil
	}
	return []stop{{vhost: q.Vhost, name: to.Exchange, exchange: true, key: to.Key, hasKey: to.HasKey}}
}

// afterExchange looks at the keys of direct exchanges only.
func (w *ways) afterExchange(at stop) (next []stop) {
	x, exists := w.s.Exchange(at.vhost, at.name)
	switch {
	case at.name == "" && at.hasKey:
		return []stop{{vhost: at.vhost, name: at.key}}
	case at.name == "":
		for _, q := range w.s.VhostQueues(at.vhost) {
			next = append(next, stop{vhost: at.vhost, name: q.Name})
		}
		return next
	case !exists:
		return nil
	}
	onward := func(name string) stop {
		return stop{vhost: at.vhost, name: name, exchange: true, key: at.key, hasKey: at.hasKey}
	}
	for _, b := range w.s.BindingsFrom(at.vhost, at.name) {
		switch {
		case at.hasKey && x.Type == exchange.Direct && b.RoutingKey != at.key:
		case b.Kind == state.KindExchange:
			next = append(next, onward(b.Destination))
		default:
			next = append(next, stop{vhost: at.vhost, name: b.Destination})
		}
	}
	args, _ := declare.Arguments(x.Arguments) // arguments that cannot be read have no effect
	if name, own := args["alternate-exchange"].(string); own {
		next = append(next, onward(name))
	} else if name, set := x.Effective.String("alternate-exchange"); set {
		next = append(next, onward(name))
	}
	if x.Type == exchange.History {
		next = append(next, stop{vhost: at.vhost, name: state.HistoryQueue(at.name)})
	}
	return next
}
