package broker

import (
	"context"

	"warren/dataplane/broker/queues/messageadmin/quarantine"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/relay"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// currentInc gives the parts that live as long as the node access to its current incarnation. There is no incarnation while the node takes
// no part in its cluster.
type currentInc struct{ *Node }

// queues returns the host of this node's copies, nil while the node takes no part in its cluster.
func (p currentInc) queues() *queuehost.Host {
	if inc := p.current.Load(); inc != nil {
		return inc.queues
	}
	return nil
}

// context implements proposer's Config.Up. It returns the current incarnation's context, or nil.
func (p currentInc) context() context.Context {
	if inc := p.current.Load(); inc != nil {
		return inc.ctx
	}
	return nil
}

// relay returns the current incarnation's endpoint of the relay, or nil. It is the argument present of relay.New.
func (p currentInc) relay() *relay.Endpoint {
	if inc := p.current.Load(); inc != nil {
		return &inc.relay
	}
	return nil
}

// CloseClients implements maintenance.Node.
func (p currentInc) CloseClients() {
	if inc := p.current.Load(); inc != nil {
		inc.listenersResumed.Store(false)
		inc.clients.Reconcile()
	}
}

// HandOverMasters implements maintenance.Node.
func (p currentInc) HandOverMasters(ctx context.Context) {
	if inc := p.current.Load(); inc != nil {
		inc.handOverMasters(ctx, inc.queues.SpreadMasters)
	}
}

// updateClients makes the listeners and the clients follow the node's current alarms and pauses.
func (p currentInc) updateClients() {
	if inc := p.current.Load(); inc != nil {
		inc.clients.Update()
	}
}

// salvage implements quarantine.Config.Present.
func (p currentInc) salvage() (quarantine.Incarnation, bool) {
	inc := p.current.Load()
	if inc == nil {
		return quarantine.Incarnation{}, false
	}
	return quarantine.Incarnation{Context: inc.ctx, Number: inc.self.Incarnation, Routes: inc.routes, Proxies: inc.proxies}, true
}

// queue returns a queue's metadata. It implements quarantine.Config.Queue.
func (p currentInc) queue(id backingqueue.ID) (found *state.Queue, ok bool) {
	p.meta.View(func(s *state.State) { found, ok = s.QueueByID(uint64(id)) })
	return found, ok
}

// user returns a user of the cluster, or nil.
func (p currentInc) user(name string) (u *state.User) {
	p.View(func(s *state.State) { u, _ = s.User(name) })
	return u
}
