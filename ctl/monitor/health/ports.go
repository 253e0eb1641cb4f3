package health

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker/clients"
)

// This file derives a node's refusals from those of its ports. A node whose ports all turn clients away must not look ready to a load
// balancer.

// NoListener is the refusal of a node that has no open port of the kind that RefusalsOfPorts considers.
var NoListener = admin.Refusal{Kind: admin.RefusalNoListener, Text: "it has no listener for AMQP clients"}

// obstacles maps the reason why a listener cannot serve a client to the kind of refusal in a node's report.
var obstacles = map[clients.Obstacle]string{
	clients.PortClosed:     admin.RefusalClosed,
	clients.HandshakeFails: admin.RefusalCertificate,
	clients.PortFull:       admin.RefusalPortFull,
	clients.DefaultMissing: admin.RefusalDefault,
}

// DescribePorts translates the readiness of a node's listeners for its report.
func DescribePorts(prospects []clients.PortReadiness) (all []admin.PortReadiness) {
	for _, p := range prospects {
		all = append(all, admin.PortReadiness{
			Protocol: p.Protocol, Port: p.Port, AMQP: p.AMQP, Partly: p.OtherVHostsServed,
			Refusal: admin.Refusal{Kind: obstacles[p.Obstacle], Text: p.Text},
		})
	}
	return all
}

// RefusalsOfPorts returns the reasons why none of a node's ports would serve a new client, or nil if one would. It considers only AMQP
// ports, unless no node of the cluster serves AMQP, because a fault of another protocol must not take a node out of service for AMQP
// clients.
func RefusalsOfPorts(ports []admin.PortReadiness, amqpInCluster bool) (all []admin.Refusal) {
	onlyAMQP := amqpInCluster || slices.ContainsFunc(ports, func(p admin.PortReadiness) bool { return p.AMQP })
	for _, p := range ports {
		switch {
		case onlyAMQP && !p.AMQP, p.Refusal.Kind == admin.RefusalClosed:
			continue
		case p.Serves():
			return nil
		}
		if r := RefusalOfNode(p); !slices.Contains(all, r) {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return []admin.Refusal{NoListener}
	}
	return all
}

// RefusalOfNode is the refusal of a port as its node reports it when no other port serves clients either.
func RefusalOfNode(p admin.PortReadiness) admin.Refusal {
	r := p.Refusal
	if r.Kind == admin.RefusalCertificate {
		r.Text = "it needs TLS at its port for " + p.Protocol + ", and " + r.Text
	}
	return r
}
