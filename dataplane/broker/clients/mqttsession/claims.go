package mqttsession

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A new connection notes its claim on its own node, and has every node that is up end the older ones of its identity
// (docs/design/mqtt.md, One connection for each client identifier). This file is the new connection's side.

// maxEvictions is how many questions to one node may be under way. Further connections wait.
const maxEvictions = 2048

// claim is a connection's way to be the only one of its identity. Only the connection's goroutine uses it.
type claim struct {
	evictions map[protocol.NodeID]*eviction
	// A read of the table goes beside the evictions. It began at readAt, after the nodes had last changed at readAfter.
	readAt    time.Time
	readAfter uint64
	noRows    bool
	// blank: the table has nothing of the client, and no earlier connection can add anything.
	blank bool
}

// eviction is the question to one node. It outlives its connection.
type eviction struct {
	done chan struct{}
	// These are set when done is closed.
	err error
	// lastEnded is a time, by this node's clock, after which no connection of the identity has ended there.
	lastEnded time.Time
}

// Claim implements door.Device.
func (d *Device) Claim(ctx context.Context, isNew func() bool, seize func() error) (complete bool, err error) {
	s := d.service
	d.seize = seize
	s.note(d)
	d.claim.evictions = map[protocol.NodeID]*eviction{}
	if _, err := d.beginEvictions(ctx); err != nil {
		return false, err
	}
	d.readAhead(ctx)
	if complete, err = d.awaitEvictions(ctx, true); err != nil {
		return false, err
	}
	if !complete && isNew() && s.hearsMajority() && d.hasNoRows(ctx) {
		return false, nil
	}
	return true, d.AwaitClaim(ctx)
}

// AwaitClaim implements door.Device.
func (d *Device) AwaitClaim(ctx context.Context) error {
	if _, err := d.awaitEvictions(ctx, false); err != nil {
		return err
	}
	d.admitted.Store(true)
	d.claim = claim{blank: d.readStillHolds()}
	return nil
}

// Claimed implements door.Device.
func (d *Device) Claimed() bool {
	for _, e := range d.claim.evictions {
		if !e.ended() {
			return false
		}
	}
	return true
}

func (e *eviction) ended() bool {
	select {
	case <-e.done:
		return true
	default:
		return false
	}
}

// beginEvictions asks the nodes that are up and have not been asked, and reports whether there were any.
func (d *Device) beginEvictions(ctx context.Context) (begun bool, err error) {
	s := d.service
	for _, n := range s.upNodes() {
		node := protocol.NodeID{Name: n.Name, Incarnation: n.Incarnation}
		if n.Witness || d.claim.evictions[node] != nil {
			continue
		}
		permits := s.permitsFor(node.Name)
		select {
		case permits <- struct{}{}:
		case <-ctx.Done():
			return false, fmt.Errorf("%s has not answered for %d other clients: %w", node.Name, maxEvictions, context.Cause(ctx))
		}
		e := &eviction{done: make(chan struct{})}
		d.claim.evictions[node], begun = e, true
		s.cfg.Go(func() {
			defer close(e.done)
			defer func() { <-permits }()
			e.lastEnded, e.err = d.evictAt(node)
		})
	}
	return begun, nil
}

// evictAt ends the older connections at one node. The permission to end those of another user is checked only if there are any, because
// the check may have to ask a login service.
func (d *Device) evictAt(node protocol.NodeID) (lastEnded time.Time, err error) {
	q := claimQuestion{Identity: d.id, Stamp: d.stamp}
	d.service.cfg.Node.View(func(st *state.State) {
		if st.FeatureEnabled(state.FeatureRelease8) {
			q.User = d.user
		}
	})
	lastEnded, foreign, err := d.askUntilEnded(node, q)
	if err != nil || !foreign {
		return lastEnded, err
	}
	denied := d.seize()
	q.Displaces = denied == nil
	if denied != nil {
		d.denied.Store(true)
		retry.Sleep(d.service.ctx, handOverWait)
	}
	lastEnded, foreign, err = d.askUntilEnded(node, q)
	if foreign {
		return lastEnded, door.Errorf(door.AccessRefused, "another user is connected with the client identifier '%s'; "+
			"choose another identifier, or grant the permission to take this one over: %v", d.id.ClientID, denied)
	}
	d.denied.Store(false)
	return lastEnded, err
}

// handOverWait is how long a connection waits for another user's connection, which it may not end, to end by itself. That client may
// have disconnected a moment ago.
const handOverWait = 250 * time.Millisecond

// askUntilEnded repeats a question until the node has no older connection, or answers that one belongs to another user. It waits for a
// silent node until that is declared down, which ends all its connections.
func (d *Device) askUntilEnded(node protocol.NodeID, q claimQuestion) (lastEnded time.Time, foreign bool, err error) {
	s := d.service
	err = retry.While(s.ctx, func() bool { return s.cfg.Node.Up(node) }, func(ctx context.Context) error {
		q.Applied = s.cfg.Node.Applied()
		a, err := link.Ask[claimAnswer](ctx, s.cfg.Links, node.Name, callClaim, q)
		if err != nil {
			return err
		}
		s.hear(a.Clock, a.Applied)
		switch {
		case a.Newer:
			d.yield()
		case a.Ending:
			return errStillEnding
		case a.Foreign:
			foreign = true
		}
		lastEnded = time.Now().Add(-a.Idle)
		return nil
	})
	return lastEnded, foreign, err
}

var errStillEnding = errors.New("the client's last connection has not ended yet")

// yield ends the connection, because a newer one has its identity.
func (d *Device) yield() {
	if !d.isClosed() {
		d.sink.TakenOver()
	}
}

// awaitEvictions returns when all nodes have answered, or with spareSilent when all others are silent. This node has
// then applied what they had. That shows the queues which they have made for the client, and nodes that have just come
// up.
func (d *Device) awaitEvictions(ctx context.Context, spareSilent bool) (complete bool, err error) {
	s := d.service
	for more := true; more; {
		complete = true
		for node, e := range d.claim.evictions {
			ended, err := e.await(ctx, func() bool { return !spareSilent || !s.cfg.Links.Silent(node.Name) })
			if err != nil {
				return false, fmt.Errorf("end the client's connections at %s: %w", node.Name, err)
			}
			complete = complete && ended
		}
		if err := s.cfg.Node.WaitApplied(ctx, s.newestEntry()); err != nil {
			return false, err
		}
		if more, err = d.beginEvictions(ctx); err != nil {
			return false, err
		}
	}
	if !s.cfg.Node.Up(s.cfg.Self) { // the others do not ask this node any more
		return false, door.ErrNotUp
	}
	return complete, context.Cause(ctx)
}

func (e *eviction) await(ctx context.Context, wanted func() bool) (ended bool, err error) {
	watched, stop := retry.Watch(ctx, wanted)
	defer stop()
	select {
	case <-e.done:
		return true, e.err
	case <-watched.Done():
		return false, context.Cause(ctx)
	}
}

// readAhead looks whether the table has rows of the client, in one round trip. Recall finds out all that this cannot.
func (d *Device) readAhead(ctx context.Context) {
	s, c := d.service, &d.claim
	c.readAt, c.readAfter, c.noRows = time.Now(), s.nodesChanged(), false
	if table, exists := s.cfg.Routes.Queue(d.id.VHost, state.SessionTable); exists && table.Status == state.QueueRunning {
		s.cfg.Node.AwaitReachable(ctx, c.readAfter)
		ctx, stop := retry.Watch(ctx, func() bool { return !s.cfg.Links.Silent(table.Master) })
		defer stop()
		a, err := s.askMaster(ctx, table, d.rows())
		c.noRows = err == nil && a.Leased && len(a.Rows) == 0 && !a.More && !a.Leaving
	}
}

// readStillHolds reports whether readAhead has found nothing, and no node that has answered has had the client since.
func (d *Device) readStillHolds() bool {
	c := &d.claim
	for _, e := range c.evictions {
		if e.ended() && !e.lastEnded.Before(c.readAt) {
			return false
		}
	}
	return c.noRows && c.readAfter == d.service.nodesChanged()
}

// hasNoRows is for a claim that silent nodes have not answered.
func (d *Device) hasNoRows(ctx context.Context) bool {
	if d.readStillHolds() {
		return true
	}
	s := d.service
	if table, exists := s.cfg.Routes.Queue(d.id.VHost, state.SessionTable); exists && s.cfg.Links.Silent(table.Master) {
		mentioned, err := s.remote.Mentions(ctx, s.cfg.Self.Name, table.ID, d.id.ClientID)
		return err == nil && !mentioned
	}
	a, err := s.lookup(ctx, d.id.VHost, state.SessionTable, d.rows())
	return err == nil && len(a.Rows) == 0 && !a.More && !a.Leaving
}

// rows selects the client's rows in the table of sessions.
func (d *Device) rows() queuehost.LookupRequest {
	return queuehost.LookupRequest{Prefix: d.id.ClientID + queue.KeySeparator}
}

// hearsMajority keeps a node that is cut off from taking the others for silent ones.
func (s *Service) hearsMajority() bool {
	up := s.upNodes()
	all := len(up)
	return len(slices.DeleteFunc(up, func(n *state.Node) bool { return s.cfg.Links.Silent(n.Name) })) > all/2
}

func (s *Service) upNodes() (up []*state.Node) {
	s.cfg.Node.View(func(st *state.State) { up = slices.Clone(st.Nodes()) })
	return slices.DeleteFunc(up, func(n *state.Node) bool { return !n.Status.Up() })
}

// nodesChanged is the newest entry at which a node has come up or gone down.
func (s *Service) nodesChanged() (index uint64) {
	s.cfg.Node.View(func(st *state.State) {
		for _, n := range st.Nodes() {
			index = max(index, n.Since)
		}
	})
	return index
}

func (s *Service) permitsFor(node string) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.claims.permits[node] == nil {
		s.claims.permits[node] = make(chan struct{}, maxEvictions)
	}
	return s.claims.permits[node]
}
