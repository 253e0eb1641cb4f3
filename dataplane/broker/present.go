package broker

import (
	"context"

	"warren/dataplane/broker/queues/messageadmin/quarantine"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/relay"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// present is the present incarnation, as the parts see it that live as long as the node.
type present struct{ *Node }

// queues returns the host of this node's copies, nil while the node takes no part in its cluster.
func (p present) queues() *queuehost.Host {
	if inc := p.current.Load(); inc != nil {
		return inc.queues
	}
	return nil
}

// context is proposer's Config.Up.
func (p present) context() context.Context {
	if inc := p.current.Load(); inc != nil {
		return inc.ctx
	}
	return nil
}

// relay is relay.New's present.
func (p present) relay() *relay.Local {
	if inc := p.current.Load(); inc != nil {
		return &inc.relay
	}
	return nil
}

// CloseClients implements maintenance.Node.
func (p present) CloseClients() {
	if inc := p.current.Load(); inc != nil {
		inc.reopened.Store(false)
		inc.clients.Follow()
	}
}

// HandOverMasters implements maintenance.Node.
func (p present) HandOverMasters(ctx context.Context) {
	if inc := p.current.Load(); inc != nil {
		inc.handOverMasters(ctx, inc.queues.SpreadMasters)
	}
}

// updateClients has the listeners and the clients follow what is true of the node: alarms, pauses.
func (p present) updateClients() {
	if inc := p.current.Load(); inc != nil {
		inc.clients.Update()
	}
}

// salvage is quarantine.Config's Present.
func (p present) salvage() (quarantine.Incarnation, bool) {
	inc := p.current.Load()
	if inc == nil {
		return quarantine.Incarnation{}, false
	}
	up := quarantine.Incarnation{Context: inc.ctx, Number: inc.self.Incarnation, Routes: inc.routes, Proxies: inc.proxies}
	p.meta.View(func(s *state.State) {
		up.GivesBack = s.FeatureEnabled(state.FeatureRelease8)
	})
	return up, true
}

// queue is salvage's Config.Queue.
func (p present) queue(id backingqueue.ID) (found *state.Queue, ok bool) {
	p.meta.View(func(s *state.State) { found, ok = s.QueueByID(uint64(id)) })
	return found, ok
}

// user returns a user of the cluster, or nil.
func (p present) user(name string) (u *state.User) {
	p.View(func(s *state.State) { u, _ = s.User(name) })
	return u
}
