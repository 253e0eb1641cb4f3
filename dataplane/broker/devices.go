package broker

import (
	"context"

	"warren/dataplane/broker/clients/mqttsession"
	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/base/clock"
)

// deviceNode implements mqttsession.Node, the services that MQTT clients (devices) need from their node.
type deviceNode struct{ sessionNode }

// Applied implements mqttsession.Node.
func (d deviceNode) Applied() uint64 { return d.inc.node.meta.Applied() }

// WaitApplied implements mqttsession.Node.
func (d deviceNode) WaitApplied(ctx context.Context, index uint64) error {
	return d.inc.node.meta.WaitApplied(ctx, index)
}

// AwaitReachable implements mqttsession.Node.
func (d deviceNode) AwaitReachable(ctx context.Context, index uint64) {
	_ = d.inc.node.Await(ctx, proposer.Reachable, index) // waiting at this level cannot fail
}

// Time implements mqttsession.Node.
func (d deviceNode) Time() clock.Even { return d.inc.node.detector.Time() }

func (inc *incarnation) devicesConfig() mqttsession.Config {
	n := inc.node
	return mqttsession.Config{
		Log: inc.log, Self: inc.self, Node: deviceNode{sessionNode{inc}}, Links: n.links, Routes: inc.routes, Queues: inc.proxies,
		Sessions: inc.sessions, WillGrace: n.cfg.MQTT.WillGrace, Dropped: &n.DroppedQoS0, LastDropped: &n.LastDroppedQoS0,
		Go: inc.tasks.Go, Pager: n.Alarms.Pager, Accounts: n.Accounts, Stalls: n.detector.Stalls(),
	}
}

// Devices returns the service for MQTT clients, or nil while the node takes no part in its cluster.
func (n *Node) Devices() *mqttsession.Service {
	if inc := n.current.Load(); inc != nil {
		return inc.devices
	}
	return nil
}
