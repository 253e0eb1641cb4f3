package analysis

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/reach"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/shovel"
	"warren/dataplane/exchange"
	"warren/dataplane/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// reached returns the queues with messages and a limit that the origins can reach after the restore.
func (c Cluster) reached(
	ctx context.Context, origins []catalog.Object, before, after *state.State,
) (all []admin.BackupReached, _ error) {
	var limited []*state.Queue
	for _, was := range before.Queues() {
		if q, exists := after.QueueByID(was.ID); exists {
			if b := backupQueue(q); cmp.Or(b.MaxLength, b.MaxBytes) != nil {
				limited = append(limited, was)
			}
		}
	}
	places := map[reach.Node]int{}
	_, err := c.Figures(ctx, limited, func(was *state.Queue, f info.Figures) error {
		if q, _ := after.QueueByID(was.ID); !f.Known || f.Messages > 0 {
			places[queueNode(q.Vhost, q.Name)] = len(all)
			all = append(all, admin.BackupReached{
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
		every, letters := r.from(o)
		either := map[reach.Node]int{}
		maps.Copy(either, letters)
		maps.Copy(either, every)
		for to := range either {
			at, isLimited := places[to]
			if !isLimited {
				continue
			}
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
	return slices.DeleteFunc(all, func(q admin.BackupReached) bool { return len(q.ByAll)+len(q.ByLetters) == 0 }), nil
}

func queueNode(vhost, name string) reach.Node { return reach.Node{VHost: vhost, Name: name} }

func exchangeNode(vhost, name string) reach.Node {
	return reach.Node{VHost: vhost, Name: name, Exchange: true}
}

// routes are the connections between the queues and exchanges of a cluster.
type routes struct {
	s *state.State
	// shovels are the destinations of shovels, by their source queues.
	shovels reach.Graph
	graph   reach.Graph
}

func newRoutes(s *state.State) *routes {
	r := &routes{s: s, shovels: reach.Graph{}, graph: reach.Graph{}}
	for _, p := range s.AllParameters() {
		if p.Component != parameter.ComponentShovel {
			continue
		}
		settings, err := parameter.ParseShovel(p.Value)
		if err != nil {
			continue // it does not run
		}
		for _, vhost := range r.vhostsOf(settings.Source, p.Vhost) {
			for _, name := range r.sourcesOf(p, settings.Source, vhost) {
				source := queueNode(vhost, name)
				r.shovels[source] = append(r.shovels[source], r.destinationsOf(p)...)
			}
		}
	}
	for _, v := range s.Vhosts() {
		for _, x := range s.Exchanges(v.Name) {
			if x.Name != "" {
				r.graph[exchangeNode(v.Name, x.Name)] = bindingsOf(s, x)
			}
		}
	}
	for _, q := range s.Queues() {
		self, nameless := queueNode(q.Vhost, q.Name), exchangeNode(q.Vhost, "")
		r.graph[self], r.graph[nameless] = r.shovels[self], append(r.graph[nameless], reach.Edge{To: self})
		if settings := settingsOf(q); settings.TTL.Set || settings.MaxLength.Set || settings.MaxBytes.Set {
			r.graph[self] = slices.Concat(r.shovels[self], lettersOf(q, settings))
		}
	}
	return r
}

// sourcesOf names the queues of a virtual host from which a shovel reads.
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
func (r *routes) vhostsOf(end parameter.End, own string) (vhosts []string) {
	for _, u := range end.URIs {
		onHost := func(n *state.Node) bool { return strings.HasSuffix(n.Name, "@"+u.Host) }
		switch {
		case u.Local && !u.HasVHost:
			vhosts = append(vhosts, own)
		case u.Local, u.Host == "localhost", net.ParseIP(u.Host).IsLoopback(), slices.ContainsFunc(r.s.Nodes(), onHost):
			vhosts = append(vhosts, cmp.Or(u.VHost, "/"))
		}
	}
	return vhosts
}

// destinationsOf returns where a shovel, or the links of an upstream, publish in this cluster.
func (r *routes) destinationsOf(p *state.Parameter) (edges []reach.Edge) {
	if p.Component == parameter.ComponentUpstream { // a federated queue fetches only for consumers that are waiting
		for _, x := range r.s.Exchanges(p.Vhost) {
			if named, federated := x.Effective.Upstreams(); federated && (named.Name == "" || named.Name == p.Name) {
				edges = append(edges, reach.Edge{To: exchangeNode(p.Vhost, x.Name)})
			}
		}
		return edges
	}
	settings, err := parameter.ParseShovel(p.Value)
	if err != nil {
		return nil // it does not run
	}
	to := settings.Destination
	for _, vhost := range r.vhostsOf(to, p.Vhost) {
		switch {
		case to.Queue != nil:
			edges = append(edges, reach.Edge{To: queueNode(vhost, *to.Queue)})
		case to.Exchange != nil && to.Key != nil:
			edges = append(edges, reach.Edge{To: exchangeNode(vhost, *to.Exchange), Key: *to.Key, HasKey: true})
		case to.Exchange != nil:
			edges = append(edges, reach.Edge{To: exchangeNode(vhost, *to.Exchange)})
		default: // messages keep their exchange, and the default exchange leads to every queue
			edges = append(edges, reach.Edge{To: exchangeNode(vhost, "")})
		}
	}
	return edges
}

// from returns what every message of an origin can reach, and what only those can that expire or exceed its limit.
func (r *routes) from(o catalog.Object) (every, letters map[reach.Node]int) {
	switch o.Kind {
	case catalog.Queue:
		q, exists := r.s.Queue(o.VHost, o.Name)
		if !exists {
			return nil, nil
		}
		self, settings := queueNode(o.VHost, o.Name), settingsOf(q)
		if settings.DeadLetters.Due || settings.TTL.Set {
			return r.graph.Copies(self, slices.Concat(r.shovels[self], lettersOf(q, settings))), nil
		}
		return r.graph.Copies(self, r.shovels[self]), r.graph.Copies(self, lettersOf(q, settings))
	case catalog.Parameter:
		if p, exists := r.s.Parameter(o.VHost, o.Detail, o.Name); exists {
			return r.graph.Copies(reach.Node{}, r.destinationsOf(p)), nil
		}
	case catalog.Tracing:
		return r.graph.Copies(reach.Node{}, []reach.Edge{{To: exchangeNode(o.VHost, state.TraceExchange)}}), nil
	case catalog.Binding:
		to := reach.Node{VHost: o.VHost, Name: o.Name, Exchange: catalog.BindsExchange(o)}
		return r.graph.Copies(reach.Node{}, []reach.Edge{{To: to}}), nil
	}
	return nil, nil
}

// targets describes the queues that any message of the senders can reach, in the order of the metadata.
func (r *routes) targets(senders []admin.QueueName) (targets []admin.BackupQueue) {
	var first []reach.Edge
	for _, name := range senders {
		if q, exists := r.s.Queue(name.VHost, name.Name); exists {
			first = append(first, r.shovels[queueNode(q.Vhost, q.Name)]...)
			first = append(first, lettersOf(q, settingsOf(q))...)
		}
	}
	reached := r.graph.Copies(reach.Node{}, first)
	for _, q := range r.s.Queues() {
		if reached[queueNode(q.Vhost, q.Name)] > 0 {
			targets = append(targets, backupQueue(q))
		}
	}
	return targets
}

func lettersOf(q *state.Queue, settings declare.Settings) []reach.Edge {
	to := settings.DeadLetters
	if !to.On || q.Name == state.RetainedTable { // unlike a will, a retained message is never published again
		return nil
	}
	return []reach.Edge{{To: exchangeNode(q.Vhost, to.Exchange), Key: to.Key, HasKey: to.HasKey}}
}

// bindingsOf looks at the keys of direct exchanges only.
func bindingsOf(s *state.State, x *state.Exchange) (edges []reach.Edge) {
	for _, b := range s.BindingsFrom(x.Vhost, x.Name) {
		to := reach.Node{VHost: x.Vhost, Name: b.Destination, Exchange: b.Kind == state.KindExchange}
		edges = append(edges, reach.Edge{To: to, Key: b.RoutingKey, HasKey: x.Type == exchange.Direct})
	}
	args, _ := declare.Arguments(x.Arguments) // arguments that cannot be read have no effect
	if name, own := args["alternate-exchange"].(string); own {
		edges = append(edges, reach.Edge{To: exchangeNode(x.Vhost, name)})
	} else if name, set := x.Effective.String("alternate-exchange"); set {
		edges = append(edges, reach.Edge{To: exchangeNode(x.Vhost, name)})
	}
	if x.Type == exchange.History {
		edges = append(edges, reach.Edge{To: queueNode(x.Vhost, state.HistoryQueue(x.Name))})
	}
	return edges
}
