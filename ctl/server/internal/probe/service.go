package probe

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// shortages maps each resource that a node can run out of to the reason that it reports for turning new clients away.

var shortages = map[door.Shortage]admin.Refusal{
	door.ShortOfDescriptors: {
		Kind: admin.RefusalDescriptors, Text: "it has used up the file descriptors for clients (ulimit -n)",
	},
	door.ShortOfHandshakes: {Kind: admin.RefusalLogins, Text: "it has too many connections that are logging in"},
	door.ShortOfConnections: {
		Kind: admin.RefusalConnections, Text: "it has as many connections as connection_max allows",
	},
	door.ShortOfMemory: {Kind: admin.RefusalMemory, Text: "it is near its limit of memory"},
}

// refusals lists the reasons for which this node would turn a new client away now.
func (p *Prober) refusals(ctx context.Context, _ admin.None) ([]admin.Refusal, error) {
	all := health.RefusalsOfState(p.serviceState())
	if p.n.Sealed() {
		all = append(all, admin.Refusal{Kind: admin.RefusalSealed, Text: "its cluster is sealed for a switch of sites"})
	}
	server := p.n.Clients.Server()
	if len(all) > 0 || server == nil {
		return all, nil
	}
	ofPorts := health.RefusalsOfPorts(health.DescribePorts(server.PortReadiness(time.Now())), p.servesAMQP())
	if slices.Contains(ofPorts, health.NoListener) {
		return ofPorts, nil
	}
	if refusal, short := shortages[server.Shortage()]; short {
		all = append(all, refusal)
	}
	if err := p.n.WriteError(); err != nil {
		all = append(all, admin.Refusal{
			Kind: admin.RefusalDisk, Text: "its disk takes no writes (" + withoutPaths(err) + ")",
		})
	}
	if server.ChannelsUsedUp() {
		all = append(all, admin.Refusal{
			Kind: admin.RefusalChannels, Text: "it has as many channels as channel_max_per_node allows",
		})
	}
	all = append(all, ofPorts...)
	if refusal, shut := p.loginRefusal(ctx); shut {
		all = append(all, refusal)
	}
	adoptions, err := p.jobs.Adoptions(ctx, admin.None{})
	for _, seen := range adoptions {
		if seen.Refusing {
			all = append(all, admin.Refusal{
				Kind: admin.RefusalAdoption, VHost: seen.Adoption.VHost,
				Text: "it cannot reach the old cluster, to which it passes clients through (warren adopt status)",
			})
		}
	}
	return all, err
}

// portProspects says for each client port whether a new client would be served there.
func (p *Prober) portProspects(context.Context, admin.None) ([]admin.PortReadiness, error) {
	if s := p.n.Clients.Server(); s != nil && s.Serving() && !p.serviceState().Suspended {
		return health.DescribePorts(s.PortReadiness(time.Now())), nil
	}
	return nil, nil
}

func (p *Prober) protocols(context.Context, admin.None) (all []string, _ error) {
	for _, port := range p.n.PortReadiness() {
		all = append(all, port.Protocol)
	}
	return all, nil
}

// servesAMQP says whether any node of the cluster listens for AMQP.
func (p *Prober) servesAMQP() (serves bool) {
	p.n.View(func(s *state.State) {
		serves = slices.ContainsFunc(s.Nodes(), func(n *state.Node) bool {
			return n.Addresses.AMQP+n.Addresses.AMQPS != ""
		})
	})
	return serves
}

// loginFaults lists the external login services that this node cannot use.
func (p *Prober) loginFaults(ctx context.Context, _ admin.None) (all []admin.LoginFault, _ error) {
	if p.serviceState().Witness {
		return nil, nil
	}
	faults, _ := p.n.Accounts.Faults(ctx)
	for _, f := range faults {
		// Scope: whose logins the fault refuses.
		all = append(all, admin.LoginFault{Service: f.Service, Text: f.Reason, Refuses: f.Scope != accounts.Nobody})
	}
	return all, nil
}

// loginRefusal returns the refusal that names the failing login services, and whether it applies because nobody can log in.
func (p *Prober) loginRefusal(ctx context.Context) (admin.Refusal, bool) {
	faults, shut := p.n.Accounts.Faults(ctx)
	var names []string
	for _, f := range faults {
		names = append(names, f.Service)
	}
	text := "it cannot use its login service (" + strings.Join(names, ", ") + ")"
	return admin.Refusal{Kind: admin.RefusalLoginService, Text: text}, shut
}

// suspended says whether an operator has closed this node's listeners for clients.
func (p *Prober) suspended() bool {
	s := p.n.Clients.Server()
	return s != nil && s.Suspended()
}

// shortOfDescriptors lists the nodes that have run out of file descriptors or do not answer. It skips a node that is already known to be
// silent, since the caller's admin.ClusterVisibility shows that.
func (p *Prober) shortOfDescriptors(ctx context.Context, of admin.ObjectName) (short []admin.DescriptorShortage, _ error) {
	ctx, cancel := context.WithTimeout(ctx, p.n.SilenceLimit())
	defer cancel()
	nodes := slices.DeleteFunc(p.Members(), func(node string) bool { return of.Name != "" && of.Name != node })
	reports := p.Gather(ctx, nodes, admin.ReportRefusals)
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		silent := reports[node].Sections[admin.ReportRefusals].State == admin.OutcomeUnknown
		if silent || slices.Contains(reports[node].Refusals, shortages[door.ShortOfDescriptors]) {
			short = append(short, admin.DescriptorShortage{Name: node, Silent: silent})
		}
	}
	return short, nil
}
