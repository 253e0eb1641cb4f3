package federation

import (
	"slices"

	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file derives the federation links from the metadata: one for each queue or exchange and each upstream that its policy names. The
// link of a queue runs on the node of the queue's master, and the link of an exchange on the node that is assigned to the upstream.

// Link is a federation link, which brings messages from an upstream to a local queue or exchange.
type Link struct {
	Kind     state.Kind // KindQueue or KindExchange
	VHost    string
	Name     string // the name of the local queue or exchange
	Upstream parameter.Upstream
	// Version changes when the link has to be restarted.
	Version string
	// Record is the upstream's runtime parameter. The node that it names as its runner runs the links of exchanges.
	Record *state.Parameter
	// Runner is the node that is to run the link; "" if there is none.
	Runner string

	// source is the definition under which the link may declare a queue at the upstream. The upstream's parameter keeps such definitions in
	// Sources, so that the queue can still be reached after an edit.
	source state.JobSource
}

// inUse reports whether the link of an exchange is still defined with the same settings.
func (l Link) inUse(s *state.State) bool {
	return slices.ContainsFunc(linksOfExchange(s, l.VHost, l.Name), func(now Link) bool {
		return now.Upstream.Name == l.Upstream.Name && now.source == l.source
	})
}

// EndedLinks returns the links that the upstream p once had and that are no longer defined with the same settings. Each may have left a queue at
// the upstream.
func EndedLinks(s *state.State, p *state.Parameter) (links []Link) {
	for _, source := range p.Sources {
		up, err := parameter.ParseUpstream(p.Name, source.Value, source.Member)
		l := Link{Kind: state.KindExchange, VHost: p.Vhost, Name: source.Exchange, Upstream: up, Record: p, source: source}
		if err == nil && !l.inUse(s) { // the node that recorded it could parse it, even if this one cannot
			links = append(links, l)
		}
	}
	return links
}

// Plan returns the links that a node's incarnation runs: those of the queues whose master it has, and those of exchanges whose upstream it
// is assigned. faults reports the definitions that cannot be read.
func Plan(s *state.State, self state.NodeIncarnation) (links []Link, faults []error) {
	return plan(s, func(runner state.NodeIncarnation) bool { return runner == self })
}

// DefinedLinks returns the links of the whole cluster, also those that no node can run.
func DefinedLinks(s *state.State) []Link {
	links, _ := plan(s, func(state.NodeIncarnation) bool { return true }) // the nodes that are to run them log the faults
	return links
}

// plan returns the links whose runner, the node that is to run them, the given function selects.
func plan(s *state.State, includesRunner func(runner state.NodeIncarnation) bool) (links []Link, faults []error) {
	for _, vhost := range s.VhostsWithParameter(parameter.ComponentUpstream) {
		p := newPlanner(s, vhost, includesRunner)
		for _, q := range s.VhostQueues(vhost) {
			if state.IsBuffer(q.Name) { // the other cluster may have a queue of this name for its own shovel or link
				continue
			}
			var runner state.NodeIncarnation
			if m, ok := q.MasterMember(); ok {
				runner = state.NodeIncarnation{Node: m.Node, Incarnation: m.Incarnation}
			}
			if !q.Exclusive && includesRunner(runner) {
				p.add(Link{Kind: state.KindQueue, VHost: vhost, Name: q.Name, Runner: runner.Node}, q.Effective)
			}
		}
		for _, x := range s.Exchanges(vhost) {
			if x.Name != "" && !x.Internal {
				p.add(Link{Kind: state.KindExchange, VHost: vhost, Name: x.Name}, x.Effective)
			}
		}
		links, faults = append(links, p.links...), append(faults, p.faults...)
	}
	return links, faults
}

// linksOfExchange returns the links of an exchange on all nodes.
func linksOfExchange(s *state.State, vhost, name string) []Link {
	p := newPlanner(s, vhost, func(state.NodeIncarnation) bool { return true })
	if x, ok := s.Exchange(vhost, name); ok && !x.Internal {
		p.add(Link{Kind: state.KindExchange, VHost: vhost, Name: name}, x.Effective)
	}
	return p.links
}

// displacedLinks returns the links that an exchange would have under the policies that its own policy has displaced.
func displacedLinks(s *state.State, vhost, name string) []Link {
	p := newPlanner(s, vhost, func(state.NodeIncarnation) bool { return true })
	if x, ok := s.Exchange(vhost, name); ok && !x.Internal {
		for _, displaced := range state.CompileExchangePolicies(s.Policies(vhost, false)).Displaced(x) {
			p.add(Link{Kind: state.KindExchange, VHost: vhost, Name: name}, displaced.Definition)
		}
	}
	return p.links
}

// KeepsBacklog reports whether the messages that wait at the upstream for an exchange's link still arrive after the link has ended. They do
// unless somebody has removed the upstream, the exchange, or the exchange's federation. A policy that is only displaced is not removed.
func (l Link) KeepsBacklog(s *state.State) bool {
	if _, defined := s.Parameter(l.VHost, parameter.ComponentUpstream, l.Upstream.Name); !defined {
		return false
	}
	return len(linksOfExchange(s, l.VHost, l.Name)) > 0 || len(displacedLinks(s, l.VHost, l.Name)) > 0
}

func newPlanner(s *state.State, vhost string, includesRunner func(runner state.NodeIncarnation) bool) *planner {
	p := &planner{state: s, includesRunner: includesRunner, vhost: vhost}
	for _, x := range s.Parameters(vhost) {
		if x.Component == parameter.ComponentUpstream {
			p.upstreams = append(p.upstreams, x)
		}
	}
	return p
}

// planner collects the links of one virtual host.
type planner struct {
	state          *state.State
	includesRunner func(runner state.NodeIncarnation) bool // selects the nodes whose links of exchanges are planned
	vhost          string
	upstreams      []*state.Parameter
	links          []Link
	faults         []error
}

// add plans a copy of l for each upstream that the policy d names.
func (p *planner) add(l Link, d policy.Definition) {
	wanted, ok := d.Upstreams()
	if !ok {
		return
	}
	for _, m := range p.members(wanted) {
		for _, u := range p.upstreams {
			if u.Name != m.Upstream || l.Kind == state.KindExchange && !p.includesRunner(u.Runner) {
				continue
			}
			up, err := parameter.ParseUpstream(u.Name, u.Value, m.Value)
			if err != nil {
				p.faults = append(p.faults, err)
				continue
			}
			one := l
			one.Upstream, one.Version = up, u.Value+m.Value
			one.Record, one.source = u, state.JobSource{Value: u.Value, Exchange: l.Name, Member: m.Value}
			if l.Kind == state.KindExchange {
				one.Runner = u.Runner.Node
			}
			if u.Site != "" { // a link recognises returning messages by the cluster's present name
				one.Version += p.state.ClusterName()
			}
			p.links = append(p.links, one)
		}
	}
}

// members returns the upstreams that a policy selects by name, by a set or by a pattern. The set "all" means every upstream, unless a set
// of that name is defined.
func (p *planner) members(wanted policy.Upstreams) (out []parameter.Member) {
	if wanted.Name != "" {
		return []parameter.Member{{Upstream: wanted.Name}}
	}
	if set, ok := p.state.Parameter(p.vhost, parameter.ComponentUpstreamSet, wanted.Set); ok && wanted.Set != "" {
		all, err := parameter.ParseSet(set.Value)
		if err != nil {
			p.faults = append(p.faults, err)
		}
		return all
	}
	matches := func(string) bool { return wanted.Set == "all" }
	if wanted.Pattern != "" {
		m, err := policy.StoredMatcher(wanted.Pattern)
		if err != nil {
			p.faults = append(p.faults, err)
			return nil
		}
		matches = func(name string) bool { ok, err := m.Match(name); return ok && err == nil }
	}
	for _, u := range p.upstreams {
		if matches(u.Name) {
			out = append(out, parameter.Member{Upstream: u.Name})
		}
	}
	return out
}
