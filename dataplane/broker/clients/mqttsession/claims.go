package mqttsession

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// MQTT allows one connection for each client identifier. A new connection therefore registers a claim on its own node, and asks every node
// that is up to evict (close) the older connections with the same identifier (docs/design/mqtt.md, One connection for each client
// identifier). This file is the side of the new connection; evict.go answers.

// maxEvictions is how many eviction requests to one node may be in flight. Further connections wait.
const maxEvictions = 2048

// claim tracks a connection's progress in becoming the only one with its client identifier. Only the connection's goroutine uses it.
type claim struct {
	evictions map[protocol.NodeID]*eviction
	// The client's rows in the table of sessions are read in parallel with the evictions. The read began at readAt, when readAfter was the
	// Raft index of the last change in the nodes' status. noRows is set if it found nothing.
	readAt    time.Time
	readAfter uint64
	noRows    bool
	// tableHasNoRows is set if the table has no rows of the client, and no earlier connection can add any.
	tableHasNoRows bool
}

// eviction is the request to one node to close the older connections. It may outlive the connection that made it.
type eviction struct {
	done chan struct{}
	// These are set when done is closed.
	err error
	// lastEnded is a time, by this node's clock, after which no connection with the identifier has ended on that node.
	lastEnded time.Time
}

// Claim implements door.Device. It closes the client's other connections, and returns when they can no longer change anything. It returns
// early, with complete false, if only silent nodes have not answered and the client has no stored session. The caller must then call
// AwaitClaim before it uses the session. Another user's connection is closed only if mayTakeOver returns nil.
func (d *Device) Claim(ctx context.Context, isNew func() bool, mayTakeOver func() error) (complete bool, err error) {
	s := d.service
	d.mayTakeOver = mayTakeOver
	s.registerClaim(d)
	d.claim.evictions = map[protocol.NodeID]*eviction{}
	if _, err := d.beginEvictions(ctx); err != nil {
		return false, err
	}
	d.prereadRows(ctx)
	if complete, err = d.awaitEvictions(ctx, true); err != nil { // true: without waiting for silent nodes
		return false, err
	}
	// A silent node would delay every new client until that node is declared down. A client without a stored session need not wait, because
	// an older connection on the silent node has left it nothing to take over. The eviction there goes on in the background.
	if !complete && isNew() && s.hearsMajority() && d.hasNoRows(ctx) {
		return false, nil
	}
	return true, d.AwaitClaim(ctx)
}

// AwaitClaim implements door.Device. It waits for the answers of all nodes, including the silent ones.
func (d *Device) AwaitClaim(ctx context.Context) error {
	if _, err := d.awaitEvictions(ctx, false); err != nil {
		return err
	}
	d.admitted.Store(true)
	d.claim = claim{tableHasNoRows: d.prereadStillValid()}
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

// beginEvictions sends an eviction request to each node that is up and has not had one yet. It reports whether it sent any.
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
	q := claimQuestion{Identity: d.id, Stamp: d.stamp, User: d.user}
	lastEnded, foreign, err := d.askUntilEnded(node, q)
	if err != nil || !foreign {
		return lastEnded, err
	}
	denied := d.mayTakeOver()
	q.Displaces = denied == nil
	if denied != nil {
		d.denied.Store(true) // a denied claim does not block other users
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

// askUntilEnded repeats an eviction request until the node has no older connection, or answers that one belongs to another user. If the
// node is silent, it waits until the node is declared down, which ends all its connections.
func (d *Device) askUntilEnded(node protocol.NodeID, q claimQuestion) (lastEnded time.Time, foreign bool, err error) {
	s := d.service
	err = retry.WhileWanted(s.ctx, func() bool { return s.cfg.Node.Up(node) }, func(ctx context.Context) error {
		q.Applied = s.cfg.Node.Applied()
		a, err := link.Ask[claimAnswer](ctx, s.cfg.Links, node.Name, callClaim, q)
		if err != nil {
			return err
		}
		s.mergeRemoteClock(a.Clock, a.Applied)
		switch {
		case a.Newer: // that node has a newer connection, so this one gives way
			d.closeAsTakenOver()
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

// closeAsTakenOver ends the connection, because a newer one has its identity.
func (d *Device) closeAsTakenOver() {
	if !d.isClosed() {
		d.sink.TakenOver()
	}
}

// awaitEvictions returns when all nodes have answered; with spareSilent, it does not wait for silent nodes. By then this node has applied
// the metadata that the answering nodes had applied. It thus sees the queues that they have made for the client, and any nodes that have
// just come up.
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
		if err := s.cfg.Node.WaitApplied(ctx, s.highestRemoteIndex()); err != nil {
			return false, err
		}
		if more, err = d.beginEvictions(ctx); err != nil {
			return false, err
		}
	}
	if !s.cfg.Node.Up(s.cfg.Self) { // this node is declared down, so the others no longer send it evictions
		return false, door.ErrNotUp
	}
	return complete, context.Cause(ctx)
}

// await waits for the node's answer. It returns false without an error as soon as wanted becomes false.
func (e *eviction) await(ctx context.Context, wanted func() bool) (ended bool, err error) {
	watched, stop := retry.ContextWhile(ctx, wanted)
	defer stop()
	select {
	case <-e.done:
		return true, e.err
	case <-watched.Done():
		return false, context.Cause(ctx)
	}
}

// prereadRows checks in one round trip whether the table of sessions has rows of the client. If it cannot establish that there are none,
// Recall reads them properly.
func (d *Device) prereadRows(ctx context.Context) {
	s, c := d.service, &d.claim
	c.readAt, c.readAfter, c.noRows = time.Now(), s.lastNodeChangeIndex(), false
	if table, exists := s.cfg.Routes.Queue(d.id.VHost, state.SessionTable); exists && table.Status == state.QueueRunning {
		s.cfg.Node.AwaitReachable(ctx, c.readAfter)
		ctx, stop := retry.ContextWhile(ctx, func() bool { return !s.cfg.Links.Silent(table.Master) })
		defer stop()
		a, err := s.askMaster(ctx, table, d.rowsRequest())
		// Leased means that the master held its leases, so that the answer reflects every confirmed change.
		c.noRows = err == nil && a.Leased && len(a.Rows) == 0 && !a.More && !a.Leaving
	}
}

// prereadStillValid reports whether the empty result of prereadRows is still valid: no answering node has had a connection of the client since,
// and no node has come up or gone down.
func (d *Device) prereadStillValid() bool {
	c := &d.claim
	for _, e := range c.evictions {
		if e.ended() && !e.lastEnded.Before(c.readAt) {
			return false
		}
	}
	return c.noRows && c.readAfter == d.service.lastNodeChangeIndex()
}

// hasNoRows reports whether the table of sessions certainly has no rows of the client. It is used when silent nodes have not answered the
// claim.
func (d *Device) hasNoRows(ctx context.Context) bool {
	if d.prereadStillValid() {
		return true
	}
	s := d.service
	if table, exists := s.cfg.Routes.Queue(d.id.VHost, state.SessionTable); exists && s.cfg.Links.Silent(table.Master) {
		mentioned, err := copyaccess.MayMentionClient(ctx, s.cfg.Links, s.cfg.Self.Name, table.ID, d.id.ClientID)
		return err == nil && !mentioned
	}
	a, err := s.lookup(ctx, d.id.VHost, state.SessionTable, d.rowsRequest())
	return err == nil && len(a.Rows) == 0 && !a.More && !a.Leaving
}

// rowsRequest selects the client's rows in the table of sessions.
func (d *Device) rowsRequest() copyaccess.LookupRequest {
	return copyaccess.LookupRequest{Prefix: d.id.ClientID + queue.KeySeparator}
}

// hearsMajority reports whether this node hears from a majority of the nodes that are up. The check keeps an isolated node from concluding
// that the others are the silent ones.
func (s *Service) hearsMajority() bool {
	up := s.upNodes()
	all := len(up)
	return len(slices.DeleteFunc(up, func(n *state.Node) bool { return s.cfg.Links.Silent(n.Name) })) > all/2
}

func (s *Service) upNodes() (up []*state.Node) {
	// The clone is needed because the result is filtered in place.
	s.cfg.Node.View(func(st *state.State) { up = slices.Clone(st.Nodes()) })
	return slices.DeleteFunc(up, func(n *state.Node) bool { return !n.Status.Up() })
}

// lastNodeChangeIndex returns the index of the newest Raft entry in which a node came up or went down.
func (s *Service) lastNodeChangeIndex() (index uint64) {
	s.cfg.Node.View(func(st *state.State) {
		for _, n := range st.Nodes() {
			index = max(index, n.Since)
		}
	})
	return index
}

// permitsFor returns the semaphore that limits the eviction requests in flight to a node.
func (s *Service) permitsFor(node string) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.claims.permits[node] == nil {
		s.claims.permits[node] = make(chan struct{}, maxEvictions)
	}
	return s.claims.permits[node]
}
