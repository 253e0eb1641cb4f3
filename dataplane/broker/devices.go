package broker

import (
	"context"

	"warren/dataplane/broker/devices"
)

// deviceNode is what MQTT's devices need of their node.
type deviceNode struct{ sessionNode }

// AwaitEverywhere implements devices.Node.
func (d deviceNode) AwaitEverywhere(ctx context.Context) { d.inc.node.Proposer.AwaitEverywhere(ctx) }

// Time implements devices.Node.
func (d deviceNode) Time() int64 { return d.inc.node.detector.Time() }

func (inc *incarnation) devicesConfig() devices.Config {
	n := inc.node
	return devices.Config{
		Log: inc.log, Self: inc.self, Node: deviceNode{sessionNode{inc}}, Links: n.links, Routes: inc.routes, Queues: inc.proxies,
		Sessions: inc.sessions, WillGrace: n.cfg.MQTT.WillGrace, Dropped: &n.DroppedQoS0, LastDropped: &n.LastDroppedQoS0,
		Go: inc.tasks.Go,
	}
}

// Devices is what serves MQTT's clients; nil while the node takes no part in its cluster.
func (n *Node) Devices() *devices.Service {
	if inc := n.current.Load(); inc != nil {
		return inc.devices
	}
	return nil
}
