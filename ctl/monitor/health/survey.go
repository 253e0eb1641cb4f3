package health

import (
	"slices"

	"warren/ctl/admin"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// This file turns the nodes' reports into the input of a forecast. The metadata alone may list a node as running although it cannot write,
// turns clients away or is cut off, and a stop that relies on that node would cause an outage. A cut is a broken link between two running
// nodes.

// Survey holds the reports that the node Self gathers from the members just before a forecast, which predicts the effect of stopping nodes.
// The forecast relies on nothing that a report leaves unknown.
type Survey struct {
	Self  string
	Nodes []*state.Node
	// Reports holds the reports of Self and of the members that Self reaches.
	Reports map[string]admin.NodeReport
	// SilentNodes are the nodes from which Self has not heard for a long time.
	SilentNodes []string
}

// Sections returns the sections of a report that the survey requests from a member.
func (s Survey) Sections(n *state.Node) []admin.ReportSection {
	all := []admin.ReportSection{admin.ReportRefusals, admin.ReportLogins, admin.ReportProtocols, admin.ReportPorts}
	if n.Name != s.Self {
		all = append(all, admin.ReportVisibility)
	}
	if n.Status.Up() {
		all = append(all, admin.ReportDisk, admin.ReportNewLinks)
	}
	return all
}

// failedToReport says whether a peer that is up according to the metadata has failed to report on its links (ReportVisibility) or its disk.
func (s Survey) failedToReport(n *state.Node) bool {
	missing := s.Reports[n.Name].Missing()
	return n.Name != s.Self && n.Status.Up() &&
		(slices.Contains(missing, admin.ReportVisibility) || slices.Contains(missing, admin.ReportDisk))
}

// serviceOf says whether a node is open for clients, whether it nevertheless turns new ones away (full), and which login services it cannot
// use. A refusal that is a fault (IsFault) leaves the node open, because the node keeps serving the clients that it has. A node that has
// not reported on its refusals or logins counts as closed.
func serviceOf(r admin.NodeReport) (open, full bool, noLogins []string) {
	if !r.HasResult(admin.ReportRefusals) || slices.Contains(r.Missing(), admin.ReportLogins) {
		return false, false, nil
	}
	refusals := WithoutLogins(r.Refusals)
	full = slices.ContainsFunc(refusals, admin.Refusal.IsFault)
	open = len(refusals) == 0 || full
	for _, f := range r.LoginFaults {
		if f.Refuses && open {
			noLogins = append(noLogins, f.Service)
		}
	}
	return open, full, noLogins
}

// WithoutLogins returns the refusals that are not caused by a login service.
func WithoutLogins(all []admin.Refusal) []admin.Refusal {
	ofLogins := func(r admin.Refusal) bool { return r.Kind == admin.RefusalLoginService }
	return slices.DeleteFunc(slices.Clone(all), ofLogins)
}

// protocolsOf says, for each protocol that a node is configured for, whether a new client would be served. It returns nil if the report
// does not say.
func protocolsOf(r admin.NodeReport) map[string]bool {
	if !r.HasResult(admin.ReportProtocols) {
		return nil
	}
	served := map[string]bool{}
	for _, protocol := range r.Protocols {
		served[protocol] = false
	}
	for _, p := range r.Prospects {
		served[p.Protocol] = served[p.Protocol] || p.Serves()
	}
	return served
}

// cuts lists the pairs of running nodes whose direct link is broken, or that cannot open new connections to each other.
func (s Survey) cuts() (cuts []forecast.BrokenLink) {
	for _, from := range s.Nodes {
		r := s.Reports[from.Name]
		for _, to := range s.Nodes {
			switch {
			case !from.Status.Up() || !to.Status.Up():
			// From does not reach To at all, or only by a detour.
			case r.Knowledge.IsUnreachable(to.Name),
				slices.ContainsFunc(r.LinkFaults, func(f admin.LinkFault) bool { return f.Node == to.Name && f.Via != "" }):
				cuts = append(cuts, forecast.BrokenLink{From: from.Name, To: to.Name})
			// Any other fault leaves the existing link working, and prevents only new connections.
			case slices.ContainsFunc(r.LinkFaults, func(f admin.LinkFault) bool { return f.Node == to.Name }):
				cuts = append(cuts, forecast.BrokenLink{From: from.Name, To: to.Name, OnlyNew: true})
			}
		}
	}
	return cuts
}

// ownCuts lists the broken links from Self to those nodes in SilentNodes that another node still reaches. Such a node is running, so its
// silence shows a broken link.
func (s Survey) ownCuts() (cuts []forecast.BrokenLink) {
	for _, missed := range s.SilentNodes {
		if slices.ContainsFunc(s.Nodes, func(n *state.Node) bool {
			r := s.Reports[n.Name]
			return r.HasResult(admin.ReportVisibility) && r.HasResult(admin.ReportDisk) && !r.Knowledge.IsUnreachable(missed)
		}) {
			cuts = append(cuts, forecast.BrokenLink{From: s.Self, To: missed})
		}
	}
	return cuts
}

// Unchecked lists the assumptions that a forecast cannot verify. They do not forbid a stop.
func (s Survey) Unchecked() (all []string) {
	// NoLogins has only nodes that are in Serving, so equal lengths mean that every serving node lacks a login service.
	if c := s.Complete(forecast.Cluster{}); len(c.Serving) > 0 && len(c.NoLogins) == len(c.Serving) {
		all = append(all, "whether the clients of a node that stops can log in again: "+
			"no node that is in service can use all login services")
	}
	return all
}

// restartCosts describes, by kind of fault, what would happen at a node's next start. Each text follows the node's name.
var restartCosts = map[string]string{
	admin.TLSStopsStart:      " would not start again with its files as they are now",
	admin.TLSRejectedByPeers: " would not be let back into the cluster with its certificate and cookie",
	admin.TLSRejectsClients:  " would turn all clients away after its start",
}

// RestartCosts returns a clause for each surveyed node that would not come back after a stop, and in unchecked a clause for each node for
// which that is unknown.
func (s Survey) RestartCosts() (costs, unchecked []string) {
	for _, n := range s.Nodes {
		r := s.Reports[n.Name]
		if _, asked := r.Sections[admin.ReportRestart]; asked && !r.HasResult(admin.ReportRestart) {
			unchecked = append(unchecked, "whether "+n.Name+" would start again, which it did not say")
		}
		for _, f := range r.RestartFaults {
			cost, ok := restartCosts[f.Kind]
			cost = n.Name + cost + " ('warren doctor' says why)"
			if ok && !slices.Contains(costs, cost) {
				costs = append(costs, cost)
			}
			if f.Kind == admin.TLSUnchecked || f.Kind == admin.TLSCheckPending {
				unchecked = append(unchecked, f.Text)
			}
		}
	}
	return costs, unchecked
}

// Complete adds the reports to c, which is Self's own view of the cluster. going names the nodes whose stop is to be forecast.
func (s Survey) Complete(c forecast.Cluster, going ...string) forecast.Cluster {
	c.Serving, c.Closed, c.Full, c.Unwritable, c.ProtocolsUnknown = nil, nil, nil, nil, nil
	c.Protocols = map[string]map[string]bool{}
	c.VotersKnownTo, c.NoLogins = map[string][]string{}, map[string][]string{}
	for _, n := range s.Nodes {
		listIf := func(holds bool, list *[]string) {
			if holds && !slices.Contains(*list, n.Name) {
				*list = append(*list, n.Name)
			}
		}
		r := s.Reports[n.Name]
		c.Protocols[n.Name], c.VotersKnownTo[n.Name] = protocolsOf(r), r.Knowledge.Voters
		open, full, noLogins := serviceOf(r)
		listIf(open, &c.Serving)
		listIf(!open, &c.Closed)
		listIf(full, &c.Full)
		listIf(r.DiskFault != "", &c.Unwritable)
		listIf(!r.HasResult(admin.ReportProtocols), &c.ProtocolsUnknown)
		listIf(s.failedToReport(n), &c.Silent)
		if len(noLogins) > 0 {
			c.NoLogins[n.Name] = noLogins
		}
	}
	return s.withCuts(c, going)
}

// withCuts adds the broken links to c. Of two nodes that cannot reach each other, it counts one as failed (c.Silent): the one that is to
// stop anyway, or else the one with more broken links. Links of nodes that are already silent or stopping are ignored.
func (s Survey) withCuts(c forecast.Cluster, going []string) forecast.Cluster {
	gone := slices.Concat(c.Silent, c.Stopping)
	broken := map[string]int{}
	for _, cut := range s.cuts() {
		if !slices.Contains(gone, cut.From) && !slices.Contains(gone, cut.To) {
			c.BrokenLinks = append(c.BrokenLinks, cut)
			broken[cut.From]++
			broken[cut.To]++
		}
	}
	settled := func(node string) bool { return slices.Contains(c.Silent, node) || slices.Contains(going, node) }
	for _, cut := range c.BrokenLinks {
		switch {
		case settled(cut.From) || settled(cut.To):
		case broken[cut.To] > broken[cut.From]:
			c.Silent = append(c.Silent, cut.To)
		default:
			c.Silent = append(c.Silent, cut.From)
		}
	}
	c.BrokenLinks = append(c.BrokenLinks, s.ownCuts()...)
	return c
}
