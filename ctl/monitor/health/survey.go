package health

import (
	"slices"

	"warren/ctl/admin"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// Survey is what the members say of themselves just before a forecast, which counts on nothing that is unknown.
type Survey struct {
	Self  string
	Nodes []*state.Node
	// Reports are those of Self and of the members that it hears.
	Reports map[string]admin.NodeReport
	// Missed are the nodes that Self has not heard for long.
	Missed []string
}

// Sections are those that the survey needs of a member.
func (s Survey) Sections(n *state.Node) []admin.ReportSection {
	all := []admin.ReportSection{admin.ReportRefusals, admin.ReportLogins, admin.ReportProtocols, admin.ReportPorts}
	if n.Name != s.Self {
		all = append(all, admin.ReportKnowledge)
	}
	if n.Status.Up() {
		all = append(all, admin.ReportDisk, admin.ReportNewLinks)
	}
	return all
}

// mute says whether another node that is up by the metadata has left open whether it can do its part.
func (s Survey) mute(n *state.Node) bool {
	missing := s.Reports[n.Name].Missing()
	return n.Name != s.Self && n.Status.Up() &&
		(slices.Contains(missing, admin.ReportKnowledge) || slices.Contains(missing, admin.ReportDisk))
}

// serviceOf says whether a node has clients, whether it turns new ones away, and which login services it lacks.
func serviceOf(r admin.NodeReport) (open, full bool, noLogins []string) {
	if !r.Fine(admin.ReportRefusals) || slices.Contains(r.Missing(), admin.ReportLogins) {
		return false, false, nil
	}
	refusals := WithoutLogins(r.Refusals)
	full = slices.ContainsFunc(refusals, admin.Refusal.Trouble)
	open = len(refusals) == 0 || full
	for _, f := range r.LoginFaults {
		if f.Refuses && open {
			noLogins = append(noLogins, f.Service)
		}
	}
	return open, full, noLogins
}

// WithoutLogins are the refusals that no login service causes.
func WithoutLogins(all []admin.Refusal) []admin.Refusal {
	ofLogins := func(r admin.Refusal) bool { return r.Kind == admin.RefusalLoginService }
	return slices.DeleteFunc(slices.Clone(all), ofLogins)
}

// protocolsOf says of each protocol for which a node is configured whether a new client would be served; nil: unknown.
func protocolsOf(r admin.NodeReport) map[string]bool {
	if !r.Fine(admin.ReportProtocols) {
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

// cuts say whom each node cannot reach, or cannot connect to anew.
func (s Survey) cuts() (cuts []forecast.Cut) {
	for _, from := range s.Nodes {
		r := s.Reports[from.Name]
		for _, to := range s.Nodes {
			switch {
			case !from.Status.Up() || !to.Status.Up():
			case r.Knowledge.Misses(to.Name),
				slices.ContainsFunc(r.LinkFaults, func(f admin.LinkFault) bool { return f.Node == to.Name && f.Via != "" }):
				cuts = append(cuts, forecast.Cut{From: from.Name, To: to.Name})
			case slices.ContainsFunc(r.LinkFaults, func(f admin.LinkFault) bool { return f.Node == to.Name }):
				cuts = append(cuts, forecast.Cut{From: from.Name, To: to.Name, OnlyNew: true})
			}
		}
	}
	return cuts
}

// ownCuts lead to those of Missed that another node hears.
func (s Survey) ownCuts() (cuts []forecast.Cut) {
	for _, missed := range s.Missed {
		if slices.ContainsFunc(s.Nodes, func(n *state.Node) bool {
			r := s.Reports[n.Name]
			return r.Fine(admin.ReportKnowledge) && r.Fine(admin.ReportDisk) && !r.Knowledge.Misses(missed)
		}) {
			cuts = append(cuts, forecast.Cut{From: s.Self, To: missed})
		}
	}
	return cuts
}

// Unchecked says what a forecast has to assume. It forbids no stop.
func (s Survey) Unchecked() (all []string) {
	if c := s.Complete(forecast.Cluster{}); len(c.Open) > 0 && len(c.NoLogins) == len(c.Open) {
		all = append(all, "whether the clients of a node that stops can log in again: "+
			"no node that is in service can use all login services")
	}
	return all
}

var restartCosts = map[string]string{
	admin.TLSStopsStart: " would not start again with its files as they are now",
	admin.TLSDistrusted: " would not be let back into the cluster with its certificate and cookie",
	admin.TLSUnserving:  " would turn all clients away after its start",
}

// RestartCosts says in clauses which of the nodes that were asked would not be back after a stop, and which could
// not tell.
func (s Survey) RestartCosts() (costs, unchecked []string) {
	for _, n := range s.Nodes {
		r := s.Reports[n.Name]
		if _, asked := r.Sections[admin.ReportRestart]; asked && !r.Fine(admin.ReportRestart) {
			unchecked = append(unchecked, "whether "+n.Name+" would start again, which it did not say")
		}
		for _, f := range r.RestartFaults {
			cost, ok := restartCosts[f.Kind]
			cost = n.Name + cost + " ('warren doctor' says why)"
			if ok && !slices.Contains(costs, cost) {
				costs = append(costs, cost)
			}
			if f.Kind == admin.TLSUnchecked || f.Kind == admin.TLSUntried {
				unchecked = append(unchecked, f.Text)
			}
		}
	}
	return costs, unchecked
}

// Complete adds the reports to what Self knows, for a forecast about the nodes that are going.
func (s Survey) Complete(c forecast.Cluster, going ...string) forecast.Cluster {
	c.Open, c.Closed, c.Full, c.Unwritable, c.Unasked = nil, nil, nil, nil, nil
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
		listIf(open, &c.Open)
		listIf(!open, &c.Closed)
		listIf(full, &c.Full)
		listIf(r.DiskFault != "", &c.Unwritable)
		listIf(!r.Fine(admin.ReportProtocols), &c.Unasked)
		listIf(s.mute(n), &c.Silent)
		if len(noLogins) > 0 {
			c.NoLogins[n.Name] = noLogins
		}
	}
	return s.withCuts(c, going)
}

// withCuts counts one of two nodes that cannot reach each other as failed: the one that is to go anyway, or else the
// one with more broken links.
func (s Survey) withCuts(c forecast.Cluster, going []string) forecast.Cluster {
	gone := slices.Concat(c.Silent, c.Stopping)
	broken := map[string]int{}
	for _, cut := range s.cuts() {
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
	c.Cuts = append(c.Cuts, s.ownCuts()...)
	return c
}
