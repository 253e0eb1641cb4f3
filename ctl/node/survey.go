package node

import (
	"context"
	"slices"
	"strings"
	"sync"

	"warren/ctl/admin"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// survey is what the members say of themselves just before a forecast.
type survey struct {
	open       []string // those that confirm that they take clients
	closed     []string // those that do not confirm that they take clients
	full       []string // those that serve the clients they have, and turn others away
	mute       []string // those that are up by the metadata, and did not answer
	unwritable []string // those that have not proved that their disks take writes
	untried    []string // those whose versions cannot try their disks
	cuts       []forecast.Cut
	// noLogins are, by node, the login services whose users it refuses. noLoginsAnywhere: no node that serves reaches one.
	noLogins         map[string][]string
	noLoginsAnywhere bool
	protocols        map[string]map[string]bool // see forecast.Cluster
	votersKnownTo    map[string][]string        // see forecast.Cluster
	unasked          []string                   // see forecast.Cluster
	// ownCuts lead to the nodes that this node has missed for long, and that another one hears.
	ownCuts []forecast.Cut
}

// survey asks all members that this node hears. It waits for each as long as a silent node needs to count as
// unreachable, and a forecast does not count on one that has not answered by then.
func (a *adapter) survey(ctx context.Context) (s survey) {
	hearing, cancel := context.WithTimeout(ctx, a.n.Timeout(a.n.HearingLimit()))
	defer cancel()
	nodes := a.n.Masters.OutlookOf().Nodes
	open, knows := make([]bool, len(nodes)), make([]admin.Knowledge, len(nodes))
	mute, full := make([]bool, len(nodes)), make([]bool, len(nodes))
	unwritable, untried := make([]bool, len(nodes)), make([]bool, len(nodes))
	linkFaults := make([][]admin.LinkFault, len(nodes))
	noLogins, protocols := make([][]string, len(nodes)), make([]map[string]bool, len(nodes))
	var answered []admin.Knowledge
	var asking sync.WaitGroup
	for i, n := range nodes {
		self := n.Name == a.cfg.Node
		if !self && !a.n.Hears(n.Name) {
			continue
		}
		asking.Go(func() { open[i], full[i], noLogins[i] = a.serviceOf(hearing, n.Name) })
		asking.Go(func() { protocols[i] = a.protocolsOf(hearing, n) })
		if n.Status.Up() {
			asking.Go(func() { linkFaults[i] = a.linkFaultsOf(ctx, n.Name) })
		}
		asking.Go(func() {
			if !self {
				var err error
				knows[i], err = admin.Freshness.Ask(hearing, a.peer(n.Name), admin.None{})
				mute[i] = err != nil && admin.CodeOf(err) != admin.CodeUnsupported
			}
			if !mute[i] && n.Status.Up() {
				fault, tried, err := a.diskFaultOf(ctx, n.Name)
				mute[i], unwritable[i], untried[i] = err != nil && !self, fault != "", !tried
			}
		})
	}
	asking.Wait()
	s.protocols, s.votersKnownTo = map[string]map[string]bool{}, map[string][]string{}
	for i, n := range nodes {
		s.protocols[n.Name], s.votersKnownTo[n.Name] = protocols[i], knows[i].Voters
		if protocols[i] == nil {
			s.unasked = append(s.unasked, n.Name)
		}
		if open[i] {
			s.open = append(s.open, n.Name)
		} else {
			s.closed = append(s.closed, n.Name)
		}
		if full[i] {
			s.full = append(s.full, n.Name)
		}
		if unwritable[i] {
			s.unwritable = append(s.unwritable, n.Name)
		}
		if mute[i] && n.Status.Up() {
			s.mute = append(s.mute, n.Name)
		}
		if untried[i] {
			s.untried = append(s.untried, n.Name)
		}
		if n.Name != a.cfg.Node && n.Status.Up() && !mute[i] && !untried[i] && a.n.Hears(n.Name) {
			answered = append(answered, knows[i])
		}
		s.addCuts(n, knows[i], linkFaults[i], nodes)
	}
	s.ownCuts = a.ownCuts(answered)
	s.addLogins(nodes, noLogins)
	return s
}

// serviceOf says whether a node has clients, whether it turns new ones away, and which login services it lacks.
func (a *adapter) serviceOf(ctx context.Context, node string) (open, full bool, noLogins []string) {
	refusals, err := a.refusalsOf(ctx, node)
	if err != nil {
		return false, false, nil
	}
	refusals = slices.DeleteFunc(refusals, func(r admin.Refusal) bool { return r.Kind == admin.RefusalLoginService })
	full = slices.ContainsFunc(refusals, admin.Refusal.Trouble)
	faults, err := a.loginFaultsOf(ctx, node)
	for _, f := range faults {
		if f.Refuses {
			noLogins = append(noLogins, f.Service)
		}
	}
	return err == nil && (len(refusals) == 0 || full), full, noLogins
}

// protocolsOf says of each protocol for which a node is configured whether a new client of it would be served. It is
// nil if the node does not answer.
func (a *adapter) protocolsOf(ctx context.Context, n *state.Node) map[string]bool {
	configured, err := admin.Protocols.All(ctx, a.member(n.Name), admin.None{})
	served := map[string]bool{}
	if admin.CodeOf(err) == admin.CodeUnsupported && n.Status.Up() { // an older version, of which the metadata know this much
		for protocol, address := range map[string]string{"amqp": n.Addresses.AMQP, tlsOfAMQP: n.Addresses.AMQPS} {
			if address != "" {
				served[protocol] = true
			}
		}
	} else if err != nil {
		return nil
	}
	for _, protocol := range configured {
		served[protocol] = false
	}
	ports, _ := a.prospectsOf(ctx, n.Name) // a node that does not answer counts as closed
	for _, p := range ports {
		served[p.Protocol] = served[p.Protocol] || p.Serves()
	}
	return served
}

func (s *survey) addLogins(nodes []*state.Node, lacking [][]string) {
	s.noLogins = map[string][]string{}
	serving := 0
	for i, n := range nodes {
		if slices.Contains(s.closed, n.Name) {
			continue
		}
		serving++
		if len(lacking[i]) > 0 {
			s.noLogins[n.Name] = lacking[i]
		}
	}
	s.noLoginsAnywhere = serving > 0 && len(s.noLogins) == serving
}

// addCuts notes whom a node cannot reach, or cannot connect to anew.
func (s *survey) addCuts(from *state.Node, k admin.Knowledge, faults []admin.LinkFault, nodes []*state.Node) {
	for _, to := range nodes {
		switch {
		case !from.Status.Up() || !to.Status.Up():
		case unreachable(k, to.Name):
			s.cuts = append(s.cuts, forecast.Cut{From: from.Name, To: to.Name})
		case slices.ContainsFunc(faults, func(f admin.LinkFault) bool { return f.Node == to.Name }):
			s.cuts = append(s.cuts, forecast.Cut{From: from.Name, To: to.Name, OnlyNew: true})
		}
	}
}

func (a *adapter) ownCuts(others []admin.Knowledge) (cuts []forecast.Cut) {
	for _, silence := range a.lasting(a.knowledge()).Unreachable {
		if slices.ContainsFunc(others, func(k admin.Knowledge) bool { return !unreachable(k, silence.Node) }) {
			cuts = append(cuts, forecast.Cut{From: a.cfg.Node, To: silence.Node})
		}
	}
	return cuts
}

// unchecked says what a forecast has to assume. It forbids no stop, or no upgrade could get past an older node.
func (s survey) unchecked() (all []string) {
	if len(s.untried) > 0 {
		all = append(all, "whether the disk of "+strings.Join(s.untried, " and of ")+
			" takes writes, which an older version cannot say")
	}
	if s.noLoginsAnywhere {
		all = append(all, "whether the clients of a node that stops can log in again: no node that is in service can use all login services")
	}
	return all
}

// outlook is what a forecast about the nodes that are going starts from.
func (a *adapter) outlook(ctx context.Context, going ...string) forecast.Cluster {
	asked := a.survey(ctx)
	return asked.outlook(a.n.Masters.Outlook(), going...)
}

// outlook completes what this node knows. Two nodes that cannot reach each other cannot both be counted on, so one of
// them counts as failed: the one that is to go anyway, or else the one with more broken links.
func (s survey) outlook(c forecast.Cluster, going ...string) forecast.Cluster {
	c.Closed, c.Full, c.Unwritable = s.closed, s.full, s.unwritable
	c.Open, c.VotersKnownTo = s.open, s.votersKnownTo
	c.NoLogins, c.Protocols, c.Unasked = s.noLogins, s.protocols, s.unasked
	for _, node := range s.mute {
		if !slices.Contains(c.Silent, node) {
			c.Silent = append(c.Silent, node)
		}
	}
	gone := slices.Concat(c.Silent, c.Stopping)
	broken := map[string]int{}
	for _, cut := range s.cuts {
		if !slices.Contains(gone, cut.From) && !slices.Contains(gone, cut.To) {
			c.Cuts = append(c.Cuts, cut)
			broken[cut.From]++
			broken[cut.To]++
		}
	}
	settled := func(node string) bool { return slices.Contains(c.Silent, node) || slices.Contains(going, node) }
	for _, cut := range c.Cuts {
		switch {
		case settled(cut.From) || settled(cut.To):
		case broken[cut.To] > broken[cut.From]:
			c.Silent = append(c.Silent, cut.To)
		default:
			c.Silent = append(c.Silent, cut.From)
		}
	}
	c.Cuts = append(c.Cuts, s.ownCuts...)
	return c
}
