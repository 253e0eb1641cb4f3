package server

import (
	"context"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/federation"
	"warren/dataplane/broker/bridge/shovel"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// These reasons are shown for a shovel or federation link whose status no node reports. It is listed all the same, so that it does not look
// as if it did not exist.

const (
	reasonPaused   = "the node is paused; if the others have a majority, one of them takes over"
	reasonSilent   = "the node that ran it last does not answer"
	reasonNoRunner = "no node runs it: its queue is down, or no node is in service"
)

func unknownStatusReason(runner string) string {
	if runner == "" {
		return reasonNoRunner
	}
	return reasonSilent
}

// definedShovels lists all shovels in the configuration and the metadata, each with the state "unknown".
func (a bridgeAdmin) definedShovels(context.Context, admin.None) (all []info.Shovel, _ error) {
	add := func(vhost, name, kind, runner string) {
		all = append(all, info.Shovel{
			Node: runner, VHost: vhost, Name: name, Type: kind, State: admin.StateUnknown, Reason: unknownStatusReason(runner),
		})
	}
	for _, s := range a.cfg.Config.Shovels {
		add("", s.Name, shovel.Static, a.cfg.Node)
	}
	a.n.View(func(s *state.State) {
		for _, p := range s.AllParameters() {
			if p.Component == parameter.ComponentShovel {
				add(p.Vhost, p.Name, shovel.Dynamic, p.Runner.Node)
			}
		}
	})
	return all, nil
}

// definedLinks lists all federation links that the metadata define, each with the status "unknown".
func (a bridgeAdmin) definedLinks(context.Context, admin.None) (all []info.FederationLink, _ error) {
	var links []federation.Link
	a.n.View(func(s *state.State) { links = federation.DefinedLinks(s) })
	for _, l := range links {
		one := a.describeLink(bridge.Status{Key: l.Key()}, l)
		one.Node, one.Status, one.Error, one.Timestamp = l.Runner, admin.StateUnknown, unknownStatusReason(l.Runner), ""
		all = append(all, one)
	}
	return all, nil
}

// shovelsOfNode lists the shovels that run on this node. A paused node lists the shovels that it had to stop.
func (a bridgeAdmin) shovelsOfNode(ctx context.Context, none admin.None) (own []info.Shovel, _ error) {
	if a.n.PauseReason() == "" {
		return a.shovels(), nil
	}
	all, err := a.definedShovels(ctx, none)
	for _, s := range all {
		if s.Node == a.cfg.Node {
			s.State, s.Reason = bridge.Terminated, reasonPaused
			own = append(own, s)
		}
	}
	return own, err
}

// linksOfNode is shovelsOfNode for federation links.
func (a bridgeAdmin) linksOfNode(ctx context.Context, none admin.None) (own []info.FederationLink, _ error) {
	if a.n.PauseReason() == "" {
		return a.linksWithChannels(ctx, none)
	}
	all, err := a.definedLinks(ctx, none)
	for _, l := range all {
		if l.Node == a.cfg.Node {
			l.Status, l.Error = "error", reasonPaused
			own = append(own, l)
		}
	}
	return own, err
}
