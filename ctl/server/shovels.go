package server

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/shovel"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// bridgeAdmin describes and restarts shovels and federation links.
type bridgeAdmin struct{ *adapter }

func (a bridgeAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.ShovelsOfNode, a.shovelsOfNode),
		admin.HandleList(admin.DefinedShovels, a.definedShovels),
		admin.HandleAction(admin.RestartJob, a.restartJob),
		admin.HandleChangingQuery(admin.StartHeld, a.startHeld),
		admin.HandleAction(admin.RestartLink, a.restartLink),
		admin.HandleList(admin.LinksOfNode, a.linksOfNode),
		admin.HandleList(admin.DefinedLinks, a.definedLinks),
	}
}

// rabbitTime formats the time of a state change as RabbitMQ does.
func rabbitTime(t time.Time) string { return t.Local().Format(time.DateTime) }

// shovels describes the shovels that run on this node.
func (a bridgeAdmin) shovels() (out []info.Shovel) {
	jobs := a.n.Jobs()
	if jobs == nil {
		return nil
	}
	for _, s := range jobs.Statuses(parameter.ComponentShovel) {
		definition, _ := s.Details.(shovel.Definition) // missing if this version cannot read the definition
		one := info.Shovel{
			Node: a.cfg.Node, Timestamp: rabbitTime(a.n.RealTime(s.Changed)), Name: s.Key.Name, VHost: s.Key.VHost, Type: cmp.Or(definition.Type, shovel.Dynamic),
			State: s.State, Reason: s.Reason, Messages: s.Moved, SrcURI: s.From, DestURI: s.To,
		}
		if s.From != "" {
			describeShovelEndpoints(&one, definition.Shovel)
		}
		out = append(out, one)
	}
	return out
}

func describeShovelEndpoints(out *info.Shovel, s parameter.Shovel) {
	out.SrcProtocol, out.DestProtocol = s.Source.Protocol(), s.Destination.Protocol()
	out.SrcAddress, out.DestAddress = s.Source.Address, s.Destination.Address
	for to, v := range map[*string]*string{
		&out.SrcQueue: s.Source.Queue, &out.SrcExchange: s.Source.Exchange, &out.SrcKey: s.Source.Key,
		&out.DestQueue: s.Destination.Queue, &out.DestExchange: s.Destination.Exchange, &out.DestKey: s.Destination.Key,
	} {
		if v != nil {
			*to = *v
		}
	}
}

// restartJob restarts the job of a runtime parameter, such as a shovel. If the job runs on another node, it forwards the request there.
func (a bridgeAdmin) restartJob(ctx context.Context, p admin.ParameterName) error {
	var found *state.Parameter
	a.n.View(func(s *state.State) { found, _ = s.Parameter(p.VHost, p.Component, p.Name) })
	if found != nil && found.Held {
		return heldRefusal(found)
	}
	if jobs := a.n.Jobs(); jobs != nil && jobs.Restart(bridge.Key{Kind: p.Component, VHost: p.VHost, Name: p.Name}) {
		return nil
	}
	if found == nil || found.Runner.Node == "" || found.Runner.Node == a.cfg.Node {
		return admin.Errorf(admin.CodeNotFound, "%s '%s' in vhost '%s'", p.Component, p.Name, p.VHost)
	}
	return admin.RestartJob.Do(ctx, a.peer(found.Runner.Node), p)
}

// heldRefusal refuses to restart the job of a held parameter. Scripts restart every job that is down, and must not end the hold by that.
func heldRefusal(p *state.Parameter) error {
	return admin.Errorf(admin.CodeRefused, "%s '%s' in vhost '%s' was not restarted: %s", p.Component, p.Name, p.Vhost, bridge.RestoredReason)
}

// startHeld ends the holds of the selected shovels and upstreams in one change.
func (a bridgeAdmin) startHeld(ctx context.Context, only admin.ObjectName) (started []admin.ParameterName, _ error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	var selected []*state.Parameter
	hasVHost := false
	a.n.View(func(s *state.State) {
		selected = slices.Clone(s.AllParameters())
		_, hasVHost = s.Vhost(only.VHost)
	})
	if only.VHost != "" && !hasVHost {
		return nil, noVhost(only.VHost)
	}
	selected = slices.DeleteFunc(selected, func(p *state.Parameter) bool {
		movesMessages := p.Component == parameter.ComponentShovel || p.Component == parameter.ComponentUpstream
		return !movesMessages || (only.VHost != "" && p.Vhost != only.VHost) || (only.Name != "" && p.Name != only.Name)
	})
	if only.Name != "" && len(selected) == 0 {
		return nil, admin.Errorf(admin.CodeNotFound, "shovel or federation upstream '%s' in vhost '%s'", only.Name, only.VHost)
	}
	var commands []state.Command
	for _, p := range selected {
		if p.Held {
			commands = append(commands, &state.StartParameter{Vhost: p.Vhost, Component: p.Component, Name: p.Name})
			started = append(started, admin.ParameterName{VHost: p.Vhost, Component: p.Component, Name: p.Name})
		}
	}
	if err := a.proposeAtomically(ctx, commands); err != nil {
		return nil, accessRefusal(err)
	}
	return started, nil
}
