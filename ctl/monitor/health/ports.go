package health

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker/clients"
)

// NoListener is the refusal of a node that has no port that counts.
var NoListener = admin.Refusal{Kind: admin.RefusalNoListener, Text: "it has no listener for AMQP clients"}

var obstacles = map[clients.Obstacle]string{
	clients.PortClosed:     admin.RefusalClosed,
	clients.HandshakeFails: admin.RefusalCertificate,
	clients.PortFull:       admin.RefusalPortFull,
	clients.DefaultMissing: admin.RefusalDefault,
}

// DescribePorts translates the readiness of a node's listeners for its report.
func DescribePorts(prospects []clients.Prospect) (all []admin.Prospect) {
	for _, p := range prospects {
		all = append(all, admin.Prospect{
			Protocol: p.Protocol, Port: p.Port, AMQP: p.AMQP, Partly: p.Partly,
			Refusal: admin.Refusal{Kind: obstacles[p.Obstacle], Text: p.Text},
		})
	}
	return all
}

// RefusalsOfPorts are the node's if none of the ports that count would serve a client. Those of other protocols count
// only in a cluster that serves AMQP nowhere: their trouble must not take a node away from the clients of AMQP.
func RefusalsOfPorts(ports []admin.Prospect, amqpInCluster bool) (all []admin.Refusal) {
	onlyAMQP := amqpInCluster || slices.ContainsFunc(ports, func(p admin.Prospect) bool { return p.AMQP })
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
func RefusalOfNode(p admin.Prospect) admin.Refusal {
	r := p.Refusal
	if r.Kind == admin.RefusalCertificate {
		r.Text = "it needs TLS at its port for " + p.Protocol + ", and " + r.Text
	}
	return r
}
