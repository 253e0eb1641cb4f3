package node

import (
	"context"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/clients"
	"warren/metadata/state"
)

// Whether a client would be served at each port, and what follows from that for the node.

var obstacles = map[clients.Obstacle]string{
	clients.PortClosed: admin.RefusalClosed, clients.HandshakeFails: admin.RefusalCertificate, clients.PortFull: admin.RefusalPortFull,
	clients.FlagDisabled: admin.RefusalFlag, clients.DefaultMissing: admin.RefusalDefault,
}

func describeProspects(prospects []clients.Prospect) (all []admin.Prospect) {
	for _, p := range prospects {
		all = append(all, admin.Prospect{
			Protocol: p.Protocol, Port: p.Port, AMQP: p.AMQP, Partly: p.Partly,
			Refusal: admin.Refusal{Kind: obstacles[p.Obstacle], Text: p.Text},
		})
	}
	return all
}

func (a *adapter) prospects(context.Context, admin.None) ([]admin.Prospect, error) {
	if s := a.n.Clients.Server(); s != nil && s.Serving() && !a.serviceState().Suspended {
		return describeProspects(s.Prospects(time.Now())), nil
	}
	return nil, nil
}

func (a *adapter) protocols(context.Context, admin.None) (all []string, _ error) {
	for _, p := range a.n.ListenerProspects() {
		all = append(all, p.Protocol)
	}
	return all, nil
}

// prospectsOf asks any member. An older version does not say.
func (a *adapter) prospectsOf(ctx context.Context, name string) ([]admin.Prospect, error) {
	all, err := admin.Prospects.All(ctx, a.member(name), admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported {
		return nil, nil
	}
	return all, err
}

// servesAMQP says whether any node of the cluster listens for AMQP.
func (a *adapter) servesAMQP() (serves bool) {
	a.n.View(func(s *state.State) {
		serves = slices.ContainsFunc(s.Nodes(), func(n *state.Node) bool { return n.Addresses.AMQP+n.Addresses.AMQPS != "" })
	})
	return serves
}

// refusalsOfPorts are the node's if none of the ports that count would serve a client. Those of other protocols count
// only in a cluster that serves AMQP nowhere: their trouble must not take a node away from the clients of AMQP.
func refusalsOfPorts(ports []admin.Prospect, amqpInCluster bool) (all []admin.Refusal) {
	onlyAMQP := amqpInCluster || slices.ContainsFunc(ports, func(p admin.Prospect) bool { return p.AMQP })
	for _, p := range ports {
		switch {
		case onlyAMQP && !p.AMQP, p.Refusal.Kind == admin.RefusalClosed:
			continue
		case p.Serves():
			return nil
		}
		r := p.Refusal
		if r.Kind == admin.RefusalCertificate {
			r.Text = "it needs TLS at its port for " + p.Protocol + ", and " + r.Text
		}
		if !slices.Contains(all, r) {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return []admin.Refusal{noListener}
	}
	return all
}

// limitedUsers is NodeStatus.LimitedUsers.
func (a *adapter) limitedUsers() map[string]admin.Load {
	var limits []*state.Limits
	a.n.View(func(s *state.State) { limits = s.AllUserLimits() })
	server := a.n.Clients.Server()
	if len(limits) == 0 || server == nil {
		return nil
	}
	all := map[string]admin.Load{}
	for _, l := range limits {
		if connections, channels := server.Load(l.Owner); connections > 0 {
			all[l.Owner] = admin.Load{Connections: connections, Channels: channels}
		}
	}
	return all
}
