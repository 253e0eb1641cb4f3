// Package cutover routes a node's clients while warren adopt migrates their virtual host: it serves them here, proxies them to the old
// cluster, or holds them until the switch has ended (adoption.md, Phases). Each admitted connection gets a ticket. When the routing
// changes, the earlier tickets are revoked, which ends their connections.
package cutover

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Gate admits one node's client connections. Its methods may be called from any goroutine that does not hold the metadata's lock.
type Gate struct {
	// Network opens the connections to the old clusters. It is set before the gate is used.
	Network bridge.Network
	// Sealed, if not nil, reports whether the cluster admits nobody. It is set before the gate is used.
	Sealed func() bool

	record func(vhost string) *state.Parameter // finds the record of a virtual host's adoption; see New

	mu       sync.Mutex
	vhosts   map[string]*vhost // the virtual hosts that have connections
	outgoing outgoing          // this node's connections to the old clusters
	reach    reach             // whether the old clusters have answered
}

// vhost is what the gate knows of a virtual host.
type vhost struct {
	version       uint64 // the version of the adoption's record; 0 if there is none
	record        parameter.Adoption
	ticketContext context.Context // cancelled to revoke the tickets that are issued now
	revoke        context.CancelCauseFunc
	tickets       int // tickets that are issued and not returned yet
	revoked       int // how many of those are revoked
}

// New makes a gate. record finds the record of a virtual host's adoption; nil if it has none.
func New(record func(vhost string) *state.Parameter) *Gate {
	return &Gate{record: record, vhosts: map[string]*vhost{}}
}

// alike says whether clients are served in the same way under two records: by the same cluster (Here means this one), held during the
// switch (Cutting) under both or neither, and with the same queues that deliver nothing because their messages are being moved (Withheld).
func alike(a, b parameter.Adoption) bool {
	return a.Here == b.Here && (a.Phase == parameter.Cutting) == (b.Phase == parameter.Cutting) && slices.Equal(a.Withheld, b.Withheld)
}

// refreshRouting updates v from the adoption's current record, and revokes its tickets if the routing has changed. The caller holds mu.
func (g *Gate) refreshRouting(name string, v *vhost) {
	now, version := parameter.Adoption{Here: true}, uint64(0) // without an adoption, this cluster serves
	if p := g.record(name); p != nil {
		version = p.Version
		if version == v.version {
			return
		}
		var err error
		if now, err = parameter.ParseAdoption(p.Value); err != nil {
			now.Phase = parameter.Cutting // it is unknown which cluster serves, so hold the clients; the job reports the error
		}
	}
	if !alike(v.record, now) {
		v.revokeAll(nil)
	}
	v.record, v.version = now, version
}

// revokeAll revokes the tickets that are out, which ends their connections. Later tickets are valid again.
func (v *vhost) revokeAll(cause error) {
	v.revoke(cause)
	v.ticketContext, v.revoke = context.WithCancelCause(context.Background())
	v.revoked = v.tickets
}

// Follow revokes the tickets that the metadata do not allow any more.
func (g *Gate) Follow() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, v := range g.vhosts {
		g.refreshRouting(name, v)
	}
}

// HasApplied reports whether all connections to a virtual host are routed according to the given version of its adoption's record, or a later
// one.
func (g *Gate) HasApplied(name string, version uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.record(name); p == nil || p.Version < version {
		return false
	}
	v := g.vhosts[name]
	if v == nil {
		return true
	}
	g.refreshRouting(name, v)
	return v.revoked == 0
}

// Admit is door.Config.Admit. It waits while neither cluster serves the virtual host.
func (g *Gate) Admit(ctx context.Context, name string) (door.Ticket, error) {
	for {
		t, record := g.issueTicket(name)
		if g.sealed() { // checked after the ticket is issued, so that IsSealEnforced misses no connection
			t.Return()
			return door.Ticket{}, door.Errorf(door.ConnectionForced, "%v", door.ErrSealed)
		}
		// Cutting is the phase of the switch, in which neither cluster serves. Here says that this cluster does. Otherwise the client is
		// proxied: ProxyDialers dial the old nodes, and OnProxyResult is told whether one of them has answered.
		if record.Phase != parameter.Cutting {
			if !record.Here {
				t.ProxyDialers, t.OnProxyResult = g.dialers(record.URIs), func(answered bool) { g.reach.noteProxyResult(name, answered) }
			}
			return t, nil
		}
		select {
		case <-t.Revoked.Done():
			t.Return()
		case <-ctx.Done():
			t.Return()
			return door.Ticket{}, door.Errorf(door.ConnectionForced, "vhost '%s' is moving; connect again", name)
		}
	}
}

// issueTicket makes a ticket for a connection to a virtual host, and returns it with the adoption's record under which it was issued.
func (g *Gate) issueTicket(name string) (door.Ticket, parameter.Adoption) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.vhosts[name]
	if v == nil {
		v = &vhost{record: parameter.Adoption{Here: true}}
		v.ticketContext, v.revoke = context.WithCancelCause(context.Background())
		g.vhosts[name] = v
	}
	g.refreshRouting(name, v)
	v.tickets++
	ticketContext := v.ticketContext
	return door.Ticket{Adopted: v.version != 0, Withheld: v.record.Withheld, Revoked: ticketContext, Return: func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if ticketContext != v.ticketContext { // the ticket was revoked
			v.revoked--
		}
		v.tickets--
		if v.tickets == 0 {
			delete(g.vhosts, name)
		}
	}}, v.record
}

// dialers returns a dial function for each URI, in random order to spread the clients over the old nodes.
func (g *Gate) dialers(uris []string) (all []func(context.Context) (net.Conn, error)) {
	for _, i := range rand.Perm(len(uris)) {
		all = append(all, func(ctx context.Context) (net.Conn, error) {
			nc, err := g.Network.Connect(ctx, uris[i])
			if err != nil {
				return nil, err
			}
			return g.Track(nc, "client"), nil
		})
	}
	return all
}
